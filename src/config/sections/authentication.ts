// `[authentication]`: which authenticators check a client, in which order, and what happens if one fails.
import type { Fields } from "../table.ts"
import { databaseTypes } from "./databases.ts"
import { choice, codec, duration, integer, type SettingCodec } from "../settingCodecs.ts"

export const authenticatorTypes = [
  "client_id_file",
  "password_file",
  "dynamic_security",
  "users",
  "jwt",
  "http",
  ...databaseTypes,
  "ldap",
  "certificate",
  "anonymous"
] as const

export type AuthenticatorType = typeof authenticatorTypes[number]

export interface AuthenticationSettings {
  /** The authenticators are asked in this order until one allows or denies. */
  readonly links: ReadonlyArray<AuthenticatorType>
  /** The result of an authenticator that fails or takes too long. */
  readonly onFailure: "deny" | "ignore"
  /** Says whether a reload disconnects the clients that may no longer connect. */
  readonly whenRevoked: "disconnect" | "keep"
  /** Time limit for the answer of one authenticator, 100 ms to 5 min. */
  readonly timeoutMillis: number
  /**
   * Clients that may wait for an answer at the same time, 1 to 1,000,000. A further client gets CONNACK 0x89 Server
   * busy.
   */
  readonly maxWaiting: number
  /** Passwords checked at the same time, each on its own thread. 1 to 64. */
  readonly hashesAtATime: number
  /** Passwords that may wait for a check, 0 to 100,000. A further client gets CONNACK 0x89 Server busy. */
  readonly hashesWaiting: number
  /** The same limit for one address, 0 to 100,000. A further client gets CONNACK 0x89 Server busy. */
  readonly hashesWaitingPerAddress: number
  /** Clients whose correct password is remembered, 0 to 1,000,000. */
  readonly cacheSize: number
  /** How long it is remembered, 1 s to 1 d, or 0. */
  readonly cacheTtlMillis: number
  /** How long the same wrong password is rejected without a check, 1 s to 1 min, or 0. */
  readonly refusalTtlMillis: number
  /**
   * Different wrong passwords allowed within the window, from one address or for one client id. 0 to 10,000; 0 = any
   * number.
   */
  readonly failuresPerAddress: number
  readonly failuresPerClientId: number
  /** Length of the window, 1 s to 1 d. */
  readonly failureWindowMillis: number
  /** After too many wrong passwords, further attempts are rejected for this time. 1 s to 1 d. */
  readonly failurePauseMillis: number
  /** Addresses to remember, and the same number of client ids. 100 to 1,000,000. */
  readonly failuresRemembered: number
  /** "same_user" allows only the same user to take over the session of a client id. */
  readonly takeover: "anyone" | "same_user"
}

export const authenticationDefaults: AuthenticationSettings = {
  links: ["anonymous"],
  onFailure: "deny",
  whenRevoked: "disconnect",
  timeoutMillis: 5_000,
  maxWaiting: 10_000,
  hashesAtATime: 2,
  hashesWaiting: 256,
  hashesWaitingPerAddress: 128,
  cacheSize: 10_000,
  cacheTtlMillis: 60_000,
  refusalTtlMillis: 5_000,
  failuresPerAddress: 20,
  failuresPerClientId: 20,
  failureWindowMillis: 60_000,
  failurePauseMillis: 60_000,
  failuresRemembered: 10_000,
  takeover: "anyone"
}

const isLinks = (value: unknown): value is ReadonlyArray<AuthenticatorType> => Array.isArray(value)

const readLinks = (input: unknown): ReadonlyArray<AuthenticatorType> | undefined => {
  const list = typeof input === "string" ? input.split(",").map((one) => one.trim()).filter((one) => one !== "") : input
  if (!Array.isArray(list) || list.length === 0 || new Set(list).size < list.length) return undefined
  const links = list.flatMap((one) => authenticatorTypes.find((type) => type === one) ?? [])
  return links.length === list.length ? links : undefined
}

const linkNames = `a list of ${
  authenticatorTypes.map((type) => `"${type}"`).join(", ").replace(/, ([^,]*)$/, " and $1")
}`

const links: SettingCodec<ReadonlyArray<AuthenticatorType>> = codec(
  `${linkNames}, each once`,
  isLinks,
  readLinks,
  (value) => value
)

/** For one listener. An empty list means `authentication.links`. */
export const listenerLinks: SettingCodec<ReadonlyArray<AuthenticatorType>> = codec(
  `${linkNames}, each once, or an empty list`,
  isLinks,
  (input) => input === "" || (Array.isArray(input) && input.length === 0) ? [] : readLinks(input),
  (value) => value
)

export const authentication: Fields<AuthenticationSettings> = {
  links: ["links", links],
  onFailure: ["on_failure", choice(["deny", "ignore"])],
  whenRevoked: ["when_revoked", choice(["disconnect", "keep"])],
  timeoutMillis: ["timeout", duration({ minimum: "100ms", maximum: "5m" })],
  maxWaiting: ["max_waiting", integer(1, 1_000_000)],
  hashesAtATime: ["hashes_at_a_time", integer(1, 64)],
  hashesWaiting: ["hashes_waiting", integer(0, 100_000)],
  hashesWaitingPerAddress: ["hashes_waiting_per_address", integer(0, 100_000)],
  cacheSize: ["cache_size", integer(0, 1_000_000)],
  cacheTtlMillis: ["cache_ttl", duration({ minimum: "1s", maximum: "1d", zero: true })],
  refusalTtlMillis: ["refusal_ttl", duration({ minimum: "1s", maximum: "1m", zero: true })],
  failuresPerAddress: ["failures_per_address", integer(0, 10_000)],
  failuresPerClientId: ["failures_per_client_id", integer(0, 10_000)],
  failureWindowMillis: ["failure_window", duration({ minimum: "1s", maximum: "1d" })],
  failurePauseMillis: ["failure_pause", duration({ minimum: "1s", maximum: "1d" })],
  failuresRemembered: ["failures_remembered", integer(100, 1_000_000)],
  takeover: ["takeover", choice(["anyone", "same_user"])]
}
