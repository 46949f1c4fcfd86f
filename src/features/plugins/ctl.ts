// `emqttd ctl plugins`. The lines are those of the original emqttd, followed by the reason if a plugin does not run.
import { Effect } from "effect"
import { Command } from "effect/cli"
import { namedArgument } from "../../base/terminal/flags.ts"
import { plain } from "../../base/terminal/render.ts"
import { ask, askAndPrint, inHelp, print } from "../../manage/ctl/subcommand.ts"
import type { ListedPlugin, PluginsList } from "./api.ts"

const name = namedArgument("name", "The name of the plugin: its file in plugins.directory without the ending")

const lineOf = ({ description, name, reason, state, version }: ListedPlugin): string => {
  const isActive = state === "running"
  const info = `version=${plain(version)}, description=${plain(description)}, active=${isActive}`
  const suffix = isActive ? "" : ` ${state}`
  return `Plugin(${name}, ${info})${suffix}${reason === "" ? "" : `: ${plain(reason)}`}`
}

const listLines = ({ plugins }: PluginsList): ReadonlyArray<string> =>
  plugins.length === 0 ? ["no plugins: plugins.directory is not set or has none"] : plugins.map(lineOf)

const list = Command.make("list", {}, () => askAndPrint((api) => api.plugins.list(), listLines)).pipe(
  Command.withDescription("List the plugins, and say why one does not run")
)

const load = Command.make("load", { name }, ({ name }) =>
  Effect.gen(function* () {
    yield* ask((api) => api.plugins.load({ params: { name } }))
    yield* print({ loaded: name }, () => [`Start apps: [${name}]`, `Plugin ${name} loaded successfully.`])
  })).pipe(
    Command.withDescription("Load a plugin from its file. If it runs already, the new version takes its place."),
    Command.withShortDescription("Load a plugin from its file"),
    Command.withExamples([{ command: "emqttd ctl plugins load humidity" }])
  )

const unload = Command.make("unload", { name }, ({ name }) =>
  Effect.gen(function* () {
    yield* ask((api) => api.plugins.unload({ params: { name } }))
    yield* print({ unloaded: name }, () => [`Plugin ${name} unloaded successfully.`])
  })).pipe(
    Command.withDescription("Unload a plugin until you load it again. A restart does not load it."),
    Command.withShortDescription("Unload a plugin until you load it again")
  )

export const pluginsCommand = Command.make("plugins").pipe(
  Command.withDescription("List, load and unload plugins"),
  Command.withExamples([{ command: "emqttd ctl plugins list" }]),
  Command.withSubcommands([list, load, unload]),
  inHelp("Set-up", 8)
)
