// `[auth_postgres]` and `[auth_mysql]`: users and access rules in a database, with the original's three queries. Used
// by the authenticators and the sources of access rules "postgres" and "mysql".
import { section, setting } from "../table.ts"
import { address, backendFields, clientRulesFields, passwordForm, template } from "./backend.ts"

const userQuery = "select username, password from mqtt_user where username = '%u' limit 1"
const superQuery = "select is_superuser from mqtt_user where username = '%u' limit 1"

const queries = (type: string) => ({
  authQuery: setting("auth_query", template, userQuery)`
    Returns the column password, and salt if password_hash needs it. It may also return username, to use the database's
    spelling: the database may accept "BOB" for "bob", but access rules do not. If there is no row, the next
    authenticator is asked.`,
  passwordHash: setting("password_hash", passwordForm, "sha256")`
    The format of the stored password: "plain", "md5", "sha", "sha256" or "sha512" (hexadecimal). With a column salt,
    before or after the password: "salt,sha256" or "sha256,salt", or "pbkdf2,sha256,ITERATIONS,BYTES". In "bcrypt" and
    "passwd" (as \`emqttd passwd\` writes it) the salt is part of the hash. "in_query": auth_query compares the password
    itself, with %P, and returns no row for a wrong one.`,
  superQuery: setting("super_query", template, superQuery)`
    Sent after the correct password. A client is a superuser if the first column is 1 or true, and no rule applies to
    it. "" = no query.`,
  aclQuery: setting("acl_query", template, "")`
    For { type = "${type}" } in authorization.sources. Sent once, when a client first publishes or subscribes. Returns
    allow (1, 0), ipaddr, username ("$all" means everyone), clientid, access (1 subscribe, 2 publish, 3 both) and topic
    ("eq a/#" means exactly this text). "" = the original's query:
      select allow, ipaddr, username, clientid, access, topic from mqtt_acl where ipaddr = '%a'
      or username = '%u' or username = '$all' or clientid = '%c' order by id
    The first matching row decides.`
})

export const authPostgres = section({
  isLive: true,
  explanation: `
    The authenticator and the rule source "postgres": users and rules in a PostgreSQL database, in the original's tables
    mqtt_user and mqtt_acl. The queries may have these placeholders, with or without quotes: %u user name, %c client id,
    %a address, %P password, %C common name and %d subject of the certificate. acl_query does not have %P and %d. Each
    is a parameter of the statement. %% is a percent sign.`,
  fields: {
    url: setting("url", address(["postgres", "postgresql"], "postgres://user@host:5432/database"), "")`
      "postgres://user@host:5432/database", or "…?host=/run/postgresql" for a socket file.`,
    ...backendFields,
    ...queries("postgres"),
    ...clientRulesFields
  }
})

export const authMysql = section({
  isLive: true,
  explanation: `
    The authenticator and the rule source "mysql": the same as [auth_postgres], for MySQL and MariaDB.`,
  fields: {
    url: setting("url", address(["mysql", "mariadb"], "mysql://user@host:3306/database"), "")`
      "mysql://user@host:3306/database", or "…?socket=/run/mysqld/mysqld.sock" for a socket file.`,
    ...backendFields,
    ...queries("mysql"),
    ...clientRulesFields
  }
})

export type AuthSqlSettings = typeof authPostgres.defaults
