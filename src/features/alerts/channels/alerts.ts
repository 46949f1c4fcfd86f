// The alerts of channels.
import type { AlertKind } from "../../../metrics/AlertKind.ts"

export const channelFailing: AlertKind = {
  name: "channel_failing",
  severity: "warning",
  title: "A channel does not take notifications",
  advice: "Check its settings and its service, and send a test: emqttd ctl channels test NAME",
  manual: "docs/reference/channels.md",
  ends: "check",
  delayMillis: 60_000,
  concern: "settings",
  isNamedByOperator: true
}

export const mailRefused: AlertKind = {
  name: "mail_refused",
  severity: "warning",
  title: "A mail server refuses some recipients",
  advice: "Correct the addresses in channels.NAME.to, and send a test: emqttd ctl channels test NAME",
  manual: "docs/reference/channels.md#e-mail",
  ends: "check",
  concern: "settings",
  isNamedByOperator: true
}

export const heartbeatFailing: AlertKind = {
  name: "heartbeat_failing",
  severity: "warning",
  title: "The heartbeat does not arrive",
  advice: "Check alerts.heartbeat_url and its service. Until then, nobody notices if this broker dies.",
  manual: "docs/reference/channels.md#heartbeat",
  ends: "check",
  concern: "settings"
}
