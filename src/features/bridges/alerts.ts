// The alerts of bridges.
import type { AlertKind } from "../../metrics/AlertKind.ts"
import { describeLosses } from "../../metrics/dropReasons.ts"

export const bridgeDown: AlertKind = {
  name: "bridge_down",
  severity: "warning",
  title: "A bridge is not connected",
  advice: "Check the remote broker and the network. Messages wait in the bridge's queue meanwhile. See: emqttd ctl " +
    "bridges show NAME",
  manual: "docs/reference/bridges.md",
  ends: "check",
  delayMillis: 60_000,
  concern: "bridge",
  isNamedByOperator: true
}

export const bridgeStalled: AlertKind = {
  name: "bridge_stalled",
  severity: "warning",
  title: "A bridge connects, but makes no progress",
  advice: "Check the remote broker and the link. If the link breaks during each transfer of a large message, send " +
    "such data in chunks. Later messages wait meanwhile. See: emqttd ctl bridges show NAME",
  manual: "docs/reference/bridges.md#slow-links",
  ends: "check",
  delayMillis: 60_000,
  concern: "bridge",
  isNamedByOperator: true
}

export const bridgeQueueNearlyFull: AlertKind = {
  name: "bridge_queue_nearly_full",
  severity: "warning",
  title: "The queue of a bridge is nearly full",
  advice: "Restore the connection, or raise queue_messages and queue_bytes of the bridge. A full queue drops " +
    "messages. See: emqttd ctl bridges show NAME",
  manual: "docs/reference/bridges.md#queues-and-failover",
  ends: "check",
  concern: "bridge",
  isNamedByOperator: true
}

export const bridgeDropped: AlertKind = {
  name: "bridge_dropped",
  severity: "error",
  title: "A bridge has dropped messages",
  advice: "Compare the topics and the queue in `emqttd ctl bridges show NAME` with what the remote broker allows, " +
    "and correct one side. `emqttd ctl dead-letters list` shows the messages that you can still resend. Then acknowledge " +
    "this alert.",
  manual: "docs/reference/bridges.md#why-a-bridge-drops-messages",
  ends: "acknowledgement",
  concern: "dropped",
  describe: describeLosses,
  isNamedByOperator: true
}

/** A connection reports most of these only once, so the alert lasts long. */
export const bridgeLimited: AlertKind = {
  name: "bridge_limited",
  severity: "warning",
  title: "A bridge does not carry all that its settings ask for",
  advice: "Compare its topics and QoS with the access rules and limits of both brokers. See: emqttd ctl bridges " +
    "show NAME",
  manual: "docs/reference/bridges.md#limits-of-the-remote-broker",
  ends: 86_400_000,
  concern: "bridge",
  subjectField: "bridge",
  isNamedByOperator: true
}
