// Sends a request with the rights of its principal. The reply passes the same checks as a message of an event stream.
import { Effect } from "effect"
import { HttpServerRequest, HttpServerResponse } from "effect/http"
import { refused, statusOf } from "../../../manage/messages/handlers.ts"
import { payloadFields, propertyFields } from "../../../manage/messages/messageFields.ts"
import { type EventStreamParts, StreamReader } from "../../../manage/messages/openStream.ts"
import { sessionIdOfPrincipal } from "../../../manage/messages/PrincipalPermissions.ts"
import { type MessageError, mountOf, settingsFor } from "../../../manage/messages/publishMessages.ts"
import { FieldInvalid, readMessage } from "../../../manage/messages/readMessages.ts"
import { CurrentPrincipal, type Principal, refusalOfTenant } from "../../../manage/Principal.ts"
import type { Handlers } from "../../../manage/server/Handlers.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import { parkRequest } from "../../../manage/server/parkRequest.ts"
import { deepestMessages, isObject, readJsonBody } from "../../../manage/server/readJsonBody.ts"
import type { Message } from "../../../mqtt/Message.ts"
import { ReasonCode } from "../../../mqtt/ReasonCode.ts"
import { findReceipt, type PublishingNeeds, publishWithReceipts, questionOf } from "../publishWithReceipts.ts"
import { defaultWaitSeconds, type RequestsApi } from "./api.ts"
import { type Plan, planOf, Requests } from "./Requests.ts"

type Needs = PublishingNeeds & EventStreamParts & Parts<"overload">

const refusal = (error: MessageError): Response => refused(statusOf(error.reasonCode, error.retryAfterSeconds), error)
const invalid = (message: string): Response => refusal({ reasonCode: ReasonCode.MalformedPacket, message })

const needsTopics = "a publisher's key reads a reply only within its topics, or on the default reply topic. " +
  "Make a key with: emqttd ctl keys add NAME --role publisher --topic REQUESTS --topic REPLIES"

/**
 * Returns the principal whose rights count for the reply. A publisher's key without topics may publish anywhere, but was
 * granted nothing to read. Each key may read a topic that the broker has made up for its request.
 */
const asListener = (principal: Principal, { isOwnTopic }: Plan): Principal | undefined => {
  const { role, subject } = principal
  if (role !== "publisher") return principal
  if (isOwnTopic) return { ...principal, subject: { ...subject, superuser: true, rules: undefined } }
  return subject.rules === undefined ? undefined : principal
}

export const handlers: Handlers<typeof RequestsApi, Needs> = (node) => {
  const requests = new Requests(node)

  const respond = async (request: Request, principal: Principal, waitMillis: number): Promise<Response> => {
    const read = await readRequest(request, Math.min(1, settingsFor(node, principal).connection.maximumQoS))
    if (typeof read === "string") return invalid(read)
    const plan = planOf(node, { ...read, waitMillis })
    if (typeof plan === "string") return invalid(plan)
    const listener = asListener(principal, plan)
    if (listener === undefined) return refusal({ reasonCode: ReasonCode.NotAuthorized, message: needsTopics })
    const reader = new StreamReader(node, listener, [plan.replyTopic], () => {})
    try {
      const granted = await reader.authorize()
      if ("error" in granted) {
        const isOfKey = principal.role === "publisher" && granted.error.reasonCode === ReasonCode.NotAuthorized
        const message = isOfKey ? needsTopics : `cannot subscribe to the reply topic: ${granted.error.message}`
        return refusal({ ...granted.error, message })
      }
      const outcome = await requests.send(plan, {
        name: principal.name,
        clientId: sessionIdOfPrincipal(principal),
        mountpoint: mountOf(node, principal).mountpoint,
        seesAllClients: principal.role === "administrator" && principal.tenant === undefined,
        signal: request.signal,
        publish: async (ready) => {
          if (!await ready) return undefined
          const outcome = await publishWithReceipts(node, [{ ...read, properties: plan.properties }], principal)
          if ("error" in outcome) return outcome.error
          return outcome.results.find(({ reasonCode }) => reasonCode >= 0x80) ?? outcome.ids[0]
        },
        receiptOf: async (id) => {
          const found = await findReceipt(node, questionOf(id, principal, {}))
          return "id" in found ? found : undefined
        }
      })
      switch (outcome._tag) {
        case "Reply":
          return await replyResponse(reader, principal, outcome.reply)
        case "NoReply":
          return Response.json(outcome, { status: 504 })
        case "Invalid":
          return invalid(outcome.message)
        case "Refused":
          return refusal(outcome)
        case "Ended": {
          const message = `${outcome.message}, and the request may have been published`
          return refused(503, { reasonCode: ReasonCode.ServerShuttingDown, message })
        }
      }
    } finally {
      reader.close()
    }
  }

  const replyResponse = async (reader: StreamReader, { subject }: Principal, reply: Message): Promise<Response> => {
    const isRemoved = subject.tenant !== undefined &&
      refusalOfTenant(node.builtIn.tenants, subject.tenant) !== undefined
    const entry = isRemoved ? undefined : await reader.admit(reply)
    if (entry === undefined) {
      const message = "the request is published, but this principal may not read its reply"
      return refusal({ reasonCode: ReasonCode.NotAuthorized, message })
    }
    const { payload, properties, qos, topic } = entry
    return Response.json({ topic, ...payloadFields(payload), qos, properties: propertyFields(properties ?? {}) })
  }

  return {
    send: {
      raw: Effect.fnUntraced(function* ({ query: { wait = defaultWaitSeconds } }) {
        const principal = yield* CurrentPrincipal
        const request = (yield* HttpServerRequest.HttpServerRequest).source as Request
        return HttpServerResponse.raw(
          parkRequest(node, request, principal) ??
            (yield* Effect.promise(() => respond(request, principal, Math.round(wait * 1_000))))
        )
      })
    }
  }
}

/** The schema has checked the types of the fields. Returns a text if the message is not valid. */
const readRequest = async (request: Request, qos: number) => {
  const body = await readJsonBody(request, deepestMessages)
  if (!isObject(body)) return "the body has to be an object with topic and payload"
  const { match_field: field, reply_topic: topic, ...message } = body
  try {
    return {
      ...readMessage({ qos, ...message }),
      retain: false,
      replyTopic: typeof topic === "string" ? topic : undefined,
      matchField: typeof field === "string" ? field : undefined
    }
  } catch (error) {
    if (error instanceof FieldInvalid) return error.message
    throw error
  }
}
