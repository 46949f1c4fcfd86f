// The alerts of plugins.
import { counted } from "../../base/std/text.ts"
import { type AlertKind, fiveMinutes, type NoAlert } from "../../metrics/AlertKind.ts"

export const pluginDown: AlertKind = {
  name: "plugin_down",
  severity: "error",
  title: "A plugin does not run",
  advice: "Read its error with `emqttd ctl plugins list`. Correct the file, and run: emqttd ctl plugins load NAME",
  manual: "docs/reference/plugins.md#when-a-plugin-is-slow-or-fails",
  ends: "check",
  concern: "plugin",
  isNamedByOperator: true
}

export const pluginFailing: AlertKind = {
  name: "plugin_failing",
  severity: "warning",
  title: "A plugin fails",
  advice: "Read its error with `emqttd ctl log show`, and repair the plugin. By default, the broker refuses " +
    "each client, subscription and message for which the plugin has no result.",
  manual: "docs/reference/plugins.md#when-a-plugin-is-slow-or-fails",
  ends: fiveMinutes,
  concern: "plugin",
  subjectField: "plugin",
  isNamedByOperator: true
}

export const pluginDropped: AlertKind = {
  name: "plugin_dropped",
  severity: "error",
  title: "A failing plugin has lost messages",
  advice: "Read its error with `emqttd ctl log show`, and repair the plugin. Then acknowledge this alert.",
  manual: "docs/reference/plugins.md#when-a-plugin-is-slow-or-fails",
  ends: "acknowledgement",
  concern: "dropped",
  describe: (count) => `The broker has dropped ${counted(count, "message")}, because the plugin had no result.`,
  isNamedByOperator: true
}

export const wordsOfPlugin: NoAlert = {
  because: "The plugin has written this line. The broker cannot tell whether it needs a person."
}
