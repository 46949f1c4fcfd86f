// Publishes messages with receipts, reads receipts, and changes them. The outcome decides the status of a response.
import { Effect } from "effect"
import { HttpServerRequest, HttpServerResponse } from "effect/http"
import { awaited } from "../../access/rules/AskedRules.ts"
import { Permissions } from "../../access/rules/Permissions.ts"
import { errorMessage } from "../../base/std/errors.ts"
import { requireVersion } from "../../manage/cluster/requireVersion.ts"
import { Invalid, NotFound, refuse } from "../../manage/errors.ts"
import { readMessageList, refused, refusedAll, resultOf, statusOf } from "../../manage/messages/handlers.ts"
import { settingsFor } from "../../manage/messages/publishMessages.ts"
import { comparePositions, withinLimit, writeCursor } from "../../manage/pages.ts"
import { CurrentPrincipal, Forbidden, type Principal } from "../../manage/Principal.ts"
import { scopeOf } from "../../manage/Scope.ts"
import type { Handlers } from "../../manage/server/Handlers.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import { checkCursor } from "../../manage/server/pageResponse.ts"
import { spanOf } from "../../manage/spanOf.ts"
import { validateTopicFilter } from "../../mqtt/Topic.ts"
import { httpStatusOf, type ReceiptsApi, ReceiptUnavailable, type ReceiptView } from "./api.ts"
import {
  findReceipt,
  type Published,
  type PublishingNeeds,
  publishWithReceipts,
  type Query,
  questionOf
} from "./publishWithReceipts.ts"
import { askAll, askHome, type QuestionKind } from "./QuestionKind.ts"
import { questions } from "./questions.ts"
import { awaitChanges, awaitOutcome, circumstancesOf, type Question, seesNames } from "./readReceipt.ts"
import { receiptsOn } from "./ReceiptsService.ts"
import { statusTexts } from "./texts.ts"
import { summaryOf } from "./view.ts"

type Needs = PublishingNeeds & Parts<"currentSettings" | "rules">

const [defaultListed, mostListed] = [100, 1_000]
const withoutReceipt = "the message is published, but has no receipt, as when a plugin delays it"

export const handlers: Handlers<typeof ReceiptsApi, Needs> = (node) => {
  const here = receiptsOn(node)

  const atHome = Effect.fnUntraced(function* <Asked extends Question, Answer>(
    kind: QuestionKind<Asked, Answer>,
    asked: Asked
  ) {
    return yield* answerOf(asked, yield* attempt((signal) => askHome(here, kind, asked, signal)))
  })

  const change = Effect.fnUntraced(function* (kind: typeof questions.cancel, asked: Question) {
    yield* requireVersion(node, "a change of a receipt")
    const result = yield* atHome(kind, asked)
    if (typeof result === "string") return yield* refuse(result)
    return HttpServerResponse.jsonUnsafe(result, { status: result.left === 0 ? 200 : 202 })
  })

  return {
    publish: {
      raw: Effect.fnUntraced(function* ({ query }) {
        const principal = yield* askerOf(query)
        const request = (yield* HttpServerRequest.HttpServerRequest).source as Request
        const qos = settingsFor(node, principal).connection.maximumQoS === 0 ? 0 : 1
        const read = yield* Effect.promise(() => readMessageList(node, request, qos))
        if (read instanceof Response) return HttpServerResponse.raw(read)
        if (read.isList && query.receiver !== undefined) {
          return yield* new Invalid({ message: "receiver: a list of messages cannot have one" })
        }
        const outcome = yield* Effect.promise(() => publishWithReceipts(node, read.messages, principal))
        if ("error" in outcome) return HttpServerResponse.raw(refusedAll(outcome, read.isList))
        if (read.isList) return yield* Effect.promise((signal) => batchResponse(node, outcome, query, signal))
        const [result] = outcome.results
        if (result !== undefined && result.reasonCode >= 0x80) {
          return HttpServerResponse.raw(refused(statusOf(result.reasonCode), result))
        }
        const found = yield* attempt((signal) =>
          findReceipt(node, questionOf(outcome.ids[0] ?? "", principal, query), signal)
        )
        return "id" in found ? responseOf(found) : yield* new Invalid({ message: withoutReceipt })
      })
    },
    list: Effect.fnUntraced(function* ({ query }) {
      const { after, receiver, status, topic } = query
      const { principal } = questionOf("", yield* askerOf(query), query)
      if (topic !== undefined && !validateTopicFilter(topic)) {
        return yield* new Invalid({ message: `topic: expected a topic filter, not ${JSON.stringify(topic)}` })
      }
      yield* checkCursor(query)
      const span = yield* spanOf(node, query)
      const [since, until] = [span.since, span.until].map((time) =>
        Number.isFinite(time) ? node.scheduler.clock.toSystemTime(time) : undefined
      )
      const tenant = principal.tenant ?? (yield* scopeOf(node, query)).tenant
      const limit = Math.max(1, Math.min(mostListed, withinLimit(query.limit, defaultListed)))
      const asked = { principal, tenant, receiver, topic, status, since, until, after, limit: limit + 1 }
      const { answers, missing } = yield* attempt(() => askAll(here, questions.list, asked))
      // A receipt is on two nodes while it moves.
      const all = [...new Map(answers.flat().map((one) => [one[1].id, one])).values()]
        .sort(([one], [other]) => comparePositions(other, one))
      const last = all.length > limit ? all[limit - 1] : undefined
      return HttpServerResponse.jsonUnsafe({
        next: last === undefined ? null : writeCursor(last[0]),
        ...missing.length > 0 &&
          { missing: seesNodes(principal) ? missing : [{ node: "", reason: "a node is absent" }] },
        receipts: all.slice(0, limit).map(([, view]) => view)
      })
    }),
    show: Effect.fnUntraced(function* ({ params: { id }, query }) {
      const asked = questionOf(id, yield* askerOf(query), query)
      const found = yield* attempt((signal) => findReceipt(node, asked, signal))
      return responseOf(yield* answerOf(asked, "id" in found ? { answer: found } : found))
    }),
    receivers: Effect.fnUntraced(function* ({ params: { id }, query: { outcome, ...page } }) {
      yield* checkCursor(page)
      const asked = { ...questionOf(id, yield* CurrentPrincipal, {}), page, outcome }
      return HttpServerResponse.jsonUnsafe(yield* atHome(questions.receivers, asked))
    }),
    cancel: Effect.fnUntraced(function* ({ params: { id }, query }) {
      return yield* change(questions.cancel, questionOf(id, yield* askerOf(query), query))
    }),
    resend: Effect.fnUntraced(function* ({ params: { id }, query }) {
      const principal = yield* askerOf(query)
      const asked = questionOf(id, principal, query)
      const { topic } = yield* atHome(questions.read, asked)
      if (!(yield* Effect.promise(() => mayPublish(node, principal, topic)))) {
        return yield* new Forbidden({
          message: `the access rules do not allow ${principal.name} to publish to this topic`
        })
      }
      return yield* change(questions.resend, asked)
    })
  }
}

/** A device must not learn which other clients there are. */
const askerOf = Effect.fnUntraced(function* ({ receiver }: Query) {
  const principal = yield* CurrentPrincipal
  if (receiver === "") return yield* new Invalid({ message: "receiver is empty" })
  if (receiver === undefined || principal.role !== "user") return principal
  return yield* new Invalid({ message: "receiver needs an API key: emqttd ctl keys add NAME --role publisher" })
})

const seesNodes = ({ role, tenant }: Question["principal"]): boolean => tenant === undefined && seesNames(role)

/** Only the store makes these promises fail. */
const attempt = <A>(work: (signal: AbortSignal) => Promise<A>) =>
  Effect.tryPromise({
    try: work,
    catch: (error) => new ReceiptUnavailable({ message: `the store fails: ${errorMessage(error)}` })
  })

const answerOf = <Answer>(
  { id, principal }: Question,
  found: { readonly answer: Answer } | { readonly missing: ReadonlyArray<string> }
): Effect.Effect<Answer, NotFound | ReceiptUnavailable> => {
  if ("answer" in found) return Effect.succeed(found.answer)
  if (found.missing.length === 0) return new NotFound({ message: `there is no receipt ${id}` })
  const who = seesNodes(principal) ? found.missing.join(", ") : "a node"
  return new ReceiptUnavailable({ message: `the outcome is unknown: ${who} may have ${id}, but is absent` })
}

const mayPublish = async ({ currentSettings, rules }: Needs, { subject }: Principal, topic: string) => {
  const permissions = new Permissions(rules, subject, currentSettings.authorization.cacheSize)
  for (;;) {
    const decision = permissions.publish(topic, 1, false)
    if (decision !== awaited) return decision.allowed
    await new Promise<void>((resolve) => permissions.fetch(resolve))
  }
}

const responseOf = (view: ReceiptView) => {
  const status = httpStatusOf[view.status]
  const body = status < 400 ? view : { _tag: "NotDelivered", message: statusTexts[view.status], ...view }
  return HttpServerResponse.jsonUnsafe(body, { status })
}

/** From the best to the worst. A refusal is worse than all of them. */
const byBadness = [200, 203, 202, 424]

/** This node is the home of all these receipts. */
const batchResponse = async (
  node: Needs,
  { ids, results }: Published,
  { wait = 0 }: Query,
  signal: AbortSignal
) => {
  const here = receiptsOn(node)
  const [all, deadline] = [ids.map((id) => here.receipts.all.get(id)), node.scheduler.refresh() + wait * 1_000]
  for (const receipt of all.filter((one) => one !== undefined)) {
    await awaitOutcome(here, receipt, { millis: deadline - node.scheduler.refresh(), signal })
    await awaitChanges(here.node, receipt)
  }
  const receipts = results.map((result, at) => {
    const receipt = all[at]
    if (receipt === undefined || result.reasonCode >= 0x80) {
      return { ...resultOf(result), message: result.message || withoutReceipt }
    }
    return summaryOf(receipt, { ...circumstancesOf(here.receipts, here.node, receipt), isOver: false })
  })
  const refusal = results.find(({ reasonCode }) => reasonCode >= 0x80)
  const found = new Set(receipts.map((one) => "id" in one ? httpStatusOf[one.status] : 203))
  const status = refusal === undefined
    ? byBadness.findLast((one) => found.has(one)) ?? 200
    : statusOf(refusal.reasonCode)
  return HttpServerResponse.jsonUnsafe({ receipts }, { status })
}
