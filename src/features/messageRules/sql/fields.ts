// The fields that each source after FROM has, and their types. The checks of message rules use this table, and a test
// compares it with real messages and events. Pure.
import { type EventName, eventNames, eventOf, isEventSource } from "../sources.ts"

export type Kind = "number" | "text" | "boolean" | "list" | "map" | "any"

export type Fields = ReadonlyMap<string, Kind>

const of = (kinds: { readonly [K in Kind]?: string }): Fields =>
  new Map(
    (["number", "text", "boolean", "map", "any"] as const).flatMap((kind) =>
      kinds[kind]?.split(" ").map((name) => [name, kind] as const) ?? []
    )
  )

const joined = (...all: ReadonlyArray<Fields>): Fields => new Map(all.flatMap((fields) => [...fields]))

const common = of({ text: "id event clientid tenant username peerhost node", number: "timestamp" })
const message = joined(
  common,
  of({ any: "payload", text: "topic", number: "qos publish_received_at", map: "flags pub_props" })
)
const ofBridge = joined(message, of({ boolean: "retain dup", number: "message_received_at" }))
const client = joined(common, of({ number: "connected_at" }))
const connection = joined(client, of({ text: "peername sockname proto_name", number: "proto_ver" }))
const delivery = joined(message, client, of({ text: "message_id from_clientid from_tenant from_username" }))
const reason = of({ text: "reason" })
const alarm = of({
  text: "id event node name message kind subject severity",
  number: "timestamp activated_at",
  map: "details"
})

const ofEvents: { readonly [Event in EventName]: Fields } = {
  client_connected: joined(
    connection,
    of({
      boolean: "clean_start is_bridge",
      number: "keepalive expiry_interval receive_maximum",
      text: "mountpoint",
      map: "conn_props"
    })
  ),
  client_disconnected: joined(connection, reason, of({ number: "disconnected_at" })),
  session_subscribed: joined(client, of({ text: "topic", number: "qos" })),
  session_unsubscribed: joined(client, of({ text: "topic" })),
  message_delivered: delivery,
  message_acked: delivery,
  message_dropped: joined(message, reason, of({ text: "message_id from_clientid from_tenant from_username" })),
  delivery_dropped: joined(delivery, reason),
  alarm_activated: alarm,
  alarm_deactivated: joined(alarm, of({ number: "deactivated_at" }))
}

const fieldsOfSource = (source: string): Fields => {
  if (!isEventSource(source)) return source.startsWith("$bridges/") ? ofBridge : message
  const event = eventOf(source)
  return event === undefined ? common : ofEvents[event]
}

/** The fields that at least one of the sources has. */
export const fieldsOf = (sources: ReadonlyArray<string>): Fields => joined(...sources.map(fieldsOfSource))

const all = joined(ofBridge, ...eventNames.map((event) => ofEvents[event]))

export const isFieldName = (name: string): boolean => all.has(name)

/** The keys of the fields that are maps. */
export const keysOfField: ReadonlyMap<string, ReadonlyArray<string>> = new Map([
  ["flags", ["retain", "dup"]],
  ["pub_props", [
    "Payload-Format-Indicator",
    "Message-Expiry-Interval",
    "Content-Type",
    "Response-Topic",
    "Correlation-Data",
    "User-Property",
    "User-Property-Pairs"
  ]],
  ["conn_props", ["Session-Expiry-Interval", "User-Property", "User-Property-Pairs"]]
])

export const fieldsOfEmqxOnly: ReadonlySet<string> = new Set(
  "client_attrs metadata headers server puback_props disconn_props sub_props unsub_props".split(" ")
)
