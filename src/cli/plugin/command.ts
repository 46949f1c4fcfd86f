// Defines the command `emqttd plugin` with its help. newPlugin.ts and testPlugin.ts do the work and are loaded only when
// a command runs.
// Invariant: exit code 0 on success, 1 if the plugin fails or refuses the message, 2 for wrong usage, 74 if a file cannot
// be written, 78 if the plugin has faults.
import { Effect, Option } from "effect"
import { Argument, Command, Flag } from "effect/cli"
import type { LoadedSettings } from "../../config/loadSettings.ts"
import type { ExitWith } from "../Exit.ts"

/** `settings` have the time limit and the values for the plugin. */
export const pluginCommand = <R>(settings: Effect.Effect<LoadedSettings, ExitWith, R>) => {
  const create = Command.make("new", {
    directory: Flag.String("directory").pipe(
      Flag.withMetavar("DIR"),
      Flag.withDescription("Write the files there. It is created if it does not exist (default: this directory)."),
      Flag.withDefault(".")
    ),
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
    topic: Flag.String("topic").pipe(
      Flag.withAlias("t"),
      Flag.withMetavar("TOPIC"),
      Flag.withDescription("Set the topic of the message")
    ),
    message: Flag.String("message").pipe(
      Flag.withAlias("m"),
      Flag.withMetavar("TEXT"),
      Flag.withDescription("Set the payload of the message (default: empty)"),
      Flag.withDefault("")
    ),
    qos: Flag.Literals("qos", ["0", "1", "2"]).pipe(
      Flag.withMetavar("N"),
      Flag.withDescription("Set the QoS of the message (default 0)"),
      Flag.withDefault("0" as const)
    ),
    retain: Flag.Boolean("retain").pipe(
      Flag.withDescription("Set the RETAIN flag of the message"),
      Flag.withDefault(false)
    ),
    client: Flag.String("client").pipe(
      Flag.withMetavar("ID"),
      Flag.withDescription("Set the client id of the publisher (default test)"),
      Flag.withDefault("test")
    ),
    user: Flag.String("user").pipe(
      Flag.withMetavar("NAME"),
      Flag.withDescription("Set the user name of the publisher (default: none)"),
      Flag.optional
    ),
    file: Argument.String("file").pipe(Argument.withDescription("The file of the plugin"))
  }, ({ user, ...asked }) =>
    Effect.gen(function* () {
      const { testPlugin } = yield* Effect.promise(() => import("./testPlugin.ts"))
      yield* testPlugin(yield* settings, { ...asked, user: Option.getOrUndefined(user) })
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
