// The alerts of messages that enter the broker: refused, retained and delayed ones.
import { counted } from "../../base/std/text.ts"
import { type AlertKind, fiveMinutes } from "../../metrics/AlertKind.ts"
import { describeDrops } from "../../metrics/dropReasons.ts"

export const refusedUntold: AlertKind = {
  name: "refused_untold",
  severity: "error",
  title: "Refused messages were acknowledged",
  advice: "MQTT 3 cannot tell a publisher of a refusal. Remove the cause, or use MQTT 5. Then acknowledge this alert.",
  manual: "docs/concepts/durability.md#when-a-message-is-lost",
  ends: "acknowledgement",
  concern: "dropped",
  describe: describeDrops
}

export const notRetained: AlertKind = {
  name: "not_retained",
  severity: "error",
  title: "Acknowledged messages were not retained",
  advice: "Delete retained messages or raise the limit, and publish these again. Then acknowledge this alert.",
  manual: "docs/reference/limits.md#retained-and-delayed-messages",
  ends: "acknowledgement",
  concern: "dropped",
  counters: ["retained_rejected_total"],
  subjectField: "client_id",
  describe: (count, cause) => `The broker has delivered ${counted(count, "message")}, but kept no copy. Last: ${cause}`
}

export const keepingLimit: AlertKind = {
  name: "keeping_limit",
  severity: "warning",
  title: "Retained messages, delayed messages or births are at a limit",
  advice: "Raise the limit, or delete what is not needed any more.",
  manual: "docs/reference/limits.md#retained-and-delayed-messages",
  ends: fiveMinutes,
  concern: "dropped",
  counters: ["delayed_refused_total", "sparkplug_births_forgotten_total"],
  subjectField: "limit",
  describe: (count, cause) => `The broker has not kept ${counted(count, "message")}. Last: ${cause}`
}
