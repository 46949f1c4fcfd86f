// `[devices]`: how many devices the broker remembers, and for how long.
import { duration, integer } from "../../../config/settingCodecs.ts"
import { section, setting } from "../../../config/table.ts"

export const devices = section({
  isLive: true,
  explanation: `
    The list of devices: \`emqttd ctl devices list\`. It has each client id that has logged in, and is kept in the store.`,
  fields: {
    maxDevices: setting("max_devices", "Maximum devices", integer(0, 10_000_000), 0)`
      The number of offline devices to remember, {range}, on each worker, under 300 bytes each. 0 = as many as fit into
      5% of its memory. One user or address gets half of them. At the limit, ids that were seen only once give way, and
      then new ids are not remembered. Named devices are always remembered. No client is refused.`,
    forgetAfterMillis: setting("forget_after", "Forget devices after", duration("1h", "3650d"), "30d")`
      How long an offline device stays in the list, {range}. Named and watched devices stay for ever. An id that has
      connected only once, for less than ten minutes, stays for 25 hours at most.`
  }
})
