// The endpoints for the latest events of clients. They say why a client was disconnected or refused.
// The response has a limit, because the settings [history] limit the events of each client.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { eventNames } from "../../metrics/ClientEvents.ts"
import { type All, merged } from "../combining.ts"
import { declared, group } from "../endpoint.ts"
import { NotFound } from "../errors.ts"
import { tenantOfRow, tenantQuery } from "../pages.ts"

export const ClientEvent = Schema.Struct({
  /** The node of the event, if several nodes respond. */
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
  by: Schema.optional(Schema.String),
  /** The text of the access rule, if `by` is a built-in one. */
  by_text: Schema.optional(Schema.String),
  /** The user name that a refused client has given. */
  user_name: Schema.optional(Schema.String),
  /** Only in the events of an address. */
  client_id: Schema.optional(Schema.String),
  ...tenantOfRow
})
export type ClientEvent = typeof ClientEvent.Type

export const Events = Schema.Struct({
  /** The node that responds. It knows only its own events since its start. */
  node: Schema.String,
  events: Schema.Array(ClientEvent),
  /** Only for a client without events, as after a restart: when the list of devices has last seen it. */
  last_seen_at: Schema.optional(Schema.Finite)
})
export type Events = typeof Events.Type

/** Within this time, in ms, the clocks of two nodes do not tell which event came first. */
const doubtMillis = 1_000

interface NodeEvents {
  readonly node: string
  /** The events that are not merged yet, oldest first. */
  readonly left: Array<ClientEvent>
  isConnected: boolean
}

const nextAt = ({ left }: NodeEvents): number => left[0]?.at ?? Infinity

const isStarting = ({ left: [next] }: NodeEvents): boolean =>
  next?.event === "connected" || next?.event === "session_arrived"

const isEnding = (one: NodeEvents): boolean =>
  !isStarting(one) &&
  (one.isConnected || ["session_ended", "will_published", "will_denied"].includes(one.left[0]?.event ?? ""))

/** A client has one connection at a time. So if in doubt, an end comes before a start on another node. */
const nextOf = (nodes: ReadonlyArray<NodeEvents>): NodeEvents => {
  const earliest = nodes.reduce((best, one) => nextAt(one) < nextAt(best) ? one : best)
  if (!isStarting(earliest)) return earliest
  return nodes.find((one) => isEnding(one) && nextAt(one) - nextAt(earliest) < doubtMillis) ?? earliest
}

/** Merges the events by their times. Those of each node keep their order, and get the name of their node. */
export const combinedEvents = (all: All<Events>): Events => {
  const nodes = all.map(({ events, node }): NodeEvents => ({ node, left: [...events], isConnected: false }))
  const events: Array<ClientEvent> = []
  for (;;) {
    const from = nextOf(nodes)
    const event = from.left.shift()
    if (event === undefined) break
    if (event.event === "connected" || event.event === "disconnected") from.isConnected = event.event === "connected"
    events.push({ ...event, node: from.node })
  }
  const seen = events.length > 0 ? undefined : all.find(({ last_seen_at }) => last_seen_at !== undefined)
  return { ...seen, node: all[0].node, events }
}

export const EventsApi = group("events", {
  prefix: "/api/v1",
  summary: "Events",
  description: "What happened to a client on this node."
}, [
  HttpApiEndpoint.get("ofClient", "/clients/:clientId/events", {
    params: { clientId: Schema.String },
    query: tenantQuery,
    success: Events,
    error: NotFound
  }).pipe(declared({
    summary: "Show the latest events of a client",
    description:
      "Returns the reasons why the client was refused or disconnected, its subscriptions, and what was denied or dropped, oldest first. Also works for clients that are away or were never let in. The node keeps the events in memory, within the limits of [history].",
    forTenants: "Only the tenant's clients, and without the operator's access rules.",
    combining: merged("members", combinedEvents)
  })),
  HttpApiEndpoint.get("ofAddress", "/addresses/:address/events", {
    params: { address: Schema.String },
    success: Events
  }).pipe(declared({
    summary: "Show the latest events of an address",
    description:
      "Returns the latest refusals of clients from this address, and its connections that ended before they had a client id: failed handshakes, bans, packets that are not MQTT.",
    combining: merged("members", combinedEvents)
  }))
])
