// The settings that all databases have in common: address, TLS, number of connections, time limits and pauses. Used by
// auth_postgres, auth_mysql, auth_redis and auth_ldap.
import { noSecret, type Secret } from "../Secret.ts"
import {
  addressText,
  choice,
  duration,
  filePath,
  integer,
  secret,
  type SettingCodec,
  text,
  truth
} from "../settingCodecs.ts"
import type { Fields } from "../table.ts"

export interface BackendSettings {
  /** Without a password. "" if the database is not used. */
  readonly url: string
  readonly password: Secret
  readonly tls: boolean
  /** False = any certificate of the server is accepted. */
  readonly tlsVerify: boolean
  /** PEM files. "" = the runtime's authorities, or no certificate. */
  readonly ca: string
  readonly certificate: string
  readonly key: string
  /** Time limit from a request to its answer, including waiting and connecting. 100 ms to 1 min. */
  readonly timeoutMillis: number
  /** Number of connections, 1 to 256. */
  readonly poolSize: number
  /** Requests that may wait for a connection, 0 to 1,000,000. A further request fails. */
  readonly maxWaiting: number
  /** After this number of failures in a row, requests pause for a while. 0 to 1,000; 0 = never. */
  readonly breakerFailures: number
  /** Length of that pause, 100 ms to 10 min. */
  readonly breakerRestMillis: number
}

export const backendDefaults: BackendSettings = {
  url: "",
  password: noSecret,
  tls: false,
  tlsVerify: true,
  ca: "",
  certificate: "",
  key: "",
  timeoutMillis: 5_000,
  poolSize: 8,
  maxWaiting: 1_000,
  breakerFailures: 5,
  breakerRestMillis: 10_000
}

const address = (schemes: ReadonlyArray<string>, example: string): SettingCodec<string> =>
  addressText(`an address without a password, as in "${example}"`, (value) => {
    const url = URL.parse(value)
    return value === "" || (url?.password === "" && schemes.includes(url.protocol.slice(0, -1)))
  })

const file = filePath("a file")

export const backendFields = (schemes: ReadonlyArray<string>, example: string): Fields<BackendSettings> => ({
  url: ["url", address(schemes, example)],
  password: ["password", secret],
  tls: ["tls", truth],
  tlsVerify: ["tls_verify", truth],
  ca: ["ca", file],
  certificate: ["certificate", file],
  key: ["key", file],
  timeoutMillis: ["timeout", duration({ minimum: "100ms", maximum: "1m" })],
  poolSize: ["pool_size", integer(1, 256)],
  maxWaiting: ["max_waiting", integer(0, 1_000_000)],
  breakerFailures: ["breaker_failures", integer(0, 1_000)],
  breakerRestMillis: ["breaker_rest", duration({ minimum: "100ms", maximum: "10m" })]
})

/** The template of a query, a command or an entry's name. */
export const template = text("a text with placeholders", (value) => !value.includes("\0"))
export const passwordForm = text("a password format, such as sha256 or salt,sha256", (value) => !value.includes("\0"))

/** Settings for rules that are read for each client. */
export interface ClientRulesSettings {
  /** Limit of rules for one client, 1 to 100,000. If a client has more, `aclOnFailure` applies. */
  readonly maxRules: number
  /**
   * If a client's rules cannot be read, "deny" denies all its actions, and "ignore" continues without rules of this
   * source.
   */
  readonly aclOnFailure: "deny" | "ignore"
  /** Time between two reads of the rules of connected clients, 1 s to 30 d. Infinity = only after a reload. */
  readonly aclRefreshMillis: number
}

export const clientRulesDefaults: ClientRulesSettings = {
  maxRules: 1_000,
  aclOnFailure: "deny",
  aclRefreshMillis: Infinity
}

export const clientRulesFields: Fields<ClientRulesSettings> = {
  maxRules: ["max_rules", integer(1, 100_000)],
  aclOnFailure: ["acl_on_failure", choice(["deny", "ignore"])],
  aclRefreshMillis: ["acl_refresh", duration({ minimum: "1s", maximum: "30d", never: true })]
}
