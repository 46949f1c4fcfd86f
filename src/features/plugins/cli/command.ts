// Defines the command `emqttd plugin` with its help. newPlugin.ts and testPlugin.ts do the work and are loaded only
// when a command runs. Exit code 0 on success, 1 if the plugin fails or refuses the message, 2 for wrong usage, 74 if a
// file cannot be written, 78 if the plugin has errors.
import { Effect } from "effect"
import { Argument, Command, Flag } from "effect/cli"
import type { ExitWith } from "../../../base/terminal/Exit.ts"
import { qosFlag, requiredFlag, switchFlag, textFlag } from "../../../base/terminal/flags.ts"
import type { LoadedSettings } from "../../../config/loadSettings.ts"

/** `settings` have the time limit and the values for the plugin. */
export const pluginCommand = <R>(settings: Effect.Effect<LoadedSettings, ExitWith, R>) => {
  const create = Command.make("new", {
    directory: requiredFlag(
      "directory",
      "DIR",
      "Write the files there. It is created if it does not exist (default: this directory)."
    ).pipe(Flag.withDefault(".")),
    name: Argument.String("name").pipe(Argument.withDescription("The name of the plugin: letters, digits, - and _"))
  }, ({ directory, name }) =>
    Effect.gen(function* () {
      const { newPlugin } = yield* Effect.promise(() => import("./newPlugin.ts"))
      yield* newPlugin(directory, name)
    })).pipe(
      Command.withDescription(
        "Write a plugin that runs, and a file with types for editors. An existing plugin is not changed."
      ),
      Command.withShortDescription("Write a plugin that runs"),
      Command.withExamples([{ command: "emqttd plugin new humidity --directory plugins" }])
    )

  const test = Command.make("test", {
    topic: requiredFlag("topic", "TOPIC", "Set the topic of the message").pipe(Flag.withAlias("t")),
    message: requiredFlag("message", "TEXT", "Set the payload of the message (default: empty)").pipe(
      Flag.withAlias("m"),
      Flag.withDefault("")
    ),
    qos: qosFlag("Set the QoS of the message (default 0)"),
    retain: switchFlag("retain", "Set the RETAIN flag of the message"),
    client: requiredFlag("client", "ID", "Set the client id of the publisher (default test)").pipe(
      Flag.withDefault("test")
    ),
    user: textFlag("user", "NAME", "Set the user name of the publisher (default: none)"),
    file: Argument.String("file").pipe(Argument.withDescription("The file of the plugin"))
  }, (asked) =>
    Effect.gen(function* () {
      const { testPlugin } = yield* Effect.promise(() => import("./testPlugin.ts"))
      yield* testPlugin(yield* settings, asked)
    })).pipe(
      Command.withDescription(
        "Show what a plugin does with a message. No broker is needed, and a running one notices nothing. " +
          "Exit code 0 if the message goes on or is dropped, 1 if the plugin refuses it or fails."
      ),
      Command.withShortDescription("Show what a plugin does with a message"),
      Command.withExamples([
        { command: `emqttd plugin test plugins/humidity.ts --topic sensors/a --message '{"humidity":120}'` }
      ])
    )

  return Command.make("plugin").pipe(
    Command.withDescription("Write and try plugins, without a broker"),
    Command.withSubcommands([create, test])
  )
}
