// The settings that all databases have in common: address, TLS, number of connections, time limits and pauses. Used by
// auth_postgres, auth_mysql, auth_redis and auth_ldap.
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
import { setting, type ValuesOf } from "../table.ts"

/** The codec of `url`, which each database declares with its own explanation. */
export const address = (schemes: ReadonlyArray<string>, example: string) =>
  addressWithoutPassword(example, ({ protocol }) => schemes.includes(protocol.slice(0, -1)))

export const backendFields = {
  password: setting("password", secret, "")`
    The password of the user in url, or "file://PATH" for a file with it. It does not appear in logs or dumps.`,
  tls: setting("tls", trueOrFalse, false, "trust")`
    true: the connection must use TLS.`,
  tlsVerify: setting("tls_verify", trueOrFalse, true, "trust")`
    false: the broker accepts any certificate of the server, so it cannot detect a false server.`,
  ca: setting("ca", pemFile, "")`
    PEM files: the CAs that signed the server's certificate ("" = the system's), and a client certificate with
    its key if the server requires one. They are read again for each connection.`,
  certificate: setting("certificate", pemFile, "")`
    As above.`,
  key: setting("key", pemFile, "")`
    As above.`,
  timeoutMillis: setting("timeout", duration("100ms", "1m"), "5s")`
    Time limit from a request to its response, including waiting and connecting, {range}.`,
  poolSize: setting("pool_size", integer(1, 256), 8)`
    Number of connections, {range}. The authenticator and the rule source have this number each.`,
  maxWaiting: setting("max_waiting", integer(0, 1_000_000), 1_000)`
    Requests that may wait for a connection, {range}. If there is one more, its client gets CONNACK 0x89 Server busy
    (3.x: 3).`,
  breakerFailures: setting("breaker_failures", integer(0, 1_000), 5)`
    After this number of failures in a row, the broker sends no requests for breaker_rest. {range}; 0 = never.`,
  breakerRestMillis: setting("breaker_rest", duration("100ms", "10m"), "10s")`
    Length of that pause, {range}.`
}

export type BackendSettings = ValuesOf<typeof backendFields> & Dialling & { readonly url: string }

/** The template of a query, a command or an entry's name. */
export const template = text("a text with placeholders")
export const passwordForm = text("a password format, such as sha256 or salt,sha256")

/** Settings for rules that are read for each client. */
export const clientRulesFields = {
  maxRules: setting("max_rules", integer(1, 100_000), 1_000)`
    Rules of one client, {range}. If a client has more, acl_on_failure applies.`,
  aclOnFailure: setting("acl_on_failure", choice(["deny", "ignore"]), "deny")`
    If a client's rules cannot be read: "deny" (everything is denied until they can be read) or "ignore" (the next
    source is asked).`,
  aclRefreshMillis: setting("acl_refresh", duration("1s", "30d", "never"), "never")`
    After this time the rules of a connected client are read again with its next packet, {range}, or "never". SIGHUP
    does this too. If it fails, the old rules stay in force.`
}
