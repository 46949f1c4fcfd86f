// The part of the management API for the latest events of clients. They say why a client was disconnected or refused.
// Api.ts includes it.
// Invariant: the answer has a limit, because the settings [history] limit the events of each client.
import { Schema } from "effect"
import { HttpApiEndpoint, HttpApiGroup } from "effect/http-api"
import { eventNames } from "../metrics/ClientEvents.ts"
import { about } from "./about.ts"

export const ClientEvent = Schema.Struct({
  /** The node of the event, if several nodes answer. */
  node: Schema.optional(Schema.String),
  /** The time of the first occurrence. */
  at: Schema.Finite,
  /** The time of the last occurrence. It differs from `at` only if the event was repeated. */
  until: Schema.Finite,
  times: Schema.Int,
  event: Schema.Literals(eventNames),
  /** The event as a sentence for people. */
  message: Schema.String,
  /** "address:port" of the client. */
  peer: Schema.optional(Schema.String),
  reason: Schema.optional(Schema.String),
  /** The reason code of the DISCONNECT that the client has sent. */
  reason_code: Schema.optional(Schema.Int),
  topic: Schema.optional(Schema.String),
  /** The access rule or the setting that decided. */
  by: Schema.optional(Schema.String)
})
export type ClientEvent = typeof ClientEvent.Type

export const Events = Schema.Struct({
  /** The node that answers. It knows only its own events since its start. */
  node: Schema.String,
  events: Schema.Array(ClientEvent)
})
export type Events = typeof Events.Type

export class EventsApi extends HttpApiGroup.make("events").add(
  HttpApiEndpoint.get("ofClient", "/clients/:clientId/events", {
    params: { clientId: Schema.String },
    success: Events
  }).annotateMerge(
    about(
      "Show the latest events of a client",
      "Answers with the reasons why the client was refused or disconnected, with its subscriptions, and with what was denied or dropped, oldest first. Also works for clients that are away or were never let in. The node keeps the events in memory, within the limits of [history]."
    )
  ),
  HttpApiEndpoint.get("ofAddress", "/addresses/:address/events", {
    params: { address: Schema.String },
    success: Events
  }).annotateMerge(
    about(
      "Show the latest events of an address",
      "Answers with the connections from this address that ended before they had a client id: failed handshakes, bans, packets that are not MQTT."
    )
  )
).prefix("/api/v1").annotateMerge(about("Events", "What happened to a client on this node.")) {}
