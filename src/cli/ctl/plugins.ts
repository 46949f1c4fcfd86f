// Carries out `emqttd ctl plugins`: each function sends requests to the node and prints the answer. The lines are those
// of the original emqttd, followed by the reason if a plugin does not run.
import { Effect } from "effect"
import { combinedPlugins, type ListedPlugin, type PluginsList } from "../../manage/plugins/api.ts"
import { askEach, type Target } from "./askNode.ts"
import { gathered, print, type Told } from "./questions.ts"
import { plain } from "./render.ts"

const lineOf = ({ description, name, reason, state, version }: ListedPlugin): string => {
  const isActive = state === "running"
  const facts = `version=${plain(version)}, description=${plain(description)}, active=${isActive}`
  const trouble = isActive ? "" : ` ${state}`
  return `Plugin(${name}, ${facts})${trouble}${reason === "" ? "" : `: ${plain(reason)}`}`
}

const listLines = ({ plugins }: PluginsList): ReadonlyArray<string> =>
  plugins.length === 0 ? ["no plugins: plugins.directory is not set or has none"] : plugins.map(lineOf)

export const pluginsList = (target: Target): Told =>
  Effect.gen(function* () {
    const all = yield* gathered(target, (node) => node.plugins.list())
    yield* print(target, all.length === 1 ? all[0] : combinedPlugins(all), listLines)
  })

export const pluginLoad = (target: Target, name: string): Told =>
  Effect.gen(function* () {
    yield* askEach(target, (node) => node.plugins.load({ params: { name } }))
    yield* print(target, { loaded: name }, () => [`Start apps: [${name}]`, `Plugin ${name} loaded successfully.`])
  })

export const pluginUnload = (target: Target, name: string): Told =>
  Effect.gen(function* () {
    yield* askEach(target, (node) => node.plugins.unload({ params: { name } }))
    yield* print(target, { unloaded: name }, () => [`Plugin ${name} unloaded successfully.`])
  })
