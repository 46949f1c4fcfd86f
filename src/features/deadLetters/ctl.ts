// `emqttd ctl dead-letters`.
import { Console, Effect, Struct } from "effect"
import { Command } from "effect/cli"
import { counted } from "../../base/std/text.ts"
import { askLine } from "../../base/terminal/askLine.ts"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import {
  listFlags,
  namedArgument,
  numberFlag,
  onlyTenant,
  sortFlag,
  switchFlag,
  textFlag
} from "../../base/terminal/flags.ts"
import { aligned, bytesText, plain, timeText } from "../../base/terminal/render.ts"
import { ask, askForPage, inHelp, print } from "../../manage/ctl/subcommand.ts"
import { asksPerson, previewFlags, withPreview } from "../../manage/preview/ctl.ts"
import { payloadText } from "../../manage/queues/ctl.ts"
import type { Discarded, LetterPage, ReadQuery, ResendQuery, Resent } from "./api.ts"
import { exportedLines, exportQuery } from "./exportedLines.ts"
import { requireTimes } from "../../manage/ctl/requireTimes.ts"
import { findCommand } from "./search/ctl.ts"
import { addDiscarded, addResent, reasonText, stayLines } from "./texts.ts"

const list = Command.make("list", {
  receiver: textFlag("receiver", "NAME", "Only those of this client, shared group, bridge or message rule"),
  reason: textFlag("reason", "REASON", "Only those with this reason, such as too_large"),
  since: textFlag("since", "START", "Only those that were given up since an age such as 1h, or an ISO time"),
  until: textFlag("until", "END", "Only those that were given up before an age or an ISO time"),
  tenant: onlyTenant,
  ...listFlags,
  sort: sortFlag(["since", "receiver", "messages"])
}, (query) =>
  Effect.andThen(
    requireTimes(query),
    askForPage((api) => api.deadLetters.list({ query }), {
      field: "dead_letters",
      noun: "entries",
      tenantAfter: 2,
      headings: ["ID", "RECEIVER", "REASON", "MESSAGES", "SINCE"],
      cells: (one) => [one.id, plain(one.receiver), reasonText(one.reason), String(one.messages), timeText(one.since)]
    })
  )).pipe(Command.withDescription("List the dead letters by receiver and reason, the oldest first"))

const selectionFlags = {
  id: namedArgument("id", "The id from the list"),
  filter: textFlag("filter", "FILTER", "Only messages whose topics match"),
  messages: textFlag("messages", "ID,ID", "Only the messages with these ids, as `dead-letters show` prints them")
}

const read = (id: string, query: ReadQuery) => ask((api) => api.deadLetters.messages({ params: { id }, query }))

const pageLines = ({ entry, messages, next }: LetterPage): ReadonlyArray<string> => [
  ...aligned([
    [
      "ID",
      "RECEIVED",
      "TOPIC",
      "QOS",
      "STATE",
      "SIZE",
      "PAYLOAD",
      ...messages[0]?.error === undefined ? [] : ["ERROR"]
    ],
    ...messages.map((message) => [
      message.id,
      timeText(message.received_at),
      plain(message.topic),
      String(message.qos),
      message.is_expired ? "expired" : message.in_doubt ? "in doubt" : "-",
      bytesText(message.payload_bytes),
      payloadText(message),
      ...message.error === undefined ? [] : [plain(message.error)]
    ])
  ]),
  `${messages.length} of ${counted(entry.messages, "message")}`,
  ...next === null ? [] : [`next page: --after ${next}`]
]

const show = Command.make(
  "show",
  {
    ...selectionFlags,
    limit: numberFlag("limit", "N", "Show at most this many messages (default 100, at most 1,000)"),
    after: listFlags.after
  },
  Effect.fnUntraced(function* ({ id, ...query }) {
    let page = yield* read(id, query)
    while (page.messages.length === 0 && page.next !== null) page = yield* read(id, { ...query, after: page.next })
    yield* print(page, pageLines)
  })
).pipe(
  Command.withDescription("Show the messages of an entry in their order. --json has their properties and payloads."),
  Command.withShortDescription("Show the messages of an entry")
)

const exportLetters = Command.make(
  "export",
  selectionFlags,
  Effect.fnUntraced(function* ({ id, ...query }) {
    let after: string | null | undefined
    do {
      const page: LetterPage = yield* read(id, { ...query, ...exportQuery, after: after ?? undefined })
      if (page.messages.length > 0) yield* Console.log(exportedLines(page).join("\n"))
      after = page.next
    } while (after !== null)
  })
).pipe(
  Command.withDescription("Print the messages of an entry as JSON lines, with their whole payloads"),
  Command.withExamples([{ command: "emqttd ctl dead-letters export d-0k3x41k7qa > letters.jsonl" }])
)

const pauseMillis = 200
/** The command ends if the receiver's queue has taken nothing for this long. */
const patienceMillis = 10_000

const resendAll = Effect.fnUntraced(function* (id: string, query: ResendQuery) {
  let sum: Resent | undefined
  for (let waited = 0; sum?.next !== null && waited < patienceMillis;) {
    const after = sum?.next ?? undefined
    const part = yield* ask((api) => api.deadLetters.resend({ params: { id }, query: { ...query, after } }))
    sum = addResent(sum, part)
    waited = part.is_busy && part.resent === 0 ? waited + pauseMillis : 0
    if (part.is_busy) yield* Effect.sleep(pauseMillis)
  }
  return sum as Resent
})

const resentLines = (sum: Omit<Resent, "next">): ReadonlyArray<string> => [
  ...sum.dry_run ? ["dry run: nothing was sent"] : [],
  `${sum.dry_run ? "would resend" : "resent"}: ${counted(sum.resent, "message")}`,
  ...sum.notes,
  ...stayLines(sum),
  ...sum.stayed.in_doubt > 0 ? ["To send those in doubt too, add --in-doubt."] : [],
  ...sum.is_busy ? ["The other letters stay, because the receiver's queue is half full. Repeat the command later."] : []
]

const resend = Command.make(
  "resend",
  {
    ...selectionFlags,
    isDoubtAccepted: switchFlag(
      "in-doubt",
      "Also send the messages with QoS 2 that may have arrived already, and those that may follow a newer value"
    ),
    ...previewFlags
  },
  Effect.fnUntraced(function* ({ filter, id, isDoubtAccepted, messages, ...flags }) {
    const query: ResendQuery = { filter, messages, in_doubt: isDoubtAccepted ? "true" : undefined }
    const preview = resendAll(id, { ...query, dry_run: "true" })
    const shown = (yield* asksPerson(flags)) ? yield* preview : undefined
    if (shown !== undefined && shown.resent > 0) {
      const answer = yield* askLine([...resentLines(shown).slice(1), "Go on? [y/N] "].join("\n"))
      if (!/^y(es)?$/i.test(answer ?? "")) return yield* exitWith(ExitCode.Refused, ["emqttd: nothing was sent"])
    }
    const sum = yield* flags.isDryRun ? preview : resendAll(id, query)
    yield* print(Struct.omit(sum, ["next"]), resentLines)
    const isComplete = sum.resent > 0 && !sum.is_busy && stayLines(sum).length === 0
    if (!isComplete && !flags.isDryRun) return yield* exitWith(ExitCode.Refused, [])
  })
).pipe(
  Command.withDescription(
    "Send the messages of an entry to the receiver that has missed them. They arrive after its newer messages. Exit code 1 if some stay."
  ),
  Command.withShortDescription("Send dead letters to their receiver again"),
  Command.withExamples([
    { command: "emqttd ctl dead-letters resend d-0k3x41k7qa --dry-run", description: "Count what would be sent" },
    { command: "emqttd ctl dead-letters resend d-0k3x41k7qa --filter 'orders/#'" }
  ])
)

const discard = Command.make(
  "discard",
  { ...selectionFlags, ...previewFlags },
  Effect.fnUntraced(function* ({ filter, id, messages, ...flags }) {
    const sum = yield* withPreview(
      flags,
      Effect.fnUntraced(function* ({ as_of, dry_run }) {
        let sum: Discarded | undefined
        do {
          const query = { filter, messages, dry_run, as_of, after: sum?.next ?? undefined }
          sum = addDiscarded(sum, yield* ask((api) => api.deadLetters.discard({ params: { id }, query })))
        } while (sum.next !== null)
        return sum
      }),
      { isDryRunKnown: true }
    )
    yield* print(Struct.omit(sum, ["next"]), ({ dry_run, messages }) => [
      ...dry_run ? ["dry run: nothing was deleted"] : [],
      `${dry_run ? "matching" : "deleted"} messages: ${messages}`
    ])
  })
).pipe(Command.withDescription("Delete the messages of an entry"))

export const deadLettersCommand = Command.make("dead-letters").pipe(
  Command.withDescription("List, export, resend and discard the messages that the broker has given up"),
  Command.withSubcommands([list, findCommand, show, exportLetters, resend, discard]),
  inHelp("Messages", 2.7)
)
