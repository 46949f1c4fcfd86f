// Defines the command `emqttd ctl message-rules` with its help. messageRules.ts does the work and is loaded only when a
// command runs.
import { Effect } from "effect"
import { Command } from "effect/cli"
import type { ExitWith } from "../Exit.ts"
import type { Target } from "./askNode.ts"
import { namedArgument } from "./namedArgument.ts"

const name = namedArgument("name", "The name of the rule, as in [message_rules.<name>]")

export const messageRulesCommand = <R>(target: Effect.Effect<Target, ExitWith, R>) => {
  const questions = Effect.promise(() => import("./messageRules.ts"))

  const list = Command.make("list", {}, () =>
    Effect.gen(function* () {
      yield* (yield* questions).rulesList(yield* target)
    })).pipe(Command.withDescription("List the message rules and what became of their results"))

  const show = Command.make("show", { name }, ({ name }) =>
    Effect.gen(function* () {
      yield* (yield* questions).ruleShow(yield* target, name)
    })).pipe(Command.withDescription("Show the details of a message rule"))

  const refused = Command.make("refused", { name }, ({ name }) =>
    Effect.gen(function* () {
      yield* (yield* questions).ruleRefused(yield* target, name)
    })).pipe(
      Command.withDescription("List the results that the sink refuses for good, with the reason. --json exports them."),
      Command.withShortDescription("List the results that the sink refuses for good")
    )

  const retry = Command.make("retry", { name }, ({ name }) =>
    Effect.gen(function* () {
      yield* (yield* questions).ruleRetry(yield* target, name)
    })).pipe(Command.withDescription("Give the refused results to the sink again, after you have fixed the cause"))

  const discard = Command.make("discard", { name }, ({ name }) =>
    Effect.gen(function* () {
      yield* (yield* questions).ruleDiscard(yield* target, name)
    })).pipe(Command.withDescription("Delete the refused results of a rule"))

  return Command.make("message-rules").pipe(
    Command.withDescription("Show the message rules, and what their sinks refuse"),
    Command.withExamples([{ command: "emqttd ctl message-rules list" }]),
    Command.withSubcommands([list, show, refused, retry, discard])
  )
}
