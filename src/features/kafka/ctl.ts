// `emqttd ctl kafka-sources`.
import { Effect } from "effect"
import { Command } from "effect/cli"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import { namedArgument } from "../../base/terminal/flags.ts"
import { aligned, plain, timeText } from "../../base/terminal/render.ts"
import { ask, askAndPrint, inHelp, print, printsJson } from "../../manage/ctl/subcommand.ts"
import { previewAndChange, previewFlags } from "../../manage/preview/ctl.ts"
import type { Bytes, KafkaDeadLetters, KafkaSourcesList, ListedKafkaSource } from "./api.ts"

const name = namedArgument("name", "The name of the source, as in [kafka_sources.<name>]")

const stateText = ({ reason, state }: ListedKafkaSource): string => reason === "" ? state : `${state}: ${plain(reason)}`

const listLines = ({ sources }: KafkaSourcesList): ReadonlyArray<string> =>
  sources.length === 0 ? ["no Kafka sources: the settings have no table [kafka_sources.<name>]"] : aligned([
    ["SOURCE", "TOPIC", "LAG", "PER SECOND", "PUBLISHED", "DEAD LETTERS", "STATE"],
    ...sources.map((one) => [
      plain(one.name),
      plain(one.topic),
      ...[one.lag ?? "-", one.per_second, one.published, one.dead_letters].map(String),
      stateText(one)
    ])
  ])

const list = Command.make("list", {}, () => askAndPrint((api) => api.kafkaSources.list(), listLines))
  .pipe(Command.withDescription("List the Kafka sources with their lag"))

const detailLines = (one: ListedKafkaSource): ReadonlyArray<string> =>
  aligned([
    ["source", plain(one.name)],
    ["state", stateText(one)],
    ["node", plain(one.node ?? "none")],
    ["topic", plain(one.topic)],
    ["group", plain(one.group)],
    ["publishes to", plain(one.publish_filter)],
    ["lag", String(one.lag ?? "unknown")],
    ["published", `${one.published}, ${one.per_second} per second`],
    ["without a subscriber", String(one.unreceived)],
    ["skipped as too old", String(one.expired)],
    ["dead letters", String(one.dead_letters)],
    ["skipped as loops", String(one.loops)],
    ["missed", String(one.missed)],
    ["headers left out", String(one.headers_left_out)],
    ["failed requests", String(one.errors)],
    ["last error", one.last_error === null ? "none" : `${timeText(one.last_error.at)} ${plain(one.last_error.reason)}`],
    ...one.partitions.map((
      { lag, offset, partition }
    ) => [`partition ${partition}`, `offset ${offset}, lag ${lag ?? "unknown"}`])
  ])

const show = Command.make(
  "show",
  { name },
  (params) => askAndPrint((api) => api.kafkaSources.show({ params }), detailLines)
)
  .pipe(Command.withDescription("Show the details of a Kafka source"))

const bytesText = (bytes: Bytes): string => {
  const text = JSON.stringify(bytes)
  return plain(text.length > 200 ? `${text.slice(0, 200)}...` : text)
}

const letterLines = ({ dead_letters: letters, total }: KafkaDeadLetters): ReadonlyArray<string> =>
  total === 0 ? ["no dead letters"] : [
    ...letters.flatMap(({ at, offset, partition, reason, record }) => [
      `${timeText(at)} partition ${partition}, offset ${offset}: ${plain(reason)}`,
      record === null
        ? "  only Kafka has the record"
        : `  key ${bytesText(record.key)}, value ${bytesText(record.value)}`
    ]),
    ...total > letters.length ? [`and ${total - letters.length} more`] : []
  ]

/** Limit of dead letters in one response of a node. */
const pageLength = 100

const deadLetters = Command.make("dead-letters", { name }, (params) =>
  Effect.gen(function* () {
    const page = (skip: number) => ask((api) => api.kafkaSources.deadLetters({ params, query: { skip } }))
    const { dead_letters: first, total } = yield* page(0)
    const all = [...first]
    const wanted = (yield* printsJson) ? total : 0
    for (let skip = pageLength; skip < wanted; skip += pageLength) all.push(...(yield* page(skip)).dead_letters)
    yield* print({ total, dead_letters: all }, letterLines)
  })).pipe(
    Command.withDescription("List the records that could not become messages, with the reason. --json exports them."),
    Command.withShortDescription("List the records that could not become messages")
  )

const retry = Command.make(
  "retry",
  { name },
  (params) =>
    askAndPrint(
      (api) => api.kafkaSources.retry({ params }),
      ({ left, removed }) => [`published: ${removed}, left: ${left}`]
    )
)
  .pipe(Command.withDescription("Publish the dead letters, after you have fixed the cause"))

const discard = Command.make(
  "discard",
  { name, ...previewFlags },
  Effect.fnUntraced(function* ({ name, ...flags }) {
    const done = yield* previewAndChange(
      flags,
      ({ as_of, dry_run }) => ask((api) => api.kafkaSources.discard({ params: { name }, query: { as_of, dry_run } }))
    )
    if (done) yield* print(done, () => [`dead letters deleted: ${done.removed}`])
  })
)
  .pipe(Command.withDescription("Delete the dead letters of a source"))

const test = Command.make("test", { name }, (payload) =>
  Effect.gen(function* () {
    const tried = yield* ask((api) => api.trials.kafkaSource({ payload }))
    yield* print(tried, ({ steps }) =>
      aligned(steps.map(({ ok, step, text }) => [step, ok ? "ok" : "failed", plain(text)])))
    if (!tried.ok) {
      return yield* exitWith(ExitCode.Refused, [])
    }
  })).pipe(Command.withDescription("Connect to Kafka and try a record, without publishing or committing"))

export const kafkaSourcesCommand = Command.make("kafka-sources").pipe(
  Command.withDescription("Show the Kafka sources and their dead letters"),
  Command.withExamples([{ command: "emqttd ctl kafka-sources list" }]),
  Command.withSubcommands([list, show, test, deadLetters, retry, discard]),
  inHelp("Set-up", 7.5)
)
