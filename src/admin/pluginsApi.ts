// The part of the management API for plugins. Api.ts includes it. This file has no server code. Invariant: a request
// can name a plugin, but never contains plugin code.
import { Schema } from "effect"
import { HttpApiEndpoint, HttpApiGroup, HttpApiSchema } from "effect/http-api"
import { about } from "./about.ts"
import { missing } from "../manage/combining.ts"
import { NotFound, Refused } from "../manage/faults.ts"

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
  /** The node that answers. */
  node: Schema.String,
  plugins: Schema.Array(ListedPlugin),
  missing
})

export type ListedPlugin = typeof ListedPlugin.Type
export type PluginsList = typeof PluginsList.Type

const change = {
  params: { name: Schema.String },
  success: HttpApiSchema.NoContent,
  error: [NotFound, Refused]
} as const

export class PluginsApi extends HttpApiGroup.make("plugins").add(
  HttpApiEndpoint.get("list", "/", { success: PluginsList }).annotateMerge(
    about("List the plugins", "Answers with state, topics and number of calls of each plugin.")
  ),
  HttpApiEndpoint.post("load", "/:name/load", change).annotateMerge(
    about("Load a plugin", "Reads its file in plugins.directory. A plugin that runs is replaced by the new version.")
  ),
  HttpApiEndpoint.post("unload", "/:name/unload", change).annotateMerge(
    about("Unload a plugin", "It stays unloaded until it is loaded by its name.")
  )
).prefix("/api/v1/plugins").annotateMerge(about("Plugins", "Code of the operator that changes or refuses messages.")) {}
