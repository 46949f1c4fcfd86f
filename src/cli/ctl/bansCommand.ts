// Defines the command `emqttd ctl bans` with its help. bans.ts does the work and is loaded only when a command runs.
import { Effect, Option } from "effect"
import { Argument, Command, Flag } from "effect/cli"
import { banSorts } from "../../manage/bans/api.ts"
import type { ExitWith } from "../Exit.ts"
import { given, listFlags, sortFlag } from "./listFlags.ts"
import { namedArgument } from "./namedArgument.ts"
import type { Target } from "./askNode.ts"

const kinds = ["client", "user", "address"] as const

const kind = Argument.Literals("kind", kinds).pipe(
  Argument.withDescription("Whether the value is a client id, a user name or an address")
)
const value = namedArgument("value", "The client id, the user name, the IP address, or a network as in 10.0.0.0/8")

export const bansCommand = <R>(target: Effect.Effect<Target, ExitWith, R>) => {
  const questions = Effect.promise(() => import("./bans.ts"))

  const list = Command.make("list", { ...listFlags, sort: sortFlag(banSorts) }, (flags) =>
    Effect.gen(function* () {
      yield* (yield* questions).bansList(yield* target, given(flags))
    })).pipe(Command.withDescription("List the bans with their end, origin and reason"))

  const add = Command.make("add", {
    kind,
    value,
    span: Flag.String("for").pipe(
      Flag.withMetavar("DURATION"),
      Flag.withDescription('End the ban after this time, as in "30m", "12h" or "7d" (default: when you remove it)'),
      Flag.optional
    ),
    reason: Flag.String("reason").pipe(
      Flag.withMetavar("TEXT"),
      Flag.withDescription("Note the reason. `bans list` shows it; clients do not get it."),
      Flag.withDefault("")
    )
  }, ({ kind, reason, span, value }) =>
    Effect.gen(function* () {
      yield* (yield* questions).banAdd(yield* target, { kind, value, reason, span: Option.getOrUndefined(span) })
    })).pipe(
      Command.withDescription(
        "Ban clients. The broker disconnects them (see bans.drop_connected) and refuses their next CONNECT with 0x8A."
      ),
      Command.withShortDescription("Ban clients by client id, user name or address"),
      Command.withExamples([
        { command: "emqttd ctl bans add client meter-17 --for 1h --reason 'floods'" },
        { command: "emqttd ctl bans add address 203.0.113.0/24", description: "Ban a network until you remove the ban" }
      ])
    )

  const remove = Command.make("remove", { kind, value }, ({ kind, value }) =>
    Effect.gen(function* () {
      yield* (yield* questions).banRemove(yield* target, kind, value)
    })).pipe(Command.withDescription("Remove a ban"))

  return Command.make("bans").pipe(
    Command.withDescription("Refuse clients by client id, user name or address"),
    Command.withSubcommands([list, add, remove])
  )
}
