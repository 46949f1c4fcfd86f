// The alerts of the node as a whole.
import { type AlertKind, fiveMinutes, type NoAlert } from "../../metrics/AlertKind.ts"

export const partDown: AlertKind = {
  name: "part_down",
  severity: "critical",
  title: "A part of the broker does not run",
  advice: "The broker keeps trying to start it. Read the cause with: emqttd ctl log show",
  manual: "docs/operate/troubleshoot.md#report-a-bug",
  ends: "check",
  delayMillis: 15_000,
  concern: "store"
}

export const clockNotSet: AlertKind = {
  name: "clock_not_set",
  severity: "warning",
  title: "The system clock is not set",
  advice: "Let NTP set the clock, as with `sudo timedatectl set-ntp true` on Linux. Without a network, give the " +
    "machine a real-time clock.",
  manual: "docs/reference/clock.md",
  ends: "check",
  delayMillis: 15 * 60_000,
  concern: "settings"
}

export const clockStepped: AlertKind = {
  name: "clock_stepped",
  severity: "info",
  title: "The system clock was set",
  advice: "This is normal after the boot of a machine without a real-time clock. Otherwise check NTP.",
  manual: "docs/reference/clock.md",
  ends: "check",
  concern: "settings"
}

export const clockInDoubt: AlertKind = {
  name: "clock_in_doubt",
  severity: "warning",
  title: "Stored data has expired in a long downtime, or the date is wrong",
  advice:
    "Check the date of this machine. If it is in the future, correct it in time, and the broker brings the data " +
    "back. If it is right, this alert ends by itself.",
  manual: "docs/reference/clock.md#starting-with-a-date-in-the-future",
  ends: "check",
  concern: "settings"
}

export const telemetryFailing: AlertKind = {
  name: "telemetry_failing",
  severity: "warning",
  title: "The collector of OpenTelemetry does not take the export",
  advice: "Check the collector and the variables OTEL_*. Metrics and traces of this time are missing there.",
  manual: "docs/operate/monitor.md",
  ends: fiveMinutes,
  delayMillis: 2 * 60_000,
  concern: "settings",
  counters: ["telemetry_exports_failed_total"]
}

export const onlyTracesAreLost: NoAlert = {
  because: "Traces are samples, and their messages arrive.",
  counters: ["traces_dropped_total"]
}

export const shortDelay: NoAlert = {
  because: "A single delay loses nothing. A lasting one refuses clients at a limit, which raises an alert.",
  counters: ["actors_slow_total"]
}
