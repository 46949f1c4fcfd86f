// The endpoints for plugins.
// A request can name a plugin, but never contains plugin code.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { type All, everyone, joinByName, merged, missing, sumByName } from "../../manage/combining.ts"
import { changeByName, declared, group } from "../../manage/endpoint.ts"
import { settingsWait } from "../../manage/timeLimits.ts"

export const pluginStates = ["running", "unloaded", "off", "faulty"] as const

export const ListedPlugin = Schema.Struct({
  name: Schema.String,
  version: Schema.String,
  description: Schema.String,
  /** "off" means that a hook pauses after too many failures. "faulty" means that its file cannot be loaded. */
  state: Schema.Literals(pluginStates),
  /** The reason for the state, in words. It may be empty. */
  reason: Schema.String,
  in_process: Schema.Boolean,
  topics: Schema.Array(Schema.String),
  hooks: Schema.Array(Schema.String),
  /** The number of calls by result: passed, changed, dropped, refused, failed, late. */
  results: Schema.Record(Schema.String, Schema.Int)
})

export const PluginsList = Schema.Struct({
  /** The node that responds. */
  node: Schema.String,
  plugins: Schema.Array(ListedPlugin),
  missing
})

export type ListedPlugin = typeof ListedPlugin.Type
export type PluginsList = typeof PluginsList.Type

const severity: { readonly [State in ListedPlugin["state"]]: number } = { running: 0, unloaded: 1, off: 2, faulty: 3 }

/** Each node runs its own plugins. The calls are added up, and the worst state of any node is shown. */
export const combinedPlugins = (all: All<PluginsList>): PluginsList => {
  const rows = all.flatMap(({ node, plugins }) =>
    plugins.map((one) => one.reason === "" || all.length === 1 ? one : { ...one, reason: `${node}: ${one.reason}` })
  )
  return { node: all[0].node, plugins: joinByName(rows, joined) }
}

const joined = (one: ListedPlugin, other: ListedPlugin): ListedPlugin => {
  const worse = severity[other.state] > severity[one.state] || (one.reason === "" && other.state === one.state)
    ? other
    : one
  return { ...worse, results: sumByName([one.results, other.results]) }
}

export const PluginsApi = group("plugins", {
  prefix: "/api/v1/plugins",
  summary: "Plugins",
  description: "Code of the operator that changes or refuses messages."
}, [
  HttpApiEndpoint.get("list", "/", { success: PluginsList }).pipe(declared({
    summary: "List the plugins",
    description: "Returns state, topics and number of calls of each plugin.",
    combining: merged("members", combinedPlugins)
  })),
  HttpApiEndpoint.post("load", "/:name/load", changeByName).pipe(declared({
    summary: "Load a plugin",
    description: "Reads its file in plugins.directory. A plugin that runs is replaced by the new version.",
    waits: settingsWait,
    combining: everyone("workers")
  })),
  HttpApiEndpoint.post("unload", "/:name/unload", changeByName).pipe(declared({
    summary: "Unload a plugin",
    description: "It stays unloaded until it is loaded by its name.",
    waits: settingsWait,
    combining: everyone("workers")
  }))
])
