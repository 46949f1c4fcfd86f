// `[store]`: which data survives a restart, and where it is stored.
import { addressText, choice, duration, integer, size, text } from "../settingCodecs.ts"
import type { Fields } from "../table.ts"

export type StoreEngine = "sqlite" | "postgres" | "memory"
export type Durability = "fsync" | "process" | "memory"

export interface StoreSettings {
  /** `sqlite` = a file in node.data_dir; `postgres` = the database in `url`; `memory` = nothing survives. */
  readonly engine: StoreEngine
  /**
   * Acknowledged data survives a power failure with `fsync`, and a kill -9 with `process`. With `memory` nothing is
   * written.
   */
  readonly durability: Durability
  /** postgres://user:password@host:port/database. Secret. */
  readonly url: string
  /** A PEM file with the authority that signed the certificate of the server in `url`. */
  readonly ca: string
  /** The pause before a failed batch of changes is tried again, 100 ms to 10 min. */
  readonly retryIntervalMillis: number
  /**
   * Size on disk, 1 MiB to 1 TiB; 0 = no limit. When it is reached, messages that must be stored are rejected. Only for
   * SQLite.
   */
  readonly maxBytes: number
  /**
   * Changes that may wait while the previous batch is written, 1 MiB to 1 GiB. etc/emqttd.toml says what happens at
   * this limit.
   */
  readonly maxPendingBytes: number
  /**
   * Limit of answers to one client, and of acknowledgements from it, that may wait for the store. 1 to 65,535. At this
   * limit the broker stops reading from the connection.
   */
  readonly maxHeldAnswers: number
}

const MIB = 1024 * 1024

export const storeDefaults: StoreSettings = {
  engine: "sqlite",
  durability: "fsync",
  url: "",
  ca: "",
  retryIntervalMillis: 1_000,
  maxBytes: 0,
  maxPendingBytes: 8 * MIB,
  maxHeldAnswers: 1_024
}

export const store: Fields<StoreSettings> = {
  engine: ["engine", choice(["sqlite", "postgres", "memory"])],
  durability: ["durability", choice(["fsync", "process", "memory"])],
  url: ["url", addressText("the address of a PostgreSQL database", (value) => !value.includes("\0"))],
  ca: ["ca", text("the path of a file", (value) => !value.includes("\0"))],
  retryIntervalMillis: ["retry_interval", duration({ minimum: "100ms", maximum: "10m" })],
  maxBytes: ["max_size", size(0, 1024 * 1024 * MIB)],
  maxPendingBytes: ["max_pending", size(MIB, 1024 * MIB)],
  maxHeldAnswers: ["max_held_answers", integer(1, 65_535)]
}
