// `emqttd ctl dead-letters find`.
import { Effect } from "effect"
import { Command } from "effect/cli"
import { counted } from "../../../base/std/text.ts"
import { listFlags, namedArgument, numberFlag, onlyTenant, textFlag } from "../../../base/terminal/flags.ts"
import { aligned, bytesText, plain, timeText } from "../../../base/terminal/render.ts"
import { ask, nodeClient, print, wrongUsage } from "../../../manage/ctl/subcommand.ts"
import { validateTopicFilter } from "../../../mqtt/Topic.ts"
import { requireTimes } from "../../../manage/ctl/requireTimes.ts"
import { reasonText } from "../texts.ts"
import type { FoundMessage, SearchPage } from "./api.ts"
import { addPage, emptyPage } from "./sumOfPages.ts"

const maxLimit = 1_000

const placeText = (found: FoundMessage, showsNode: boolean): string => {
  if (found.place === "stream") return `stream ${found.stream}`
  const { kind, node, receiver, tenant } = found
  const whose = `${kind.replace("_", " ")} ${receiver}${tenant === undefined ? "" : ` (tenant ${tenant})`}`
  const where = showsNode && node !== undefined ? ` on ${node}` : ""
  return found.place === "queue"
    ? `queue of ${whose}${where}: ${found.state.replace("_", " ")}`
    : `dead letter ${found.id} in ${found.entry} for ${whose}${where}: ${reasonText(found.reason)}`
}

const linesOf = ({ messages, next, not_searched, searched }: SearchPage, showsNodes: boolean) => [
  ...messages.length === 0 ? ["no message found"] : aligned([
    ["RECEIVED", "TOPIC", "PUBLISHER", "SIZE", "WHERE"],
    ...messages.toSorted((one, other) => one.received_at - other.received_at).map((one) => [
      timeText(one.received_at),
      plain(one.topic),
      plain(one.publisher || "-"),
      bytesText(one.payload_bytes),
      plain(placeText(one, showsNodes))
    ])
  ]),
  "",
  `searched to the end: ${searched.join(", ") || "nothing"}`,
  "not searched:",
  ...not_searched.map((note) => `  ${plain(note)}`),
  ...next === null ? [] : [
    `  The rest, because the search has stopped at its limit of ${counted(messages.length, "row")}.`,
    `next page: --after ${next}`
  ]
]

export const findCommand = Command.make(
  "find",
  {
    filter: namedArgument("topic-filter", "The topics of the messages, such as 'orders/#'"),
    publisher: textFlag("client", "ID", "Only messages that this client has published"),
    since: textFlag("since", "START", "Only messages that were published since an age such as 1h, or an ISO time"),
    until: textFlag("until", "END", "Only messages that were published before an age or an ISO time"),
    tenant: onlyTenant,
    limit: numberFlag("limit", "N", "Show at most this many rows (default 100, at most 1,000)"),
    after: listFlags.after
  },
  Effect.fnUntraced(function* ({ limit = 100, ...query }) {
    if (!validateTopicFilter(query.filter)) {
      return yield* wrongUsage(`${JSON.stringify(query.filter)} is not a topic filter`)
    }
    if (limit < 1 || limit > maxLimit) return yield* wrongUsage("--limit: expected a number from 1 to 1,000")
    yield* requireTimes(query)
    let sum = emptyPage
    do {
      const rest = { ...query, limit: limit - sum.messages.length, after: sum.next ?? query.after }
      sum = addPage(sum, yield* ask((api) => api.messageSearch.find({ query: rest })))
    } while (sum.next !== null && sum.messages.length < limit)
    const { hasWorkers } = yield* nodeClient
    yield* print(sum, (all) => linesOf(all, !hasWorkers))
  })
).pipe(
  Command.withDescription(
    "Find messages in queues, among the dead letters and in streams, on all nodes. It also says what it has not searched."
  ),
  Command.withShortDescription("Find where a message is: in a queue, a dead letter or a stream"),
  Command.withExamples([{ command: "emqttd ctl dead-letters find 'orders/#' --client shop-3 --since 2d --until 1d" }])
)
