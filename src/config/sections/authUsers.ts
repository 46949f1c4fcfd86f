// `[auth_users]` and `[auth_scram]`: the users in the node's own store, and how they can authenticate without sending a
// password.
import { type ScramMechanism, scramMechanisms } from "./scramMechanisms.ts"
import type { Fields } from "../table.ts"
import { choice, codec, integer, type SettingCodec } from "../settingCodecs.ts"

export interface AuthUsersSettings {
  /** Which field of CONNECT identifies the user. */
  readonly key: "user_name" | "client_id"
  /** Limit of users for `emqttd ctl users add`, 0 to 10,000,000. */
  readonly maxUsers: number
}

export interface AuthScramSettings {
  /** Offered to MQTT 5 clients. Empty = no enhanced authentication. */
  readonly mechanisms: ReadonlyArray<ScramMechanism>
  /** For new passwords, 4,096 to 1,000,000. */
  readonly iterations: number
}

export const authUsersDefaults: AuthUsersSettings = { key: "user_name", maxUsers: 100_000 }

export const authScramDefaults: AuthScramSettings = { mechanisms: [], iterations: 15_000 }

const isMechanisms = (value: unknown): value is ReadonlyArray<ScramMechanism> => Array.isArray(value)

const readMechanisms = (input: unknown): ReadonlyArray<ScramMechanism> | undefined => {
  const list = typeof input === "string" ? input.split(",").map((one) => one.trim()).filter((one) => one !== "") : input
  if (!Array.isArray(list) || new Set(list).size < list.length) return undefined
  const known = list.flatMap((one) => scramMechanisms.find((mechanism) => mechanism === one) ?? [])
  return known.length === list.length ? known : undefined
}

const mechanisms: SettingCodec<ReadonlyArray<ScramMechanism>> = codec(
  `a list of ${scramMechanisms.map((one) => `"${one}"`).join(", ").replace(/, ([^,]*)$/, " and $1")}, each once`,
  isMechanisms,
  readMechanisms,
  (value) => value
)

export const authUsers: Fields<AuthUsersSettings> = {
  key: ["key", choice(["user_name", "client_id"])],
  maxUsers: ["max_users", integer(0, 10_000_000)]
}

export const authScram: Fields<AuthScramSettings> = {
  mechanisms: ["mechanisms", mechanisms],
  // RFC 7677, section 4: at least 4,096.
  iterations: ["iterations", integer(4_096, 1_000_000)]
}
