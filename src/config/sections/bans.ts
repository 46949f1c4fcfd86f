// `[bans]`: how bans work, and when a client that reconnects too often is banned.
import { duration, integer, truth } from "../settingCodecs.ts"
import type { Fields } from "../table.ts"

export interface BansSettings {
  /**
   * Limit of bans, 0 to 10,000,000. Above it a new ban is rejected. A flapping client is then logged but not banned.
   */
  readonly maxBans: number
  /** True if a new ban also disconnects connected clients. */
  readonly dropConnected: boolean
  /** A client id is banned after this number of disconnects within the window. 0 to 100,000; 0 = off. */
  readonly flappingDisconnects: number
  /** Length of the window, 1 s to 24 h. */
  readonly flappingWindowMillis: number
  /** Length of the ban, 1 s to 3650 d. */
  readonly flappingBanMillis: number
  /**
   * Client ids whose disconnects are counted, 16 to 10,000,000. Above it the one with the oldest disconnect is
   * forgotten.
   */
  readonly flappingTracked: number
}

export const bansDefaults: BansSettings = {
  maxBans: 100_000,
  dropConnected: true,
  flappingDisconnects: 0,
  flappingWindowMillis: 60_000,
  flappingBanMillis: 300_000,
  flappingTracked: 65_536
}

export const bans: Fields<BansSettings> = {
  maxBans: ["max_bans", integer(0, 10_000_000)],
  dropConnected: ["drop_connected", truth],
  flappingDisconnects: ["flapping_disconnects", integer(0, 100_000)],
  flappingWindowMillis: ["flapping_window", duration({ minimum: "1s", maximum: "24h" })],
  flappingBanMillis: ["flapping_ban", duration({ minimum: "1s", maximum: "3650d" })],
  flappingTracked: ["flapping_tracked", integer(16, 10_000_000)]
}
