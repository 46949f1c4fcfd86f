// `[will]`: the Will Message.
import { duration } from "../settingCodecs.ts"
import { section, setting } from "../table.ts"

export const will = section({
  isLive: true,
  fields: {
    maxDelayMillis: setting("max_delay", duration("0s", "3650d", "never"), "never", "uniform")`
      The longest Will Delay Interval, {range} or "never" (any). A longer one is reduced to it.`
  }
})
