// `[auth_postgres]`, `[auth_mysql]`, `[auth_redis]` and `[auth_ldap]`: servers with the users and access rules of clients.
import type { Dialling } from "../../platform/outbound/addressGuard.ts"
import {
  addressWithoutPassword,
  choice,
  duration,
  integer,
  pemFile,
  secret,
  text,
  trueOrFalse
} from "../settingCodecs.ts"
import { section, setting, type ValuesOf } from "../table.ts"

/** The codec of `url`, which each database declares with its own explanation. */
export const address = (schemes: ReadonlyArray<string>, example: string) =>
  addressWithoutPassword(example, ({ protocol }) => schemes.includes(protocol.slice(0, -1)))

/** The settings that all databases and LDAP have in common: TLS, number of connections, time limits and pauses. */
export const backendFields = {
  password: setting("password", "Password", secret, "")`
    The password of the user in the URL: a text, or "file://PATH" for a file with it. It does not appear in logs or
    dumps.`,
  tls: setting("tls", "Use TLS", trueOrFalse, false, "trust")`
    Whether the connection must use TLS.`,
  tlsVerify: setting("tls_verify", "Verify the server's certificate", trueOrFalse, true, "trust")`
    Whether the broker checks the certificate of the server. false: the broker accepts any certificate of the server,
    so it cannot detect a false server.`,
  ca: setting("ca", "CA certificates", pemFile, "")`
    A PEM file with the CAs that signed the server's certificate; "" = the system's. The PEM files are read again for
    each connection.`,
  certificate: setting("certificate", "Client certificate", pemFile, "")`
    A PEM file with a client certificate, if the server requires one.`,
  key: setting("key", "Private key", pemFile, "")`
    A PEM file with the private key of the client certificate.`,
  timeoutMillis: setting("timeout", "Time limit", duration("100ms", "1m"), "5s")`
    Time limit from a request to its response, including connecting, {range}.`,
  poolSize: setting("pool_size", "Connections", integer(1, 256), 8)`
    Number of connections, {range}. The authenticator and the rule source have this number each.`,
  maxWaiting: setting("max_waiting", "Maximum waiting requests", integer(0, 1_000_000), 1_000)`
    Requests that may wait for a connection, {range}. Fewer logins wait if they could not be served in time. A further
    client gets CONNACK 0x89 Server busy (3.x: 3).`,
  breakerFailures: setting("breaker_failures", "Failures until a pause", integer(0, 1_000), 5)`
    After this number of failures in a row, the broker pauses: it sends no requests for breaker_rest. {range}; 0 =
    never.`,
  breakerRestMillis: setting("breaker_rest", "Pause after failures", duration("100ms", "10m"), "1s")`
    Length of the pause after failures, {range}. Then one request tests whether the server is back.`
}

export type BackendSettings = ValuesOf<typeof backendFields> & Dialling & { readonly url: string }

/** The template of a query, a command or an entry's name. */
export const template = text("a text with placeholders")
export const passwordForm = text("a password format, such as sha256 or salt,sha256")

/** Settings for rules that are read for each client. */
export const clientRulesFields = {
  maxRules: setting("max_rules", "Maximum access rules per client", integer(1, 100_000), 1_000)`
    Access rules that one client may have, {range}. If a client has more, acl_on_failure applies.`,
  aclOnFailure: setting("acl_on_failure", "When access rules cannot be read", choice(["deny", "ignore"]), "deny")`
    What happens if a client's access rules cannot be read: "deny" (everything is denied until they can be read) or
    "ignore" (the next source is asked).`,
  aclRefreshMillis: setting("acl_refresh", "Refresh interval of access rules", duration("1s", "30d", "never"), "never")`
    After this time the rules of a connected client are read again with its next packet, {range}, or "never". SIGHUP
    does this too. If it fails, the old rules stay in force.`
}

const userQuery = "select username, password from mqtt_user where username = '%u' limit 1"
const superQuery = "select is_superuser from mqtt_user where username = '%u' limit 1"

/** The original's three queries. */
const queries = (type: string) => ({
  authQuery: setting("auth_query", "Password query", template, userQuery)`
    The query for the password of a user. Returns the column password, and salt if password_hash needs it. It may also
    return username, to use the database's spelling: the database may accept "BOB" for "bob", but access rules do not.
    If there is no row, the next authenticator is asked.`,
  passwordHash: setting("password_hash", "Password format", passwordForm, "sha256")`
    The format of the stored password: "plain", "md5", "sha", "sha256" or "sha512" (hexadecimal). With a column salt,
    before or after the password: "salt,sha256" or "sha256,salt", or "pbkdf2,sha256,ITERATIONS,BYTES". In "bcrypt" and
    "passwd" (as \`emqttd passwd\` writes it) the salt is part of the hash. "in_query": auth_query compares the password
    itself, with %P, and returns no row for a wrong one.`,
  superQuery: setting("super_query", "Superuser query", template, superQuery)`
    The query that tells whether a client is a superuser. Sent after the correct password. A client is a superuser if
    the first column is 1 or true, and no rule applies to it. "" = no query.`,
  aclQuery: setting("acl_query", "Query for access rules", template, "")`
    The query for the access rules of a client. For { type = "${type}" } in authorization.sources. Sent once, when a
    client first publishes or subscribes. Returns allow (1, 0), ipaddr, username ("$all" means everyone), clientid,
    access (1 subscribe, 2 publish, 3 both) and topic ("eq a/#" means exactly this text). "" = the original's query:
      select allow, ipaddr, username, clientid, access, topic from mqtt_acl where ipaddr = '%a'
      or username = '%u' or username = '$all' or clientid = '%c' order by id
    The first matching row decides.`
})

const authPostgres = section({
  isLive: true,
  explanation: `
    The authenticator and the rule source "postgres": users and rules in a PostgreSQL database, in the original's tables
    mqtt_user and mqtt_acl. The queries may have these placeholders, with or without quotes: %u user name, %c client id,
    %a address, %P password, %C common name and %d subject of the certificate. acl_query does not have %P and %d. Each
    is a parameter of the statement. %% is a percent sign.`,
  fields: {
    url: setting("url", "URL", address(["postgres", "postgresql"], "postgres://user@host:5432/database"), "")`
      The address of the PostgreSQL database. "postgres://user@host:5432/database", or "…?host=/run/postgresql" for a
      socket file.`,
    ...backendFields,
    ...queries("postgres"),
    ...clientRulesFields
  }
})

const authMysql = section({
  isLive: true,
  explanation: `
    The authenticator and the rule source "mysql": the same as [auth_postgres], for MySQL and MariaDB.`,
  fields: {
    url: setting("url", "URL", address(["mysql", "mariadb"], "mysql://user@host:3306/database"), "")`
      The address of the MySQL database. "mysql://user@host:3306/database", or "…?socket=/run/mysqld/mysqld.sock" for
      a socket file.`,
    ...backendFields,
    ...queries("mysql"),
    ...clientRulesFields
  }
})

export type AuthSqlSettings = typeof authPostgres.defaults

/** It has the original's three commands. */
export const authRedis = section({
  isLive: true,
  explanation: `
    The authenticator and the rule source "redis": users and rules in Redis or Valkey, under the original's keys. The
    commands may have %u, %c, %a, %C and %d as in [auth_postgres]. Each is one argument.`,
  fields: {
    url: setting("url", "URL", address(["redis", "rediss"], "redis://host:6379/0"), "")`
      The address of the Redis server. "redis://user@host:6379/0", "rediss://…" with TLS, or
      "…?socket=/run/redis.sock" for a socket file.`,
    ...backendFields,
    authCmd: setting("auth_cmd", "Password command", template, "HMGET mqtt_user:%u password")`
      Returns the password, or a list with password and salt. If the response is empty, the next authenticator is asked.`,
    passwordHash: setting("password_hash", "Password format", passwordForm, "plain")`
      The format of the stored password: as in [auth_postgres]. For "salt,sha256" and similar formats use "HMGET
      mqtt_user:%u password salt".`,
    superCmd: setting("super_cmd", "Superuser command", template, "HGET mqtt_user:%u is_superuser")`
      The command that tells whether a client is a superuser. Sent after the correct password. 1 = the client is a
      superuser. "" = no request.`,
    aclCmd: setting("acl_cmd", "Command for access rules", template, "HGETALL mqtt_acl:%u")`
      The command for the access rules of a client. For { type = "redis" } in authorization.sources. Sent once, when a
      client first publishes or subscribes. Returns a hash of topics, each with 1 (subscribe), 2 (publish) or 3
      (both).`,
    ...clientRulesFields
  }
})

export type AuthRedisSettings = typeof authRedis.defaults

/**
 * Settings, authenticators and sources of access rules are derived from this list. To add a type, write its table above
 * and its connection in `access/backends`, then add an entry here: the compiler names what is missing.
 */
const databases = { postgres: authPostgres, mysql: authMysql, redis: authRedis }

export type DatabaseType = keyof typeof databases

export const databaseTypes = Object.keys(databases) as ReadonlyArray<DatabaseType>

export const isDatabaseType = (type: string): type is DatabaseType => Object.hasOwn(databases, type)

/** Makes one value for each type. */
export const forEachDatabase = <A>(make: (type: DatabaseType) => A) =>
  Object.fromEntries(databaseTypes.map((type) => [type, make(type)])) as { readonly [Type in DatabaseType]: A }

/** The tables by their names, such as `auth_postgres`. */
export const databaseSections = Object.fromEntries(databaseTypes.map((type) => [`auth_${type}`, databases[type]])) as {
  readonly [Type in DatabaseType as `auth_${Type}`]: (typeof databases)[Type]
}

export type DatabaseSettings = {
  readonly [Type in DatabaseType as `auth_${Type}`]: (typeof databases)[Type]["defaults"]
}

const entryName = text("the name of an entry")

const attribute = text("the name of an attribute", (value) => /^[A-Za-z0-9;-]*$/.test(value))

/** The broker checks a password by a bind. The entry's name comes from a template or from a search. */
export const authLdap = section({
  isLive: true,
  explanation: `
    The authenticator "ldap": the broker checks a password by logging in to the directory with it. dn and search_filter
    may have %u, %c, %a, %C and %d. Each is escaped, so it can only be a value.`,
  fields: {
    url: setting("url", "URL", address(["ldap", "ldaps", "ldapi"], "ldap://host:389"), "")`
      The address of the LDAP server. "ldap://host:389", "ldaps://host:636", or "ldapi://%2Frun%2Fslapd%2Fldapi" for a
      socket file.`,
    ...backendFields,
    password: setting("password", "Password", secret, "")`
      The password of the entry for searches: that of bind_dn, or "file://PATH" for a file with it. It does not appear
      in logs or dumps.`,
    poolSize: setting("pool_size", "Connections", integer(1, 256), 8)`
      Number of connections, {range}.`,
    tls: setting("start_tls", "Use StartTLS", trueOrFalse, false, "trust")`
      Whether the connection must use TLS (StartTLS) on ldap:// and ldapi://.`,
    dn: setting("dn", "Entry of the user", template, "")`
      The entry whose password is checked, such as "uid=%u,ou=people,dc=example,dc=org". "" = the broker searches for
      the entry. If dn is set, the broker cannot distinguish an unknown name from a wrong password, so it asks no
      further authenticator.`,
    searchBase: setting("search_base", "Search base", entryName, "")`
      The search begins at this entry and includes all entries below it.`,
    searchFilter: setting("search_filter", "Search filter", template, "(uid=%u)")`
      The filter for the client's entry. If no entry matches, the next authenticator is asked. If two match, the client
      is rejected.`,
    bindDn: setting("bind_dn", "Entry for searches", entryName, "")`
      The entry that the broker uses to search; "" = it searches anonymously.`,
    userNameAttribute: setting("user_name_attribute", "Attribute with the user name", attribute, "uid")`
      The attribute of the found entry that becomes the user name. The directory may accept "BOB" for "bob", but access
      rules do not. "" = the attribute that search_filter compares with %u.`,
    superGroup: setting("super_group", "Group of superusers", entryName, "")`
      The entry of a group (member, uniqueMember) whose members are superusers. "" = none.`
  }
})

export type AuthLdapSettings = typeof authLdap.defaults
