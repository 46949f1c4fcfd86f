// Defines the command `emqttd ctl keys` with its help. keys.ts does the work and is loaded only when a command runs.
import { Effect, Option } from "effect"
import { Command, Flag } from "effect/cli"
import { keyRoles } from "../../access/keys/ApiKey.ts"
import type { ExitWith } from "../Exit.ts"
import type { Target } from "./askNode.ts"
import { given, listFlags } from "./listFlags.ts"
import { namedArgument } from "./namedArgument.ts"

const name = namedArgument("name", "The name of the key, which is also its user name")

export const keysCommand = <R>(target: Effect.Effect<Target, ExitWith, R>) => {
  const questions = Effect.promise(() => import("./keys.ts"))

  const list = Command.make("list", listFlags, (flags) =>
    Effect.gen(function* () {
      yield* (yield* questions).keysList(yield* target, given(flags))
    })).pipe(Command.withDescription("List the keys with role and expiry. Nobody can see their secrets again."))

  const add = Command.make("add", {
    name,
    role: Flag.Literals("role", keyRoles).pipe(
      Flag.withDescription("Let the key do everything, read, or publish"),
      Flag.withDefault("administrator")
    ),
    topics: Flag.String("topic").pipe(
      Flag.withMetavar("FILTER"),
      Flag.withDescription("A publisher may publish only to topics that match. Repeat the flag for several filters."),
      Flag.atLeast(0)
    ),
    span: Flag.String("for").pipe(
      Flag.withMetavar("DURATION"),
      Flag.withDescription('The key expires after this time, as in "12h" or "90d" (default: never)'),
      Flag.optional
    )
  }, ({ name, role, span, topics }) =>
    Effect.gen(function* () {
      yield* (yield* questions).keyAdd(yield* target, { name, role, topics, span: Option.getOrUndefined(span) })
    })).pipe(
      Command.withDescription("Make a key for the HTTP API and print its secret, which the broker does not keep."),
      Command.withShortDescription("Make a key for the HTTP API"),
      Command.withExamples([
        { command: "emqttd ctl keys add grafana --role viewer" },
        { command: "emqttd ctl keys add shop --role publisher --topic 'orders/#' --for 90d" }
      ])
    )

  const remove = Command.make("delete", { name }, ({ name }) =>
    Effect.gen(function* () {
      yield* (yield* questions).keyDelete(yield* target, name)
    })).pipe(Command.withDescription("Delete a key"))

  return Command.make("keys").pipe(
    Command.withDescription("Manage the keys for the HTTP API"),
    Command.withSubcommands([list, add, remove])
  )
}
