// Lists, loads and unloads plugins.
// Only principals who may read payloads see the error of a plugin. It often quotes the message.
import { Effect } from "effect"
import { asRefused } from "../../manage/errors.ts"
import { changedOrNotFound, type Handlers, logChange, maySeePayloads } from "../../manage/server/Handlers.ts"
import { nodeName, type Parts } from "../../manage/server/NodeParts.ts"
import type { ListedPlugin, PluginsApi } from "./api.ts"
import { withoutLastError } from "./checks.ts"
import { PluginsService } from "./PluginsService.ts"

type Needs = Parts<"auditLog" | "currentSettings" | "extensions" | "log">

export const handlers: Handlers<typeof PluginsApi, Needs> = (node) => ({
  list: Effect.fnUntraced(function* () {
    return { node: nodeName(node), plugins: listPlugins(node, yield* maySeePayloads(node)) }
  }),
  load: Effect.fnUntraced(function* ({ params: { name } }) {
    const loading = node.extensions.get(PluginsService)?.load(name) ?? Effect.succeed(false)
    yield* changedOrNotFound(Effect.mapError(loading, asRefused), noPlugin(name))
    yield* logChange(node, "plugin loaded by the administrator", { plugin: name })
  }),
  unload: Effect.fnUntraced(function* ({ params: { name } }) {
    yield* changedOrNotFound(node.extensions.get(PluginsService)?.unload(name) ?? Effect.succeed(false), noPlugin(name))
    yield* logChange(node, "plugin unloaded by the administrator", { plugin: name })
  })
})

const noPlugin = (name: string): string => `plugins.directory has no plugin ${name}`

const listPlugins = ({ extensions }: Parts<"extensions">, withErrors: boolean): ReadonlyArray<ListedPlugin> =>
  (extensions.get(PluginsService)?.list() ?? []).map(({ inProcess, results, ...plugin }) => ({
    ...plugin,
    reason: withErrors ? plugin.reason : withoutLastError(plugin.reason),
    in_process: inProcess,
    results: { ...results }
  }))
