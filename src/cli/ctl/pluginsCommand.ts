// Defines the command `emqttd ctl plugins` with its help. plugins.ts does the work and is loaded only when a command
// runs.
import { Effect } from "effect"
import { Command } from "effect/cli"
import type { ExitWith } from "../Exit.ts"
import type { Target } from "./askNode.ts"
import { namedArgument } from "./namedArgument.ts"

const name = namedArgument("name", "The name of the plugin: its file in plugins.directory without the ending")

export const pluginsCommand = <R>(target: Effect.Effect<Target, ExitWith, R>) => {
  const questions = Effect.promise(() => import("./plugins.ts"))

  const list = Command.make("list", {}, () =>
    Effect.gen(function* () {
      yield* (yield* questions).pluginsList(yield* target)
    })).pipe(Command.withDescription("List the plugins, and say why one does not run"))

  const load = Command.make("load", { name }, ({ name }) =>
    Effect.gen(function* () {
      yield* (yield* questions).pluginLoad(yield* target, name)
    })).pipe(
      Command.withDescription("Load a plugin from its file. If it runs already, the new version takes its place."),
      Command.withShortDescription("Load a plugin from its file"),
      Command.withExamples([{ command: "emqttd ctl plugins load humidity" }])
    )

  const unload = Command.make("unload", { name }, ({ name }) =>
    Effect.gen(function* () {
      yield* (yield* questions).pluginUnload(yield* target, name)
    })).pipe(
      Command.withDescription("Unload a plugin until you load it again. A restart does not load it."),
      Command.withShortDescription("Unload a plugin until you load it again")
    )

  return Command.make("plugins").pipe(
    Command.withDescription("List, load and unload plugins"),
    Command.withExamples([{ command: "emqttd ctl plugins list" }]),
    Command.withSubcommands([list, load, unload])
  )
}
