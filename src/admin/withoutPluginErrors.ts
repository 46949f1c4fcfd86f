// Hides the errors of plugins from callers who may not see payloads. An error often quotes the message, as that of
// JSON.parse does. Pure.
import type { ListedPlugin } from "./pluginsApi.ts"

/** plugin/HookFailures.ts puts this before the text of an error. */
const lastError = /, the last one: .*/s

export const pluginWithoutErrors = <A extends Pick<ListedPlugin, "reason">>(plugin: A): A => ({
  ...plugin,
  reason: plugin.reason.replace(lastError, "")
})

const hidden = "hidden, because it may quote a payload"

export const lineWithoutPluginErrors = <A extends { readonly message: string; readonly fields: unknown }>(line: A): A =>
  line.message === "plugin failed" || line.message === "plugin switched off"
    ? { ...line, fields: Object.assign({}, line.fields, { reason: hidden }) }
    : line
