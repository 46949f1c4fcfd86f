// `emqttd ctl streams`.
// A response that lacks messages says so on stderr, and an incomplete export ends with exit code 69.
import { Console, Effect, Stream } from "effect"
import { Command, Flag } from "effect/cli"
import { readRoundedJson } from "../../base/platform/json/readJson.ts"
import { ExitCode, exitWith, failIfInterrupted } from "../../base/terminal/Exit.ts"
import {
  choiceFlag,
  namedArgument,
  numberFlag,
  optionalArgument,
  requiredFlag,
  switchFlag,
  textFlag
} from "../../base/terminal/flags.ts"
import { aligned, bytesText, plain, spanText, timeText } from "../../base/terminal/render.ts"
import { lossText } from "../../broker/stream/reading/LogSource.ts"
import { payloadText } from "../queues/ctl.ts"
import type { Missing } from "../combining.ts"
import { ask, askAndPrint, inHelp, print } from "../ctl/subcommand.ts"
import { previewAndChange, previewFlags } from "../preview/ctl.ts"
import type { Chart, KeptMessage, ListedStream, MessagesPage, StreamPart, StreamsList } from "./api.ts"
import { EmptyColumns } from "./EmptyColumns.ts"

const name = namedArgument("name", "The name of the stream")
const filter = optionalArgument("topic-filter", "Only topics that match (default: all of the stream)")
const range = {
  since: textFlag("since", "START", "Begin at an age such as 1h, an ISO time, or last10 (default: earliest)"),
  until: textFlag("until", "END", "End at an age or an ISO time (default: now)")
}

const contentHeadings = ["MESSAGES", "SIZE", "OLDEST", "NEWEST", "READERS"]

const contentCells = ({ bytes, messages, newest_at, oldest_at, readers }: Omit<StreamPart, "node">) => [
  String(messages),
  bytesText(bytes),
  ...[oldest_at, newest_at].map((time) => time === null ? "-" : timeText(time)),
  String(readers)
]

const filtersText = ({ filters }: ListedStream): string =>
  filters.length === 0 ? "none: the settings do not have it any more" : plain(filters.join(" "))

const listLines = ({ streams }: StreamsList, covering: string | undefined): ReadonlyArray<string> =>
  streams.length === 0
    ? [`no stream${covering === undefined ? "s" : ` keeps ${plain(covering)}`}. A table [streams.NAME] declares one.`]
    : aligned([
      ["NAME", ...contentHeadings, "FILTERS"],
      ...streams.map((stream) => [stream.name, ...contentCells(stream), filtersText(stream)])
    ])

const list = Command.make("list", {
  covering: textFlag("covering", "TOPIC", "Show only the streams that keep this topic or topic filter")
}, (query) => askAndPrint((api) => api.streams.list({ query }), (list) => listLines(list, query.covering))).pipe(
  Command.withDescription("List the streams with their sizes")
)

const streamLines = (stream: ListedStream): ReadonlyArray<string> => [
  ...aligned([
    ["name", stream.name],
    ["filters", filtersText(stream)],
    ["max_age", stream.max_age_seconds === null ? "never" : spanText(stream.max_age_seconds)],
    ["max_bytes", `${bytesText(stream.max_bytes)}${stream.per_tenant ? " for each tenant," : ""} on each node`]
  ]),
  "",
  ...aligned([["NODE", ...contentHeadings], ...stream.nodes.map((part) => [plain(part.node), ...contentCells(part)])])
]

const show = Command.make("show", { name }, ({ name }) =>
  Effect.gen(function* () {
    const { missing, streams } = yield* ask((api) => api.streams.list({ query: {} }))
    const stream = streams.find((one) => one.name === name)
    if (stream !== undefined) return yield* print({ ...stream, missing }, streamLines)
    return yield* exitWith(ExitCode.Refused, [`emqttd: there is no stream ${plain(name)}`], "NotFound")
  })).pipe(Command.withDescription("Show the limits of a stream, and the part that each node keeps"))

const missingLines = (missing: ReadonlyArray<Missing>): ReadonlyArray<string> =>
  missing.map(({ node, reason }) => `emqttd: the messages of ${plain(node)} are missing: ${plain(reason)}`)

const warnOfGaps = ({ lost, missing }: Pick<MessagesPage, "lost" | "missing">) =>
  Effect.forEach([
    ...lost.map((loss) => `emqttd: some messages of ${plain(loss.node)} in this range ${lossText(loss)}`),
    ...missingLines(missing)
  ], (line) => Console.error(line))

const messageLine = (message: KeptMessage): string =>
  `${new Date(message.time).toISOString()}  ${plain(message.topic)}  ${payloadText(message, Infinity)}`

const pageLines = ({ messages, next }: MessagesPage): ReadonlyArray<string> => [
  ...(messages.length === 0 ? ["no messages"] : messages.map(messageLine)),
  ...(next === null ? [] : [`next page: --cursor ${next}`])
]

const read = Command.make("read", {
  name,
  filter,
  ...range,
  limit: numberFlag("limit", "N", "Show at most this many messages (default 1,000, at most 10,000)"),
  cursor: textFlag("cursor", "CURSOR", "Show the next page. The last line of a page, or `next` in JSON, has the value")
}, ({ name, ...query }) =>
  Effect.gen(function* () {
    const page = yield* ask((api) => api.streams.messages({ params: { name }, query }))
    yield* warnOfGaps(page)
    yield* print(page, pageLines)
  })).pipe(
    Command.withDescription("Show the messages of a range, the oldest first"),
    Command.withExamples([{ command: "emqttd ctl streams read home 'home/+/temperature' --since 1h" }])
  )

/** Completes when the reader of the output has taken the bytes. */
const writeOut = (bytes: Uint8Array) =>
  Effect.callback<void, "output">((resume) => {
    process.stdout.write(bytes, (error) => resume(error ? Effect.fail("output") : Effect.void))
  })

const exportRange = Command.make("export", {
  name,
  filter,
  ...range,
  format: choiceFlag("format", ["jsonl", "csv"], "Write JSON lines or CSV (default: jsonl)"),
  bom: switchFlag("bom", "Begin with a byte order mark, so that a spreadsheet reads the accents of the CSV"),
  column: requiredFlag(
    "column",
    "TOPIC#FIELD",
    "Write CSV for a spreadsheet, with this field as a column. Repeat it for more"
  ).pipe(Flag.atLeast(0)),
  decimal: choiceFlag("decimal", ["point", "comma"], "Write the numbers of columns as 1.5 or 1,5 (default: point)"),
  separator: choiceFlag(
    "separator",
    ["comma", "semicolon"],
    "Separate columns by this (default: comma, or semicolon with a decimal comma)"
  ),
  time_zone: textFlag("time-zone", "ZONE", "Write the times of columns in a zone such as Europe/Berlin (default: UTC)")
}, ({ bom, column, name, ...query }) =>
  Effect.gen(function* () {
    const [bytes, { headers }] = yield* ask((api) =>
      api.streams.export({
        params: { name },
        query: { ...query, bom: bom ? "true" : undefined, column: column.length === 0 ? undefined : column },
        headers: { "emqttd-gaps": "append" },
        responseMode: "decoded-and-response"
      })
    )
    /** A zero byte and the reason follow the messages of a range with a gap. */
    const gap: Array<Uint8Array> = []
    const empty = new EmptyColumns(column, query)
    const write = (part: Uint8Array) => {
      const end = gap.length > 0 ? 0 : part.indexOf(0)
      if (end >= 0) gap.push(part.subarray(end))
      const rows = end < 0 ? part : part.subarray(0, end)
      empty.read(rows)
      return writeOut(rows)
    }
    // The callback of the write reports the error.
    process.stdout.on("error", () => {})
    yield* Effect.catch(Stream.runForEach(bytes, write), (error) =>
      error === "output"
        ? exitWith(ExitCode.InputOutput, ["emqttd: the export is incomplete, because its output cannot be written"])
        : exitWith(ExitCode.Unavailable, [
          "emqttd: the export has broken off. The log of the node says why."
        ]))
    for (const one of empty.names) {
      yield* Console.error(`emqttd: the column ${plain(one)} has no value in this range. Check its topic and field.`)
    }
    const named = readRoundedJson(headers["emqttd-missing"] ?? "[]")
    const missing: ReadonlyArray<Missing> = Array.isArray(named) ? named : []
    const lines = [...missingLines(missing)]
    if (gap.length > 0) {
      lines.push(`emqttd: the export is incomplete: ${plain(Buffer.concat(gap).toString().slice(1))}`)
    }
    if (lines.length > 0) {
      return yield* exitWith(ExitCode.Unavailable, lines)
    }
  }).pipe(failIfInterrupted)).pipe(
    Command.withDescription("Write the messages of a range to standard output, as JSON lines or CSV"),
    Command.withExamples([{ command: "emqttd ctl streams export home --since 7d --format csv > week.csv" }, {
      command: "emqttd ctl streams export home --column 'home/hall#temperature' --decimal comma > hall.csv"
    }])
  )

const chartLines = ({ points, skipped, states = [] }: Chart): ReadonlyArray<string> =>
  points.length === 0 && states.length > 0
    ? aligned([["FROM", "STATES"], ...states.map(({ seen, time }) => [timeText(time), plain(seen.join(", "))])])
    : [
      ...aligned([
        ["FROM", "MIN", "MEAN", "MAX", "VALUES"],
        ...points.map(({ count, max, mean, min, time }) => [timeText(time), ...[min, mean, max, count].map(String)])
      ]),
      ...(skipped === 0 ? [] : [`messages without a number in this field: ${skipped}`])
    ]

const chart = Command.make("chart", {
  name,
  topic: namedArgument("topic", "The topic name, without wildcards"),
  field: optionalArgument("field", "A path such as ENERGY.Power, or a Sparkplug metric (default: the whole payload)"),
  ...range,
  intervals: numberFlag("intervals", "N", "Divide the range into this many intervals (default: 24)")
}, ({ intervals = 24, name, ...query }) =>
  Effect.gen(function* () {
    const response = yield* ask((api) => api.streams.chart({ params: { name }, query: { ...query, intervals } }))
    yield* warnOfGaps(response)
    yield* print(response, chartLines)
  })).pipe(
    Command.withDescription("Show the minimum, mean and maximum of a field for each interval of a range"),
    Command.withExamples([{ command: "emqttd ctl streams chart home home/kitchen temperature --since 24h" }])
  )

const clear = Command.make(
  "clear",
  { name, ...previewFlags },
  Effect.fnUntraced(function* ({ name, ...flags }) {
    const done = yield* previewAndChange(
      flags,
      ({ as_of, dry_run }) => ask((api) => api.streams.clear({ params: { name }, query: { as_of, dry_run } }))
    )
    if (done) yield* print(done, () => [`deleted messages: ${done.deleted}`])
  })
).pipe(
  Command.withDescription("Delete all messages of a stream. It goes on with new ones"),
  Command.withShortDescription("Delete all messages of a stream")
)

export const streamsCommand = Command.make("streams").pipe(
  Command.withDescription("List the streams, and read, export, reduce or delete their messages"),
  Command.withSubcommands([list, show, read, exportRange, chart, clear]),
  inHelp("Messages", 3)
)
