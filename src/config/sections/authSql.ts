// `[auth_postgres]` and `[auth_mysql]`: users and rules in a database, with the original's three queries. Used by the
// authenticators and the rule sources "postgres" and "mysql".
import type { Fields } from "../table.ts"
import {
  backendDefaults,
  backendFields,
  type BackendSettings,
  clientRulesDefaults,
  clientRulesFields,
  type ClientRulesSettings,
  passwordForm,
  template
} from "./backend.ts"

export interface AuthSqlSettings extends BackendSettings, ClientRulesSettings {
  /** Returns the column password, and salt and username if they are needed. */
  readonly authQuery: string
  /** How the database stores passwords. access/backends/PasswordForm.ts lists the forms. */
  readonly passwordHash: string
  /** The first column is 1 or true for a superuser. "" = no query. */
  readonly superQuery: string
  /** Returns allow, ipaddr, username, clientid, access, topic. "" = the original's query. */
  readonly aclQuery: string
}

export const authSqlDefaults: AuthSqlSettings = {
  ...backendDefaults,
  authQuery: "select username, password from mqtt_user where username = '%u' limit 1",
  passwordHash: "sha256",
  superQuery: "select is_superuser from mqtt_user where username = '%u' limit 1",
  aclQuery: "",
  ...clientRulesDefaults
}

const queries = {
  authQuery: ["auth_query", template],
  passwordHash: ["password_hash", passwordForm],
  superQuery: ["super_query", template],
  aclQuery: ["acl_query", template]
} as const

export const authPostgres: Fields<AuthSqlSettings> = {
  ...backendFields(["postgres", "postgresql"], "postgres://user@host:5432/database"),
  ...queries,
  ...clientRulesFields
}

export const authMysql: Fields<AuthSqlSettings> = {
  ...backendFields(["mysql", "mariadb"], "mysql://user@host:3306/database"),
  ...queries,
  ...clientRulesFields
}
