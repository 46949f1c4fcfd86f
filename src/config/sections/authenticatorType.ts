// Each authenticator declares its table `[auth_<type>]` in `authenticators/`, and a reload applies that table.
// This file has the type of such a declaration, and the settings that database and directory authenticators share.
import type { Dialling } from "../../base/platform/outbound/addressGuard.ts"
import type { DatabaseKind } from "../database/splitUrl.ts"
import { allowedTenants } from "../grants.ts"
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
import { type Fields, inCategory, section, setting, type ValuesOf } from "../table.ts"

interface Declaration<F extends Fields, HasRules extends boolean> {
  readonly explanation: string
  readonly fields: F
  /** The check of the settings reads `url` as the URL of this database. */
  readonly database?: DatabaseKind
  /** True if the type is also a source of access rules. Then its module exports `makeRules`. */
  readonly hasRules?: HasRules
  /** Set if the removal of a device can revoke what this type checks. */
  readonly checks?: "stored_user" | "client_certificate"
  /**
   * Set if a login has no rights besides those of its names, so that the broker knows the rights of an absent client.
   * With "names_and_superuser", the authenticator also knows at once whether a name is that of a superuser.
   */
  readonly rightsFrom?: "names" | "names_and_superuser"
  /** Tells the operator how to revoke the login of a stolen device. The default is for a back end. */
  readonly howToRevoke?: string
}

export const authenticatorType = <F extends Fields, HasRules extends boolean = false>(
  declaration: Declaration<F, HasRules>
) => ({ ...declaration, ...inCategory("Authentication", section({ isLive: true, ...declaration })) })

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
    A PEM file with the CAs that signed the server's certificate; "" = the system's. This file and a client certificate
    turn on TLS. The PEM files are read again for each connection.`,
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
  aclRefreshMillis: setting("acl_refresh", "Refresh interval of access rules", duration("1s", "30d", "never"), "5m")`
    Time between two readings of a connected client's access rules, {range}, or "never". SIGHUP reads them too. The
    broker withholds the subscriptions that they deny. If the reading fails, the old rules stay in force.`
}

const userQuery = "select username, password from mqtt_user where username = '%u' limit 1"
const superQuery = "select is_superuser from mqtt_user where username = '%u' limit 1"

/** The settings of a SQL database, with the original's three queries. */
export const sqlFields = (type: string) => ({
  ...backendFields,
  authQuery: setting("auth_query", "Password query", template, userQuery)`
    The query for the password of a user. Returns the column password, and salt if password_hash needs it. It may also
    return username, to use the database's spelling: the database may accept "BOB" for "bob", but access rules do not.
    If there is no row, the next authenticator is asked.`,
  passwordHash: setting("password_hash", "Password format", passwordForm, "sha256")`
    The format of the stored password: "plain", "md5", "sha", "sha256" or "sha512" (hexadecimal). With a column salt,
    before or after the password: "salt,sha256" or "sha256,salt", or "pbkdf2,sha256,ITERATIONS,BYTES". In "bcrypt" and
    "passwd" (any hash of a password file, also those of mosquitto-go-auth) the salt is part of the hash. "in_query":
    auth_query compares the password itself, with %P, and returns no row for a wrong one.`,
  tenantColumn: setting("tenant_column", "Column with the tenant", text("the name of a column"), "")`
    The column of the password query with the client's tenant; "" = none. A client is rejected if the column is missing
    or empty, or if the rows name several tenants.`,
  allowedTenants,
  superQuery: setting("super_query", "Superuser query", template, superQuery)`
    The query that tells whether a client is a superuser. Sent after the correct password. A client is a superuser if
    the first column is 1 or true, and no rule applies to it. "" = no query.`,
  aclQuery: setting("acl_query", "Query for access rules", template, "")`
    The query for the access rules of a client. For { type = "${type}" } in authorization.sources. Sent when a client
    first publishes or subscribes, and after each acl_refresh. Returns allow (1, 0), ipaddr, username ("$all" means
    everyone), clientid, access (1 subscribe, 2 publish, 3 both) and topic ("eq a/#" means exactly this text). "" = this
    query:
      select allow, ipaddr, username, clientid, access, topic from mqtt_acl where ipaddr = '%a'
      or username = '%u' or username = '$all' or clientid = '%c' order by id
    The first matching row decides.`,
  ...clientRulesFields
})

export type AuthSqlSettings = BackendSettings & ValuesOf<ReturnType<typeof sqlFields>>
