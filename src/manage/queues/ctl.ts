// `emqttd ctl queues`.
import { Effect, Struct } from "effect"
import { Command } from "effect/cli"
import { counted } from "../../base/std/text.ts"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import {
  listFlags,
  namedArgument,
  numberFlag,
  optionalArgument,
  switchFlag,
  tenantOfClient,
  textFlag
} from "../../base/terminal/flags.ts"
import { aligned, bytesText, plain, timeText } from "../../base/terminal/render.ts"
import { ask, askAndPrint, inHelp, print, wrongUsage } from "../ctl/subcommand.ts"
import { previewAndChange, previewFlags, withPreview } from "../preview/ctl.ts"
import type { KeptQueueList, QueueDeletion, QueueDeletionQuery, QueuedMessage, QueuePage, QueueQuery } from "./api.ts"
import { withPart } from "./deleteInParts.ts"

const queueFlags = {
  clientId: optionalArgument("client-id", "The client id of a session"),
  tenant: tenantOfClient,
  group: textFlag("group", "FILTER", "A shared group in place of a session, such as '$share/workers/jobs'"),
  filter: textFlag("filter", "FILTER", "Only messages whose topics match")
}

const requireOneQueue = (clientId: string | undefined, group: string | undefined) =>
  (clientId === undefined) === (group === undefined) || clientId === "" || group === ""
    ? wrongUsage("name either one client id, or a shared group with --group.")
    : Effect.void

const shownCharacters = 60

export const payloadText = (
  { decoded, payload, payload_encoding }: Pick<QueuedMessage, "decoded" | "payload" | "payload_encoding">,
  most = shownCharacters
): string => {
  const [prefix, text] = decoded?.json === undefined
    ? [payload_encoding === "base64" ? "base64:" : "", payload]
    : [`${decoded.format}:`, decoded.json]
  return prefix + plain(text.slice(0, most)) + (text.length > most ? "…" : "")
}

const pageLines = ({ messages, next, total }: QueuePage): ReadonlyArray<string> => [
  ...aligned([
    ["ID", "RECEIVED", "TOPIC", "QOS", "STATE", "SIZE", "PAYLOAD"],
    ...messages.map((message) => [
      message.id,
      timeText(message.received_at),
      plain(message.topic),
      String(message.qos),
      message.in_flight ? "in flight" : "queued",
      bytesText(message.payload_bytes),
      payloadText(message)
    ])
  ]),
  `${messages.length} of ${counted(total, "message")}`,
  ...(next === null ? [] : [`next page: --after ${next}`])
]

const show = Command.make("show", {
  ...queueFlags,
  limit: numberFlag("limit", "N", "Show at most this many messages (default 100, at most 1,000)"),
  after: listFlags.after
}, ({ clientId, group, ...asked }) =>
  Effect.gen(function* () {
    yield* requireOneQueue(clientId, group)
    const read = (query: QueueQuery) =>
      ask((api) =>
        group === undefined
          ? api.queues.ofSession({ params: { clientId: clientId ?? "" }, query })
          : api.queues.ofGroup({ params: { group }, query })
      )
    let page = yield* read(asked)
    while (page.messages.length === 0 && page.next !== null) page = yield* read({ ...asked, after: page.next })
    yield* print(page, pageLines)
  })).pipe(
    Command.withDescription(
      "Show the messages that wait for a session or a shared group, the oldest first. --json has their payloads up to 1 MiB."
    ),
    Command.withShortDescription("Show the messages of a queue"),
    Command.withExamples([
      { command: "emqttd ctl queues show valve-7" },
      { command: "emqttd ctl queues show --group '$share/workers/jobs/#' --filter jobs/print" }
    ])
  )

const deletedLines = ({ dry_run, in_flight, messages }: Omit<QueueDeletion, "next">): ReadonlyArray<string> => [
  ...(dry_run ? ["dry run: nothing was deleted"] : []),
  `${dry_run ? "matching" : "deleted"} messages: ${messages}`,
  ...(in_flight === 0 ? [] : [`in flight: ${in_flight}. They stay, because the client is connected.`])
]

const remove = Command.make("delete", {
  ...queueFlags,
  id: textFlag("id", "ID", "Only the message with this id, as `emqttd ctl queues show` prints it"),
  isAll: switchFlag("all", "All messages"),
  ...previewFlags
}, ({ clientId, filter, group, id, isAll, tenant, ...flags }) =>
  Effect.gen(function* () {
    yield* requireOneQueue(clientId, group)
    if ([isAll, filter !== undefined, id !== undefined].filter(Boolean).length !== 1) {
      return yield* wrongUsage("choose the messages with one of --id, --filter and --all.")
    }
    const sum = yield* withPreview(
      flags,
      Effect.fnUntraced(function* ({ as_of, dry_run }) {
        let sum: QueueDeletion | undefined
        do {
          const query: QueueDeletionQuery = {
            tenant,
            id,
            filter,
            after: sum?.next ?? undefined,
            all: isAll ? "true" : undefined,
            dry_run: dry_run ?? "false",
            as_of: as_of ?? sum?.preview?.as_of
          }
          sum = withPart(
            sum,
            yield* ask((api) =>
              group === undefined
                ? api.queues.deleteOfSession({ params: { clientId: clientId ?? "" }, query })
                : api.queues.deleteOfGroup({ params: { group }, query })
            )
          )
        } while (sum.next !== null)
        return sum
      })
    )
    if (id !== undefined && sum.messages === 0) {
      const reason = sum.in_flight > 0
        ? "the message is in flight. It can be deleted while its client is away."
        : "the queue has no message with this id. Show the queue again."
      return yield* exitWith(ExitCode.Refused, [`emqttd: ${reason}`])
    }
    yield* print(Struct.omit(sum, ["next"]), deletedLines)
  })).pipe(
    Command.withDescription(
      "Delete one message from the queue of a session or a shared group, those of a topic filter, or all. Subscriptions stay."
    ),
    Command.withShortDescription("Delete messages from a queue"),
    Command.withExamples([
      { command: "emqttd ctl queues delete valve-7 --filter 'commands/#' --dry-run", description: "Count them" },
      { command: "emqttd ctl queues delete valve-7 --filter 'commands/#'" },
      { command: "emqttd ctl queues delete --group '$share/workers/jobs/#' --all" }
    ])
  )

const keptLines = ({ queues }: KeptQueueList): ReadonlyArray<string> =>
  queues.length === 0 ? ["no kept queues"] : [
    ...aligned([
      ["QUEUE", "MESSAGES", "SIZE", "FORMER TARGET"],
      ...queues.map((one) => [plain(one.name), String(one.messages), bytesText(one.bytes), plain(one.target) || "-"])
    ]),
    ...queues.some(({ can_resume }) => can_resume) ? ["send to the new target: emqttd ctl queues resume QUEUE"] : [],
    "delete: emqttd ctl queues discard QUEUE"
  ]

const kept = Command.make("kept", {}, () => askAndPrint((api) => api.queues.kept(), keptLines)).pipe(
  Command.withDescription("List the queues that removed bridges and message rules have left")
)

const ofKept = { name: namedArgument("queue", "The name of a kept queue, as `emqttd ctl queues kept` prints it") }

const resume = Command.make(
  "resume",
  ofKept,
  (params) =>
    askAndPrint(
      (api) => Effect.as(api.queues.resume({ params }), { resumed: params.name }),
      ({ resumed }) => [`resumed: ${plain(resumed)}`]
    )
).pipe(Command.withDescription("Send a kept queue to the target that its name has now"))

const discard = Command.make(
  "discard",
  { ...ofKept, ...previewFlags },
  ({ name, ...flags }) =>
    Effect.gen(function* () {
      const discarded = yield* previewAndChange(
        flags,
        (query) => ask((api) => api.queues.discard({ params: { name }, query }))
      )
      if (discarded === undefined) return
      if (discarded.messages > 0) return yield* print(discarded, ({ messages }) => [`deleted messages: ${messages}`])
      const line = `emqttd: there is no kept queue ${plain(name)}. See: emqttd ctl queues kept`
      return yield* exitWith(ExitCode.Refused, [line], "NotFound")
    })
).pipe(Command.withDescription("Delete a kept queue with its messages"))

export const queuesCommand = Command.make("queues").pipe(
  Command.withDescription("Show and delete the messages that wait for a session or a shared group"),
  Command.withSubcommands([show, remove, kept, resume, discard]),
  inHelp("Messages", 2.5)
)
