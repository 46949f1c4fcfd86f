// The alert of an upgrade.
import type { AlertKind } from "../../metrics/AlertKind.ts"

export const upgradeStepOpen: AlertKind = {
  name: "upgrade_step_open",
  severity: "warning",
  title: "A changed default can lock out clients",
  advice: "The broker follows the safe default. Choose one of the lines in the message, and store a setting with: " +
    "emqttd ctl config set KEY=VALUE",
  manual: "docs/operate/upgrade.md#decide-about-changed-defaults",
  ends: "check",
  concern: "settings"
}
