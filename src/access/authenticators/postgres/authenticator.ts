// The authenticator and the source of access rules "postgres".
import { makeSqlBackend } from "../../backends/makeSqlBackend.ts"
import { fromDatabase } from "../databaseAuthenticator.ts"

export const makeBackend = makeSqlBackend(
  "postgres",
  async () => (await import("../../backends/openPostgres.ts")).openPostgres
)

export const { makeAuthenticator, makeRules } = fromDatabase(({ auth_postgres }) => auth_postgres, makeBackend)
