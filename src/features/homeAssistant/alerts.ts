// The alert about the entities in Home Assistant.
import type { AlertKind } from "../../metrics/AlertKind.ts"

export const sensorsLeftOut: AlertKind = {
  name: "home_assistant_full",
  severity: "info",
  title: "Some watched devices have no sensor in Home Assistant",
  advice: "Raise home_assistant.max_devices if you need them. They still count as missing devices when they are late.",
  manual: "docs/reference/home-assistant.md#connectivity-sensors",
  ends: "check",
  concern: "limit"
}
