// Answers `POST /api/v1/publish`: one message, or a list that is published in its order.
// Invariant: the status is 200 only if every message was accepted. If one of them is not valid, none is published.
import { reasonName } from "../mqtt/ReasonCode.ts"
import { ReasonCode } from "../mqtt/ReasonCode.ts"
import type { AdminMessages, MessageFault, PublishedResult } from "./AdminNode.ts"
import type { CallerFacts } from "../manage/Caller.ts"
import type { PublishedMessage } from "./messagesApi.ts"
import { BodyFault, deepestMessages, readJsonBody } from "../manage/server/readJsonBody.ts"
import { FieldInvalid, type GivenMessage, readMessage } from "./readMessages.ts"

export const publishRequest = async (
  request: Request,
  caller: CallerFacts,
  messages: AdminMessages
): Promise<Response> => {
  const given = await readJsonBody(request, deepestMessages)
  if (given instanceof BodyFault) {
    return refused(400, { reasonCode: ReasonCode.MalformedPacket, message: given.message })
  }
  const isList = Array.isArray(given)
  const list: ReadonlyArray<unknown> = Array.isArray(given) ? given : [given]
  if (list.length > messages.maxList) {
    const message = `the list has ${list.length} messages, and http.max_publish_list allows ${messages.maxList}`
    return refused(400, { reasonCode: ReasonCode.QuotaExceeded, message })
  }
  let read: ReadonlyArray<GivenMessage>
  try {
    read = list.map((one, index) => readMessage(one, isList ? `messages[${index}]` : undefined))
  } catch (fault) {
    if (!(fault instanceof FieldInvalid)) throw fault
    return refused(400, { reasonCode: ReasonCode.MalformedPacket, message: fault.message })
  }
  const answer = await messages.publish(read, caller)
  if ("fault" in answer) {
    const { fault, index } = answer
    return refused(statusOf(fault.reasonCode), {
      ...fault,
      message: isList ? `messages[${index}]: ${fault.message}` : fault.message
    })
  }
  const { results } = answer
  const firstRefused = results.find(({ reasonCode }) => reasonCode >= 0x80)
  if (firstRefused !== undefined) {
    return refused(statusOf(firstRefused.reasonCode), firstRefused, isList ? results.map(resultOf) : undefined)
  }
  const [only] = results
  if (!isList && only !== undefined) return json(200, resultOf(only))
  return json(200, {
    receivers: results.reduce((sum, { receivers }) => sum + receivers, 0),
    results: results.map(resultOf)
  })
}

const json = (status: number, body: object, headers: Readonly<Record<string, string>> = {}): Response =>
  new Response(JSON.stringify(body), { status, headers: { "content-type": "application/json", ...headers } })

const resultOf = ({ reasonCode, receivers }: PublishedResult): PublishedMessage => ({
  reason: reasonName(reasonCode),
  reason_code: reasonCode,
  receivers
})

/** The HTTP status for a reason code of PUBACK. */
export const statusOf = (reasonCode: number): number => {
  if (reasonCode < 0x80) return 200
  switch (reasonCode) {
    case ReasonCode.NotAuthorized:
      return 403
    case ReasonCode.MessageRateTooHigh:
      return 429
    case ReasonCode.QuotaExceeded:
    case ReasonCode.ServerBusy:
    case ReasonCode.UnspecifiedError:
      return 503
    default:
      return 400
  }
}

const tags: Readonly<Record<number, string>> = { 403: "MessageDenied", 429: "TooFast", 503: "NotStored" }

export const refused = (
  status: number,
  { message, reasonCode, retryAfterSeconds = 1 }: MessageFault,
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
