// Defines the commands `emqttd ctl topics` and `retained` with their help. lists.ts and clientQuestions.ts do the work
// and are loaded only when a command runs.
import { Effect, Option } from "effect"
import { Argument, Command } from "effect/cli"
import { retainedSorts } from "../../manage/retained/api.ts"
import { ExitCode, type ExitWith, exitWith } from "../Exit.ts"
import type { Target } from "./askNode.ts"
import { given, listFlags, numberFlag, sortFlag, textFlag } from "./listFlags.ts"
import { namedArgument } from "./namedArgument.ts"
import { topicTreeCommand } from "./overviewCommands.ts"

const lists = Effect.promise(() => import("./lists.ts"))
const questions = Effect.promise(() => import("./clientQuestions.ts"))
const topic = namedArgument("topic", "The topic name, without wildcards")

export const topicsCommand = <R>(target: Effect.Effect<Target, ExitWith, R>) => {
  const list = Command.make("list", listFlags, (flags) =>
    Effect.gen(function* () {
      yield* (yield* lists).topicsList(yield* target, given(flags))
    })).pipe(
      Command.withDescription("List the topic filters of all subscriptions with the number of their subscribers"),
      Command.withExamples([{ command: "emqttd ctl topics list --prefix home/" }])
    )

  const match = Command.make("match", { topic, ...listFlags }, ({ topic, ...flags }) =>
    Effect.gen(function* () {
      yield* (yield* lists).topicsMatch(yield* target, { ...given(flags), topic })
    })).pipe(
      Command.withDescription(
        "Show which clients get a message on a topic. --prefix and --search apply to the client ids."
      ),
      Command.withShortDescription("Show which clients get a message on a topic"),
      Command.withExamples([{ command: "emqttd ctl topics match home/kitchen/lamp" }])
    )

  return Command.make("topics").pipe(
    Command.withDescription("List topics and topic filters, and find the subscribers of a topic"),
    Command.withSubcommands([list, match, topicTreeCommand(target)])
  )
}

const filters = {
  qos: numberFlag("qos", "QOS", "Only messages with this QoS"),
  minBytes: numberFlag("min-bytes", "N", "Only messages with at least this payload"),
  maxBytes: numberFlag("max-bytes", "N", "Only messages with at most this payload"),
  minAge: numberFlag("min-age", "SECONDS", "Only messages that are at least this old"),
  maxAge: numberFlag("max-age", "SECONDS", "Only messages that are at most this old")
}

const queryOf = (flags: { readonly [Name in keyof typeof filters]: Option.Option<number> }) => {
  const { maxAge, maxBytes, minAge, minBytes, qos } = given(flags)
  return { qos, min_bytes: minBytes, max_bytes: maxBytes, min_age_seconds: minAge, max_age_seconds: maxAge }
}

export const retainedCommand = <R>(target: Effect.Effect<Target, ExitWith, R>) => {
  const list = Command.make("list", {
    filter: Argument.String("topic-filter").pipe(
      Argument.withDescription('Only topics that match (default "#": all that do not begin with "$")'),
      Argument.optional
    ),
    ...listFlags,
    sort: sortFlag(retainedSorts),
    ...filters
  }, ({ filter, maxAge, maxBytes, minAge, minBytes, qos, ...flags }) =>
    Effect.gen(function* () {
      yield* (yield* lists).retainedList(yield* target, {
        ...given(flags),
        ...queryOf({ maxAge, maxBytes, minAge, minBytes, qos }),
        filter: Option.getOrUndefined(filter)
      })
    })).pipe(
      Command.withDescription("List the retained messages"),
      Command.withExamples([
        { command: "emqttd ctl retained list 'home/#'" },
        { command: "emqttd ctl retained list --sort payload_bytes --order desc", description: "Show the largest first" }
      ])
    )

  const show = Command.make("show", { topic }, ({ topic }) =>
    Effect.gen(function* () {
      yield* (yield* questions).retainedShow(yield* target, topic)
    })).pipe(Command.withDescription("Show a retained message with its payload"))

  const remove = Command.make("delete", {
    topic: Argument.String("topic").pipe(Argument.withDescription("The topic of one message"), Argument.optional),
    filter: textFlag("filter", "FILTER", "Delete all messages whose topics match. Without --confirm, only count them"),
    ...filters,
    confirm: numberFlag("confirm", "N", "Delete the messages if exactly this many match")
  }, ({ confirm, filter, topic, ...flags }) =>
    Effect.gen(function* () {
      if (Option.isSome(topic) === Option.isSome(filter) || Option.contains(topic, "")) {
        return yield* exitWith(ExitCode.Usage, ["emqttd: name either one topic, or --filter for several messages."])
      }
      const { retainedDelete, retainedDeleteAll } = yield* questions
      if (Option.isSome(topic)) return yield* retainedDelete(yield* target, topic.value)
      const query = { ...queryOf(flags), filter: Option.getOrUndefined(filter) }
      yield* retainedDeleteAll(yield* target, query, Option.getOrUndefined(confirm))
    })).pipe(
      Command.withDescription(
        "Delete one retained message, or all that match a filter. Subscribers get an empty message, as with MQTT."
      ),
      Command.withShortDescription("Delete retained messages"),
      Command.withExamples([
        { command: "emqttd ctl retained delete home/kitchen/lamp" },
        { command: "emqttd ctl retained delete --filter 'old/#'", description: "Count the messages" },
        { command: "emqttd ctl retained delete --filter 'old/#' --confirm 17", description: "Delete these 17 messages" }
      ])
    )

  return Command.make("retained").pipe(
    Command.withDescription("List, show and delete retained messages"),
    Command.withSubcommands([list, show, remove])
  )
}
