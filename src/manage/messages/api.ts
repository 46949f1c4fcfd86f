// The endpoints that publish and receive messages. handlers.ts reads the requests and writes the responses itself,
// because the general code would cost more than the publishing.
// A message over HTTP means the same as a PUBLISH of an MQTT client.
import { Schema } from "effect"
import { HttpApiEndpoint, HttpApiSchema } from "effect/http-api"
import { alone } from "../combining.ts"
import { declared, group } from "../endpoint.ts"
import type { PrincipalRole } from "../Principal.ts"

const Pair = Schema.Tuple([Schema.String, Schema.String])

/** The properties of MQTT 5 that travel with a message. */
export const MessageProperties = Schema.Struct({
  content_type: Schema.optional(Schema.String),
  response_topic: Schema.optional(Schema.String),
  /** The data is in base64. */
  correlation_data: Schema.optional(Schema.String),
  /** The interval is in seconds. */
  message_expiry_interval: Schema.optional(Schema.Int),
  /** Pairs of name and value, or an object. */
  user_properties: Schema.optional(
    Schema.Union([Schema.Array(Pair), Schema.Record(Schema.String, Schema.String)])
  ),
  /** 1 if the payload is text in UTF-8. */
  payload_format_indicator: Schema.optional(Schema.Literals([0, 1]))
})

export const NewMessage = Schema.Struct({
  topic: Schema.String,
  /** An object or a list is published as JSON. `Schema.Unknown` would refuse the numbers that a double cannot hold. */
  payload: Schema.Union([Schema.String, Schema.Record(Schema.String, Schema.Any), Schema.Array(Schema.Any)]),
  /** The default is "text". */
  payload_encoding: Schema.optional(Schema.Literals(["text", "base64"])),
  /** The default is 0, or 1 for a message with a receipt and for a request. */
  qos: Schema.optional(Schema.Literals([0, 1, 2])),
  retain: Schema.optional(Schema.Boolean),
  properties: Schema.optional(MessageProperties)
})

export const PublishedMessage = Schema.Struct({
  /** The name of the reason code of MQTT 5, such as "Success" or "Not Authorized". */
  reason: Schema.String,
  reason_code: Schema.Int,
  /** Counts the receivers of the message: sessions on this node, and other nodes. */
  receivers: Schema.Int
})

/** The result of a list. The response also contains it if a part of the list was refused. */
export const PublishedList = Schema.Struct({ receivers: Schema.Int, results: Schema.Array(PublishedMessage) })

const refusal = {
  message: Schema.String,
  reason: Schema.String,
  reason_code: Schema.Int,
  results: Schema.optional(Schema.Array(PublishedMessage))
}

/** A message is not valid. Then no message of the request was published. */
export class MessageInvalid
  extends Schema.TaggedError<MessageInvalid>()("MessageInvalid", refusal, { httpApiStatus: 400 }) {}

/** The access rules refuse a message. */
export class MessageDenied
  extends Schema.TaggedError<MessageDenied>()("MessageDenied", refusal, { httpApiStatus: 403 }) {}

/** The user publishes faster than its limit. */
export class TooFast extends Schema.TaggedError<TooFast>()("TooFast", refusal, { httpApiStatus: 429 }) {}

/** The store fails or is full. */
export class NotStored extends Schema.TaggedError<NotStored>()("NotStored", refusal, { httpApiStatus: 503 }) {}

export type NewMessage = typeof NewMessage.Type
export type PublishedMessage = typeof PublishedMessage.Type

/** The roles that may publish. The rules of each principal decide which topics it may use. */
export const publishers: ReadonlyArray<PrincipalRole> = ["administrator", "publisher", "user"]

export const subscribers: ReadonlyArray<PrincipalRole> = ["administrator", "user"]

export const MessagesApi = group("messages", {
  prefix: "/api/v1",
  summary: "Messages",
  description: "Publishes and receives messages."
}, [
  HttpApiEndpoint.post("publish", "/publish", {
    payload: Schema.Union([NewMessage, Schema.Array(NewMessage)]),
    success: Schema.Union([PublishedMessage, PublishedList]),
    error: [MessageInvalid, MessageDenied, TooFast, NotStored]
  }).pipe(declared({
    summary: "Publish one message or a list",
    description:
      "The broker treats a message like a PUBLISH of an MQTT client with the rights of the principal. With QoS 1 and 2 the response comes when the message is stored and the other nodes have it. The messages of a list are published in their order. If one of them is not valid, none is published.",
    roles: publishers,
    forTenants: "Topics and Response Topics get the mount point of the tenant.",
    unaudited: "messages are traffic, and would displace the changes",
    combining: alone
  })),
  HttpApiEndpoint.get("receive", "/messages", {
    query: {
      topic: Schema.Union([Schema.String, Schema.Array(Schema.String)]),
      retained: Schema.optional(Schema.Literals(["true", "false"]))
    },
    success: HttpApiSchema.StreamUint8Array({ contentType: "text/event-stream" }),
    error: [MessageInvalid, MessageDenied, NotStored]
  }).pipe(declared({
    summary: "Receive messages as a stream",
    description:
      "Subscribes to each topic filter with the rights of the principal and sends the messages as server-sent events, or with accept: application/x-ndjson as lines of JSON. With retained=true the retained messages come first. A slow reader loses messages: the event dropped says how many. The event end gives the reason why the broker ends the stream.",
    roles: subscribers,
    forTenants: "Filters get the mount point of the tenant, and its messages come without it.",
    combining: alone
  }))
])
