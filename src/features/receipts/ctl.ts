// `emqttd ctl publish` with receipts, and `emqttd ctl receipts`. The outcome decides the exit code.
import { Effect, Predicate } from "effect"
import { Command } from "effect/cli"
import { sumOf } from "../../base/std/collections.ts"
import { parseDuration } from "../../base/std/Quantity.ts"
import { counted } from "../../base/std/text.ts"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import {
  choiceFlag,
  listFlags,
  namedArgument,
  numberFlag,
  switchFlag,
  tenantFlag,
  textFlag
} from "../../base/terminal/flags.ts"
import { aligned, plain, spanText } from "../../base/terminal/render.ts"
import type { ApiCall } from "../../manage/ctl/NodeClient.ts"
import { requireTimes } from "../../manage/ctl/requireTimes.ts"
import { ask, inHelp, print, printPage, wrongUsage } from "../../manage/ctl/subcommand.ts"
import { asRefused } from "../../manage/errors.ts"
import { describedPublish, publishFlags, publishOnly, readPayload } from "../../manage/messages/ctl.ts"
import type { NotDelivered, ReceiptUnavailable, ReceiptView, Status } from "./api.ts"
import { maxWaitSeconds } from "./maxWaitSeconds.ts"
import { outcomes, statuses } from "./outcomeNames.ts"
import { countsText, outcomeText, receiverText, statusTexts } from "./texts.ts"

const exitCodes: Readonly<Record<Status, number>> = {
  acknowledged: 0,
  waiting: 3,
  lost: 4,
  no_subscribers: 4,
  unconfirmed: 5,
  replaced: 5,
  cancelled: 5
}

const aboutExitCodes =
  "Exit code 0 if all receivers have acknowledged the message, 3 if some still wait, 4 if one has " +
  "lost it or nobody is subscribed, and 5 if an acknowledgement cannot come, as with QoS 0 or a cancelled message."

const waitFlags = {
  wait: textFlag("wait", "DURATION", "Wait up to this time for the receivers, as in 30s"),
  receiver: textFlag("receiver", "NAME", "Only this client, group, bridge or message rule decides the exit code")
}

/** Returns the time at which the wait ends. */
const deadlineOf = (wait = "0s") => {
  const millis = parseDuration(wait)
  return millis === undefined
    ? wrongUsage(`--wait ${wait}: expected a duration, as in 30s or 10m`)
    : Effect.succeed(performance.now() + millis)
}

const queryOf = (deadline: number, receiver: string | undefined) => {
  const wait = Math.min(maxWaitSeconds, Math.max(0, Math.round(deadline - performance.now()) / 1_000))
  return { wait, ...receiver !== undefined && { receiver } }
}

const viewOfError = ({ counts, id, is_final, published_at, reasons, receivers, status, topic }: NotDelivered) =>
  Effect.succeed<ReceiptView>({ id, topic, published_at, status, is_final, counts, reasons, receivers })

/** Ends the command if the node that has the receipt is absent. */
const askHome = <A, E>(call: ApiCall<A, E | ReceiptUnavailable>) =>
  Effect.flatMap(
    ask((api) =>
      call(api).pipe(
        Effect.map((response) => ({ response })),
        Effect.catchIf(isUnavailable, ({ message }) => Effect.succeed(message))
      )
    ),
    (found) =>
      typeof found === "string" ? exitWith(ExitCode.Unavailable, [`emqttd: ${found}`]) : Effect.succeed(found.response)
  )

const isUnavailable = (error: unknown): error is ReceiptUnavailable => Predicate.isTagged(error, "ReceiptUnavailable")

const show = (id: string, deadline: number, receiver: string | undefined) =>
  askHome((api) =>
    Effect.catchTag(
      api.receipts.show({ params: { id }, query: queryOf(deadline, receiver) }),
      "NotDelivered",
      viewOfError
    )
  )

const shown = {
  span: (millis: number) => millis < 2_000 ? `${millis} ms` : spanText(millis / 1_000),
  time: (time: string) => time.replace(/\.\d+Z$/, "Z")
}

const linesOf = (view: ReceiptView, receiver: string | undefined): ReadonlyArray<string> => {
  const { counts, id, is_final, receivers = [], status } = view
  const isListed = receivers.length === sumOf(Object.values(counts), (count) => count)
  return [
    ...aligned(receivers.map((one) => [plain(receiverText(one)), outcomeText(one, shown)])),
    ...isListed ? [] : [countsText(view)],
    ...status !== "no_subscribers" ? [] : [receiver ? `${plain(receiver)} is not subscribed` : statusTexts[status]],
    is_final ? `receipt ${id}` : `receipt ${id}; ask again with: emqttd ctl receipts show ${id}`
  ]
}

/** One request waits for a minute at most. */
const conclude = Effect.fnUntraced(function* (first: ReceiptView, deadline: number, receiver: string | undefined) {
  let view = first
  while (!view.is_final && deadline - performance.now() > 100) view = yield* show(view.id, deadline, receiver)
  yield* print(view, () => linesOf(view, receiver))
  if (exitCodes[view.status] > 0) return yield* exitWith(exitCodes[view.status], [])
})

export const publishCommand = Command.make(
  "publish",
  {
    ...publishFlags,
    receipt: switchFlag(
      "receipt",
      "Print what has become of the message, whose default QoS is then 1. --wait implies this"
    ),
    ...waitFlags
  },
  Effect.fnUntraced(function* ({ receipt, receiver, wait, ...flags }) {
    if (!receipt && wait === undefined && receiver === undefined) return yield* publishOnly(flags)
    yield* deadlineOf(wait)
    const payload = yield* readPayload(flags)
    const deadline = yield* deadlineOf(wait)
    const first = yield* askHome((api) =>
      api.receipts.publish({ payload, query: queryOf(deadline, receiver) }).pipe(
        Effect.catchTag("NotDelivered", viewOfError),
        Effect.catchTag(
          ["MessageInvalid", "MessageDenied", "NotStored", "TooFast"],
          (error) => Effect.fail(asRefused(error))
        )
      )
    )
    if ("id" in first) yield* conclude(first, deadline, receiver)
  })
).pipe(
  describedPublish(`With a receipt: ${aboutExitCodes}`, ["emqttd ctl publish gate-3/command open --wait 30s"])
)

const idArgument = namedArgument("id", "The id of the receipt")

const showCommand = Command.make(
  "show",
  {
    id: idArgument,
    ...waitFlags
  },
  Effect.fnUntraced(function* ({ id, receiver, wait }) {
    const deadline = yield* deadlineOf(wait)
    yield* conclude(yield* show(id, deadline, receiver), deadline, receiver)
  })
).pipe(
  Command.withDescription(`Show what has become of a message. ${aboutExitCodes}`),
  Command.withShortDescription("Show what has become of a message")
)

const listCommand = Command.make(
  "list",
  {
    topic: textFlag("topic", "FILTER", "Only messages whose topic matches this filter"),
    receiver: textFlag("receiver", "NAME", "Only messages for this receiver, which then decides the status"),
    tenant: tenantFlag("The tenant of the receiver. Without a receiver, only messages of this tenant"),
    status: choiceFlag("status", statuses, "Only receipts with this status"),
    since: textFlag("since", "TIME", "Only messages since an age such as 1h, or an ISO time"),
    until: textFlag("until", "TIME", "Only messages before an age or an ISO time"),
    limit: numberFlag("limit", "N", "Show at most this many receipts (default 100, at most 1,000)"),
    after: listFlags.after
  },
  (query) =>
    Effect.flatMap(
      Effect.andThen(requireTimes(query), askHome((api) => api.receipts.list({ query }))),
      (page) =>
        print(page, ({ missing = [], next, receipts }) => [
          ...aligned([
            ["RECEIPT", "PUBLISHED", "TOPIC", "STATUS", "RECEIVERS"],
            ...receipts.map((
              one
            ) => [one.id, shown.time(one.published_at), plain(one.topic), one.status, countsText(one)])
          ]),
          ...missing.map(({ node, reason }) => `the receipts of ${plain(node)} are missing: ${plain(reason)}`),
          ...next === null ? [] : [`next page: --after ${next}`]
        ])
    )
).pipe(
  Command.withDescription("List receipts, the latest first"),
  Command.withExamples([{ command: "emqttd ctl receipts list --receiver gate-3 --status lost --since 24h" }])
)

const receiversCommand = Command.make(
  "receivers",
  {
    id: idArgument,
    outcome: choiceFlag("outcome", outcomes, "Only receivers with this outcome"),
    ...listFlags
  },
  ({ id, ...query }) =>
    Effect.flatMap(
      askHome((api) => api.receipts.receivers({ params: { id }, query })),
      (page) =>
        printPage({ ...page, rows: page.receivers }, {
          field: "receivers",
          headings: ["RECEIVER", "OUTCOME"],
          cells: (one) => [plain(receiverText(one)), outcomeText(one, shown)]
        })
    )
).pipe(Command.withDescription("List all receivers of a message with their outcomes"))

const changeCommand = (verb: "cancel" | "resend", texts: { done: string; left: string; exitCode: number }) =>
  Command.make(
    verb,
    { id: idArgument, receiver: textFlag("receiver", "NAME", "Only for this client, group or bridge") },
    Effect.fnUntraced(function* ({ id, receiver }) {
      const request = askHome((api) => api.receipts[verb]({ params: { id }, query: { receiver } }))
      let last = yield* request
      let { changed } = last
      // One request works for a limited time. A further resend would also take those that have just lost the message again.
      while (verb === "cancel" && last.changed > 0 && last.left > 0) changed += (last = yield* request).changed
      yield* print({ ...last, changed }, ({ left, receipt }) => [
        `${texts.done} ${counted(changed, "receiver")}`,
        ...left === 0 ? [] : [`${texts.left}: ${left}`],
        `receipt ${id}: ${countsText(receipt) || statusTexts[receipt.status]}`
      ])
      if (last.left > 0) return yield* exitWith(texts.exitCode, [])
    })
  )

const cancelCommand = changeCommand("cancel", {
  done: "cancelled for",
  left: "in flight or out of reach",
  exitCode: exitCodes.waiting
}).pipe(
  Command.withDescription(
    "Delete a message from the queues in which it waits. Exit code 3 if a receiver may still get it."
  ),
  Command.withShortDescription("Cancel a message for the receivers that still wait")
)

const resendCommand = changeCommand("resend", {
  done: "sent again to",
  left: "not subscribed or out of reach",
  exitCode: exitCodes.lost
}).pipe(
  Command.withDescription("Send a message again to the receivers that have lost it. Exit code 4 if one is left out."),
  Command.withShortDescription("Send a message again to the receivers that have lost it")
)

export const receiptsCommand = Command.make("receipts").pipe(
  Command.withDescription("Follow published messages to their receivers"),
  Command.withSubcommands([listCommand, showCommand, receiversCommand, cancelCommand, resendCommand]),
  inHelp("Messages", 6)
)
