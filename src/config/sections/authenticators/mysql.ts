// `[auth_mysql]`: users and access rules in MySQL or MariaDB.
import { setting } from "../../table.ts"
import { address, authenticatorType, sqlFields } from "../authenticatorType.ts"

export const declaration = authenticatorType({
  database: "mysql",
  hasRules: true,
  explanation: `
    The authenticator and the rule source "mysql": the same as [auth_postgres], for MySQL and MariaDB.`,
  fields: {
    url: setting("url", "URL", address(["mysql", "mariadb"], "mysql://user@host:3306/database"), "")`
      The address of the MySQL database. "mysql://user@host:3306/database", or "…?socket=/run/mysqld/mysqld.sock" for
      a socket file.`,
    ...sqlFields("mysql")
  }
})
