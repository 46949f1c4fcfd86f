// `[history]`: the latest events of each client, for `emqttd ctl events`.
import type { Fields } from "../table.ts"
import { integer, size } from "../settingCodecs.ts"

export interface HistorySettings {
  /**
   * The number of clients whose events are kept. The same limit applies to addresses. 0 to 10,000,000. 0 = no events
   * are kept.
   */
  readonly clients: number
  /** Events of one client, 1 to 1,000. */
  readonly events: number
  /** Memory for all events, 64 KiB to 64 GiB. */
  readonly maxMemoryBytes: number
}

const KIB = 1024
const MIB = 1024 * KIB

export const historyDefaults: HistorySettings = { clients: 10_000, events: 50, maxMemoryBytes: 16 * MIB }

export const history: Fields<HistorySettings> = {
  clients: ["clients", integer(0, 10_000_000)],
  events: ["events", integer(1, 1_000)],
  maxMemoryBytes: ["max_memory", size(64 * KIB, 64 * 1024 * MIB)]
}
