// Defines the commands `emqttd ctl log`, `settings` and `diagnostics` with their help. support.ts does the work and is
// loaded only when one runs.
import { Effect, Option } from "effect"
import { Argument, Command, Flag } from "effect/cli"
import { logLevels } from "../../config/Settings.ts"
import type { ExitWith } from "../Exit.ts"
import type { Target } from "./askNode.ts"
import { logShowCommand } from "./overviewCommands.ts"

const support = Effect.promise(() => import("./support.ts"))

export const logCommand = <R>(target: Effect.Effect<Target, ExitWith, R>) =>
  Command.make("log").pipe(
    Command.withDescription("Show or change what the running node logs"),
    Command.withSubcommands([
      logShowCommand(target),
      Command.make("level", {
        level: Argument.Literals("level", logLevels).pipe(
          Argument.withDescription("The least important level that is logged"),
          Argument.optional
        )
      }, ({ level }) =>
        Effect.gen(function* () {
          yield* (yield* support).logLevel(yield* target, Option.getOrUndefined(level))
        })).pipe(
          Command.withDescription(
            "Show the log level, or change it until the node restarts or reads its settings again. The setting log.level stays as it is."
          ),
          Command.withShortDescription("Show or change the log level"),
          Command.withExamples([{ command: "emqttd ctl log level debug", description: "Log each connection" }])
        )
    ])
  )

export const settingsCommand = <R>(target: Effect.Effect<Target, ExitWith, R>) =>
  Command.make("settings", {
    begin: Argument.String("key").pipe(
      Argument.withDescription("Show only keys that begin with this text, such as queue"),
      Argument.withDefault("")
    ),
    changed: Flag.Boolean("changed").pipe(
      Flag.withDescription("Leave out settings with their default"),
      Flag.withDefault(false)
    )
  }, ({ begin, changed }) =>
    Effect.gen(function* () {
      yield* (yield* support).settings(yield* target, begin, changed)
    })).pipe(
      Command.withDescription(
        "Show the settings of the running node, and where each is set: file and line, environment variable, flag or default. Secrets are hidden."
      ),
      Command.withShortDescription("Show the settings in force, and where each is set"),
      Command.withExamples([
        { command: "emqttd ctl settings --changed" },
        { command: "emqttd ctl settings listeners.tcp" }
      ])
    )

export const diagnosticsCommand = <R>(target: Effect.Effect<Target, ExitWith, R>) =>
  Command.make("diagnostics", {
    file: Argument.String("file").pipe(
      Argument.withDescription("The file to create, or - for standard output"),
      Argument.withDefault("emqttd-diagnostics.json")
    ),
    names: Flag.Boolean("names").pipe(
      Flag.withDescription("Include client ids, user names, addresses, topics and paths"),
      Flag.withDefault(false)
    )
  }, ({ file, names }) =>
    Effect.gen(function* () {
      yield* (yield* support).diagnostics(yield* target, file, names)
    })).pipe(
      Command.withDescription(
        "Write one file for a bug report: version, system, status, counters, settings without secrets, and the last warnings and errors. It says what it contains and what was left out."
      ),
      Command.withShortDescription("Write a file for a bug report"),
      Command.withExamples([{ command: "emqttd ctl diagnostics" }])
    )
