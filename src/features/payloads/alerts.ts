// The alert about invalid payloads.
import type { AlertKind } from "../../metrics/AlertKind.ts"

export const payloadInvalid: AlertKind = {
  name: "payload_invalid",
  severity: "warning",
  title: "Payloads do not have their declared format",
  advice: "Correct the device or the declaration. To see the last ones: emqttd ctl payloads samples NAME",
  manual: "docs/reference/payloads.md#invalid-payloads",
  // Many devices send only a few messages a day.
  ends: 24 * 60 * 60_000,
  concern: "settings",
  counters: ["payloads_invalid_total"],
  isNamedByOperator: true
}
