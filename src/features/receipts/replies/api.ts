// The endpoint that publishes a request, and responds with its reply.
import { Schema, Struct } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { alone } from "../../../manage/combining.ts"
import { declared, group } from "../../../manage/endpoint.ts"
import {
  MessageDenied,
  MessageInvalid,
  MessageProperties,
  NewMessage,
  NotStored,
  publishers,
  TooFast
} from "../../../manage/messages/api.ts"
import { ReceiptView } from "../api.ts"
import { maxWaitSeconds } from "../maxWaitSeconds.ts"

export const defaultWaitSeconds = 10

const NewRequest = Schema.Struct({
  ...Struct.omit(NewMessage.fields, ["retain"]),
  /** The topic or filter on which a device replies that ignores the Response Topic. */
  reply_topic: Schema.optional(Schema.String),
  /** A JSON field that has the same value in the request and in its reply. */
  match_field: Schema.optional(Schema.String.check(Schema.isMaxLength(256)))
})

const Reply = Schema.Struct({
  topic: Schema.String,
  payload: Schema.String,
  /** It is "base64" if the payload is not UTF-8. */
  payload_encoding: Schema.Literals(["text", "base64"]),
  qos: Schema.Literals([0, 1, 2]),
  properties: MessageProperties
})

/** The time is over. The receipt says how far the request got. */
class NoReply extends Schema.TaggedError<NoReply>()("NoReply", {
  message: Schema.String,
  receipt: Schema.optional(ReceiptView)
}, { httpApiStatus: 504 }) {}

export const RequestsApi = group("requests", {
  prefix: "/api/v1",
  summary: "Requests",
  description: "Sends a request to a device, and waits for its reply."
}, [
  HttpApiEndpoint.post("send", "/request", {
    query: {
      /** In seconds. */
      wait: Schema.optional(
        Schema.FiniteFromString.check(Schema.isBetween({ minimum: 0.001, maximum: maxWaitSeconds }))
      )
    },
    payload: NewRequest,
    success: Reply,
    error: [NoReply, MessageInvalid, MessageDenied, TooFast, NotStored]
  }).pipe(declared({
    summary: "Publish a request and wait for its reply",
    description:
      `Subscribes to the reply topic, publishes with Response Topic and Correlation Data, and responds with the reply. The default QoS is 1. For an MQTT 3 device, name reply_topic, and perhaps a match_field. After wait=SECONDS, by default ${defaultWaitSeconds} and at most ${maxWaitSeconds}, the status is 504, and a queued request expires. The principal needs the rights to publish the request and to subscribe to the reply. A publisher's key reads the default reply topic, and replies within its topics.`,
    roles: publishers,
    forTenants: "The request and the reply stay below the mount point of the tenant.",
    unaudited: "messages are traffic, and would displace the changes",
    waits: { seconds: maxWaitSeconds, for: "the reply" },
    exampleQuery: { wait: "1" },
    combining: alone
  }))
])
