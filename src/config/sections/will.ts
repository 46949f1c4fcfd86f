// `[will]`: the Will Message.
import type { Fields } from "../table.ts"
import { duration } from "../settingCodecs.ts"

export interface WillSettings {
  /** The longest Will Delay Interval. A longer one is reduced to it. Infinity = any. */
  readonly maxDelayMillis: number
}

export const willDefaults: WillSettings = { maxDelayMillis: Infinity }

export const will: Fields<WillSettings> = {
  maxDelayMillis: ["max_delay", duration({ minimum: "0s", maximum: "3650d", never: true })]
}
