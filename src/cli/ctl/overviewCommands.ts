// Defines the commands that print what the dashboard shows: `emqttd ctl load`, `attention`, `topics tree` and `log show`.
// overview.ts does the work and is loaded only when one runs.
import { Effect, Option } from "effect"
import { Argument, Command } from "effect/cli"
import type { ExitWith } from "../Exit.ts"
import type { Target } from "./askNode.ts"
import { textFlag } from "./listFlags.ts"

const overview = Effect.promise(() => import("./overview.ts"))

const withoutArguments =
  (name: string, run: "load" | "attention" | "lastLog", description: string) =>
  <R>(target: Effect.Effect<Target, ExitWith, R>) =>
    Command.make(name, {}, () =>
      Effect.gen(function* () {
        yield* (yield* overview)[run](yield* target)
      })).pipe(Command.withDescription(description))

export const loadCommand = withoutArguments("load", "load", "Show the number of clients and the rates of messages")
export const attentionCommand = withoutArguments("attention", "attention", "List what needs attention")
export const logShowCommand = withoutArguments("show", "lastLog", "Show the last lines of the log")

export const topicTreeCommand = <R>(target: Effect.Effect<Target, ExitWith, R>) =>
  Command.make("tree", {
    parent: Argument.String("topic").pipe(
      Argument.withDescription("Show the level below this topic"),
      Argument.optional
    ),
    search: textFlag("search", "TEXT", "Show topics at any depth that contain this text")
  }, ({ parent, search }) =>
    Effect.gen(function* () {
      const query = { parent: Option.getOrUndefined(parent), search: Option.getOrUndefined(search) }
      yield* (yield* overview).topicTree(yield* target, query)
    })).pipe(
      Command.withDescription(
        "Show one level of the published topics. The node then counts messages for two minutes, so run it again for rates and values."
      ),
      Command.withShortDescription("Show one level of the published topics"),
      Command.withExamples([{ command: "emqttd ctl topics tree plant" }])
    )
