// The alerts of the settings.
import type { AlertKind } from "../../metrics/AlertKind.ts"

export const settingsNotApplied: AlertKind = {
  name: "settings_not_applied",
  severity: "error",
  title: "The stored settings are not applied",
  advice: "Correct the file or value in the message and run `emqttd ctl reload`, or remove the setting: emqttd ctl " +
    "config unset KEY",
  manual: "docs/operate/configure.md#why-does-my-change-have-no-effect",
  ends: "check",
  delayMillis: 30_000,
  concern: "settings"
}

export const reloadFailed: AlertKind = {
  name: "reload_failed",
  severity: "warning",
  title: "A reload has failed",
  advice:
    "Correct the error, and run emqttd ctl reload. The former settings are in force, but the next start may fail.",
  manual: "docs/operate/configure.md#check-and-reload-the-config-file",
  ends: "check",
  delayMillis: 60_000,
  concern: "settings"
}

export const settingsNotInForce: AlertKind = {
  name: "settings_not_in_force",
  severity: "warning",
  title: "Changed settings are not in force",
  advice:
    "Restart the broker if a change waits for that. If a file or a flag overrides a stored key, remove one of the two.",
  manual: "docs/operate/configure.md#why-does-my-change-have-no-effect",
  ends: "check",
  delayMillis: 15 * 60_000,
  concern: "settings"
}

export const settingsDiffer: AlertKind = {
  name: "settings_differ",
  severity: "warning",
  title: "The members disagree about the stored settings",
  advice: "Upgrade the member, or settle the conflict, as the message says.",
  manual: "docs/reference/configuration.md",
  ends: "check",
  delayMillis: 15 * 60_000,
  concern: "settings"
}

export const settingsWarning: AlertKind = {
  name: "settings_warning",
  severity: "warning",
  title: "A setting probably does not do what was meant",
  advice: "Correct the setting that the message names. To see all warnings, run: emqttd check",
  manual: "docs/operate/configure.md#check-and-reload-the-config-file",
  ends: "check",
  concern: "settings"
}
