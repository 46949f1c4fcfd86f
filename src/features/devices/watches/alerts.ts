// The alerts of watches.
import { type AlertKind, fiveMinutes } from "../../../metrics/AlertKind.ts"
import { adviceOf, causeWith } from "../state/causes.ts"

export const deviceMissing: AlertKind = {
  name: "device_missing",
  severity: "warning",
  title: "A watched device is offline or silent",
  advice: "Check its power and its network. If it is gone for good, remove the device or take it out of the watch.",
  adviceForTenant: (advice) => adviceOf(causeWith(advice) ?? "connection_lost", true),
  manual: "docs/reference/devices.md#watches",
  ends: "check",
  concern: "reconnecting"
}

export const devicesNotInstalled: AlertKind = {
  name: "devices_not_installed",
  severity: "info",
  title: "A watch covers devices that have never connected",
  advice: "Each is watched from its first connection on. If one should run already, check its address and its login.",
  manual: "docs/reference/devices.md#watches",
  ends: "check",
  concern: "reconnecting"
}

export const topicSilent: AlertKind = {
  name: "topic_silent",
  severity: "warning",
  title: "A watched topic gets no messages",
  advice: "Check the sensor and its gateway. If the topic is gone for good: emqttd ctl watches forget TOPIC",
  manual: "docs/reference/devices.md#watched-topics",
  ends: "check",
  concern: "reconnecting"
}

export const valueAlarm: AlertKind = {
  name: "value_alarm",
  severity: "warning",
  title: "A watched value meets its condition",
  advice: "Check what the sensor measures. If the topic is gone for good: emqttd ctl watches forget TOPIC",
  manual: "docs/reference/devices.md#watched-values",
  ends: "check",
  concern: "reconnecting"
}

export const watchUnreadable: AlertKind = {
  name: "watch_unreadable",
  severity: "warning",
  title: "A watch cannot read some messages",
  advice: "Correct the conditions or payloads of the watch, or leave these topics out with except.",
  manual: "docs/reference/devices.md#messages-that-a-watch-cannot-read",
  // A device may say only once that it has failed.
  ends: 24 * 60 * 60_000,
  concern: "settings",
  counters: ["watched_messages_unreadable_total"],
  isNamedByOperator: true
}

export const watchIncomplete: AlertKind = {
  name: "watch_incomplete",
  severity: "warning",
  title: "A watch cannot see the devices of an absent node",
  advice: "Bring the node back. Its devices count as offline unless they connect to another node in time.",
  manual: "docs/reference/devices.md#outages-of-the-broker",
  ends: "check",
  delayMillis: 2 * 60_000,
  concern: "member"
}

export const gatewayOptionOff: AlertKind = {
  name: "gateway_option_off",
  severity: "warning",
  title: "Zigbee2MQTT does not report dead sensors",
  advice: "Change the named option in the settings of Zigbee2MQTT, and restart it.",
  manual: "docs/reference/devices.md#devices-behind-gateways",
  ends: "check",
  concern: "settings"
}

export const watchFull: AlertKind = {
  name: "watch_full",
  severity: "warning",
  title: "A watch leaves out new topics",
  advice: "Narrow its filters, raise its max_topics, or forget old topics: emqttd ctl watches forget FILTER",
  manual: "docs/reference/devices.md#watched-topics",
  ends: fiveMinutes,
  concern: "limit",
  counters: ["watched_topics_refused_total"],
  isNamedByOperator: true
}
