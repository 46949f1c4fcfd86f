// Publishes a message with a receipt, and reads receipts. The outcome decides the status of the response.
import { Effect } from "effect"
import { HttpServerRequest, HttpServerResponse } from "effect/http"
import { Invalid, NotFound } from "../../manage/errors.ts"
import { refused, statusOf } from "../../manage/messages/handlers.ts"
import { type MessageError, type PublishingParts, publishMessages } from "../../manage/messages/publishMessages.ts"
import { FieldInvalid, readMessage, type RequestedMessage } from "../../manage/messages/readMessages.ts"
import { CurrentPrincipal, type Principal } from "../../manage/Principal.ts"
import type { Handlers } from "../../manage/server/Handlers.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import { BodyError, deepestMessages, readJsonBody } from "../../manage/server/readJsonBody.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import { receiptIdProperty } from "../../mqtt/receiptId.ts"
import { httpStatusOf, type ReceiptsApi, ReceiptUnavailable, type ReceiptView } from "./api.ts"
import { type Question, readReceipt, seesNames } from "./readReceipt.ts"
import { receiptsOn } from "./ReceiptsService.ts"
import { statusTexts } from "./texts.ts"

export type Needs = PublishingParts & Parts<"currentSettings" | "extensions" | "sessions" | "wheel">

interface Query {
  readonly wait?: number | undefined
  readonly receiver?: string | undefined
}

export const handlers: Handlers<typeof ReceiptsApi, Needs> = (node) => {
  const askerOf = Effect.fnUntraced(function* ({ receiver }: Query) {
    const principal = yield* CurrentPrincipal
    if (receiver === undefined || seesNames(principal.role)) return principal
    return yield* new Invalid({ message: "receiver needs a role that may list clients: administrator or viewer" })
  })
  const read = (id: string, principal: Principal, query: Query) =>
    Effect.promise((signal) => findReceipt(node, questionOf(id, principal, query), signal))
  return {
    publish: {
      raw: Effect.fnUntraced(function* ({ query }) {
        const principal = yield* askerOf(query)
        const request = (yield* HttpServerRequest.HttpServerRequest).source as Request
        const message = yield* Effect.promise(() => messageOf(request))
        const id = "topic" in message
          ? yield* Effect.promise(() => publishWithReceipt(node, message, principal))
          : message
        if (typeof id !== "string") {
          return HttpServerResponse.raw(refused(statusOf(id.reasonCode, id.retryAfterSeconds), id))
        }
        const found = yield* read(id, principal, query)
        if ("id" in found) return responseOf(found)
        return yield* new Invalid({ message: "the message is published, but as a delayed one, which has no receipt" })
      })
    },
    show: Effect.fnUntraced(function* ({ params: { id }, query }) {
      const principal = yield* askerOf(query)
      const found = yield* read(id, principal, query)
      if ("id" in found) return responseOf(found)
      if (found.missing.length === 0) return yield* new NotFound({ message: `there is no receipt ${id}` })
      const who = principal.tenant === undefined && seesNames(principal.role) ? found.missing.join(", ") : "a node"
      return yield* new ReceiptUnavailable({ message: `the outcome is unknown: ${who} may have ${id}, but is absent` })
    })
  }
}

export const questionOf = (id: string, principal: Principal, { receiver, wait = 0 }: Query): Question => {
  const { name, role, subject, tenant = subject.tenant } = principal
  return { id, principal: { name, role, tenant }, waitMillis: wait * 1_000, receiver }
}

/** Without a view, `missing` has the absent members that may have the receipt. */
export const findReceipt = async (
  node: Needs,
  question: Question,
  signal?: AbortSignal
): Promise<ReceiptView | { readonly missing: ReadonlyArray<string> }> => {
  const { receipts, sync } = receiptsOn(node)
  if (sync !== undefined) return sync.read(question, signal)
  return await readReceipt({ node, receipts }, question, signal) ?? { missing: [] }
}

/** Returns the id of the receipt when an MQTT client would get its acknowledgement. */
export const publishWithReceipt = (
  node: Needs,
  message: RequestedMessage,
  principal: Principal
): Promise<string | MessageError> =>
  receiptsOn(node).publishers.expect(principal.name, async (id) => {
    if (message.topic.startsWith("$delayed/")) {
      return { reasonCode: ReasonCode.TopicNameInvalid, message: "a delayed message cannot have a receipt here" }
    }
    const userProperties = [[receiptIdProperty, id] as const, ...message.properties?.userProperties ?? []]
    const outcome = await publishMessages(
      node,
      [{ ...message, properties: { ...message.properties, userProperties } }],
      principal
    )
    const result = "error" in outcome ? outcome.error : outcome.results[0]
    return result !== undefined && result.reasonCode >= 0x80 ? result : id
  })

const messageOf = async (request: Request): Promise<RequestedMessage | MessageError> => {
  const body = await readJsonBody(request, deepestMessages)
  try {
    if (!(body instanceof BodyError)) return readMessage(body)
    return { reasonCode: ReasonCode.MalformedPacket, message: body.message }
  } catch (error) {
    if (error instanceof FieldInvalid) return { reasonCode: ReasonCode.MalformedPacket, message: error.message }
    throw error
  }
}

const responseOf = (view: ReceiptView) => {
  const status = httpStatusOf[view.status]
  const body = status < 400 ? view : { _tag: "NotDelivered", message: statusTexts[view.status], ...view }
  return HttpServerResponse.jsonUnsafe(body, { status })
}
