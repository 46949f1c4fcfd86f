// The alert of the list of devices.
import { counted } from "../../base/std/text.ts"
import { type AlertKind, fiveMinutes } from "../../metrics/AlertKind.ts"

export const deviceListFull: AlertKind = {
  name: "device_list_full",
  severity: "warning",
  title: "The list of devices is full",
  advice: "Raise devices.max_devices or lower devices.forget_after, or find the client that keeps changing its id.",
  manual: "docs/reference/devices.md#limits",
  ends: fiveMinutes,
  concern: "limit",
  counters: ["devices_not_listed_total"],
  subjectField: "limit",
  describe: (count, cause) => `The broker has not remembered ${counted(count, "device")}. Last: ${cause}`
}
