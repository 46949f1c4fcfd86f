// The authenticator and the source of access rules "mysql".
import { makeSqlBackend } from "../../backends/makeSqlBackend.ts"
import { fromDatabase } from "../databaseAuthenticator.ts"

export const makeBackend = makeSqlBackend(
  "mysql",
  async () => (await import("../../backends/openMysql.ts")).openMysqlSession
)

export const { makeAuthenticator, makeRules } = fromDatabase(({ auth_mysql }) => auth_mysql, makeBackend)
