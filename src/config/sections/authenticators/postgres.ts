// `[auth_postgres]`: users and access rules in PostgreSQL.
import { setting } from "../../table.ts"
import { address, authenticatorType, sqlFields } from "../authenticatorType.ts"

export const declaration = authenticatorType({
  database: "postgres",
  hasRules: true,
  explanation: `
    The authenticator and the rule source "postgres": users and rules in a PostgreSQL database, by default in the tables
    mqtt_user and mqtt_acl. The queries may have these placeholders, with or without quotes: %u user name, %c client id,
    %a address, %P password, %C common name and %d subject of the certificate. acl_query does not have %P and %d. Each
    is a parameter of the statement. %% is a percent sign.`,
  fields: {
    url: setting("url", "URL", address(["postgres", "postgresql"], "postgres://user@host:5432/database"), "")`
      The address of the PostgreSQL database. "postgres://user@host:5432/database", or "…?host=/run/postgresql" for a
      socket file.`,
    ...sqlFields("postgres")
  }
})
