// Publishes one message or a list, and responds with a stream of the messages of a subscription.
// The status of a publish is 200 only if every message was accepted. If one is not valid, none is published.
import { Effect } from "effect"
import { HttpServerRequest, HttpServerResponse } from "effect/http"
import { sumOf } from "../../base/std/collections.ts"
import type { QoS } from "../../mqtt/Packet.ts"
import { ReasonCode, reasonName } from "../../mqtt/ReasonCode.ts"
import { CurrentPrincipal, type Principal } from "../Principal.ts"
import type { Handlers } from "../server/Handlers.ts"
import type { Parts } from "../server/NodeParts.ts"
import { BodyError, deepestMessages, readJsonBody } from "../server/readJsonBody.ts"
import type { MessagesApi, PublishedMessage } from "./api.ts"
import { eventStream } from "./eventStream.ts"
import { type EventStreamParts, openStream } from "./openStream.ts"
import {
  maxPublishList,
  type MessageError,
  type PublishedResult,
  type PublishingParts,
  publishMessages
} from "./publishMessages.ts"
import { FieldInvalid, readMessage } from "./readMessages.ts"

type Needs = EventStreamParts & PublishingParts

export const handlers: Handlers<typeof MessagesApi, Needs> = (node) => {
  const handlerOf = (respond: typeof publishRequest) => ({
    raw: Effect.fnUntraced(function* () {
      const principal = yield* CurrentPrincipal
      // webHandler.ts gets web standard requests only.
      const request = (yield* HttpServerRequest.HttpServerRequest).source as Request
      return HttpServerResponse.raw(yield* Effect.promise(() => respond(node, request, principal)))
    })
  })
  return { publish: handlerOf(publishRequest), receive: handlerOf(streamRequest) }
}

const streamRequest = async (node: Needs, request: Request, principal: Principal): Promise<Response> => {
  const { searchParams } = new URL(request.url)
  const filters = searchParams.getAll("topic")
  if (filters.length === 0) {
    return refused(400, { reasonCode: ReasonCode.TopicFilterInvalid, message: "topic=FILTER is missing" })
  }
  const opened = await openStream(node, { filters, retained: searchParams.get("retained") === "true" }, principal)
  if ("error" in opened) return refused(statusOf(opened.error.reasonCode), opened.error)
  if (request.signal.aborted) opened.close()
  return eventStream(opened, (request.headers.get("accept") ?? "").includes("application/x-ndjson"), request.signal)
}

/** Reads one message or a list. Returns the refusal if one of them is not valid. */
export const readMessageList = async (node: Parts<"builtIn">, request: Request, defaultQoS?: QoS) => {
  const body = await readJsonBody(request, deepestMessages)
  if (body instanceof BodyError) {
    return refused(400, { reasonCode: ReasonCode.MalformedPacket, message: body.message })
  }
  const isList = Array.isArray(body)
  const list: ReadonlyArray<unknown> = Array.isArray(body) ? body : [body]
  const most = maxPublishList(node)
  if (list.length > most) {
    const message = `the list has ${list.length} messages, and http.max_publish_list allows ${most}`
    return refused(400, { reasonCode: ReasonCode.QuotaExceeded, message })
  }
  try {
    const messages = list.map((one, index) => readMessage(one, isList ? `messages[${index}]` : undefined, defaultQoS))
    return { isList, messages }
  } catch (error) {
    if (!(error instanceof FieldInvalid)) throw error
    return refused(400, { reasonCode: ReasonCode.MalformedPacket, message: error.message })
  }
}

/** The response if no message of the request was published. */
export const refusedAll = ({ error, index }: { error: MessageError; index: number }, isList: boolean): Response =>
  refused(statusOf(error.reasonCode, error.retryAfterSeconds), {
    ...error,
    message: isList ? `messages[${index}]: ${error.message}` : error.message
  })

export const publishRequest = async (node: Needs, request: Request, principal: Principal): Promise<Response> => {
  const read = await readMessageList(node, request)
  if (read instanceof Response) return read
  const { isList, messages } = read
  const result = await publishMessages(node, messages, principal)
  if ("error" in result) return refusedAll(result, isList)
  const { results } = result
  const firstRefused = results.find(({ reasonCode }) => reasonCode >= 0x80)
  if (firstRefused !== undefined) {
    return refused(statusOf(firstRefused.reasonCode), firstRefused, isList ? results.map(resultOf) : undefined)
  }
  const [only] = results
  if (!isList && only !== undefined) return json(200, resultOf(only))
  return json(200, {
    receivers: sumOf(results, ({ receivers }) => receivers),
    results: results.map(resultOf)
  })
}

const json = (status: number, body: object, headers: Readonly<Record<string, string>> = {}): Response =>
  new Response(JSON.stringify(body), { status, headers: { "content-type": "application/json", ...headers } })

export const resultOf = ({ reasonCode, receivers }: PublishedResult): PublishedMessage => ({
  reason: reasonName(reasonCode),
  reason_code: reasonCode,
  receivers
})

/** The HTTP status for a reason code of PUBACK. Only a limit of the rate gives a time for the retry. */
export const statusOf = (reasonCode: number, retryAfterSeconds?: number): number => {
  if (retryAfterSeconds !== undefined) return 429
  if (reasonCode < 0x80) return 200
  switch (reasonCode) {
    case ReasonCode.NotAuthorized:
      return 403
    case ReasonCode.MessageRateTooHigh:
      return 429
    case ReasonCode.QuotaExceeded:
    case ReasonCode.ServerBusy:
    case ReasonCode.ServerMoved:
    case ReasonCode.UnspecifiedError:
      return 503
    default:
      return 400
  }
}

const tags: Readonly<Record<number, string>> = { 403: "MessageDenied", 429: "TooFast", 503: "NotStored" }

export const refused = (
  status: number,
  { message, reasonCode, retryAfterSeconds = 1 }: MessageError,
  results?: ReadonlyArray<PublishedMessage>
): Response =>
  json(
    status,
    {
      _tag: tags[status] ?? "MessageInvalid",
      message,
      reason: reasonName(reasonCode),
      reason_code: reasonCode,
      ...(results === undefined ? {} : { results })
    },
    status === 429 || status === 503 ? { "retry-after": String(retryAfterSeconds) } : {}
  )
