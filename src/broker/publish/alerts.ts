// The alerts of messages that enter the broker: refused, retained and delayed ones.
import { counted } from "../../base/std/text.ts"
import { type AlertKind, fiveMinutes } from "../../metrics/AlertKind.ts"
import { describeDrops } from "../../metrics/dropReasons.ts"

export const refusedUntold: AlertKind = {
  name: "refused_untold",
  severity: "error",
  title: "Messages were dropped, and their publisher does not know it",
  advice: "The publisher believes that they have arrived, because MQTT 3 cannot report a refusal. `emqttd ctl " +
    "events CLIENT_ID` shows the cause. Remove it, and publish them again. Then acknowledge this alert.",
  manual: "docs/concepts/durability.md#when-a-message-is-lost",
  ends: "acknowledgement",
  concern: "dropped",
  describe: describeDrops
}

export const receiverFull: AlertKind = {
  name: "receiver_full",
  severity: "error",
  title: "A full queue makes the broker refuse publishers",
  advice: "Start the members of the shared group, or add some. To keep more jobs, raise queue.capacity and " +
    "queue.max_bytes. If nobody needs them, delete the sessions of the members. See: emqttd ctl queues show GROUP",
  manual: "docs/reference/limits.md#when-a-shared-group-is-full",
  ends: fiveMinutes,
  concern: "queue",
  subjectField: "receiver",
  describe: (count) =>
    `The broker has refused ${counted(count, "message")}, because this receiver has no room. No subscriber got them.`
}

export const notRetained: AlertKind = {
  name: "not_retained",
  severity: "error",
  title: "Acknowledged messages were not retained",
  advice: "Raise the setting in the message, or delete old ones with `emqttd ctl retained delete TOPIC`. Publish " +
    "the messages again. Then acknowledge this alert.",
  manual: "docs/reference/limits.md#retained-and-delayed-messages",
  ends: "acknowledgement",
  concern: "dropped",
  counters: ["retained_rejected_total"],
  subjectField: "client_id",
  describe: (count, cause) => `The broker has delivered ${counted(count, "message")}, but kept no copy. Last: ${cause}`
}

export const delayedLockedOut: AlertKind = {
  name: "delayed_locked_out",
  severity: "warning",
  title: "Delayed messages of a locked-out publisher were dropped",
  advice: "If they should have arrived, publish them again. `emqttd ctl events CLIENT_ID` names their topics, and " +
    "`emqttd ctl delayed list` shows those that still wait. Then acknowledge this alert.",
  manual: "docs/reference/topics.md#delayed-messages",
  ends: "acknowledgement",
  concern: "dropped",
  subjectField: "client_id",
  describe: (count, cause) => `The broker has dropped ${counted(count, "delayed message")}. Last: ${cause}`
}

export const keepingLimit: AlertKind = {
  name: "keeping_limit",
  severity: "warning",
  title: "The broker cannot keep more retained, delayed or Sparkplug birth messages",
  advice: "Raise the setting in the message, or delete what `emqttd ctl retained list` and `emqttd ctl delayed " +
    "list` show and you no longer need.",
  manual: "docs/reference/limits.md#retained-and-delayed-messages",
  ends: fiveMinutes,
  concern: "dropped",
  counters: ["delayed_refused_total", "sparkplug_births_forgotten_total"],
  subjectField: "limit",
  describe: (count, cause) => `The broker has not kept ${counted(count, "message")}. Last: ${cause}`
}
