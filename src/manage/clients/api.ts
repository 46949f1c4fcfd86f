// The endpoints for connected clients, and for what the node knows about one client id.
// No response contains the payload of a message.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { holder, mergedPages } from "../combining.ts"
import { declared, group } from "../endpoint.ts"
import { Invalid, NotFound } from "../errors.ts"
import { ClientEvent } from "../events/api.ts"
import { pageFields, pageQuery, paging, tenantOfRow, tenantQuery } from "../pages.ts"
import { trafficSorts } from "./trafficSorts.ts"

const traffic = {
  /** The messages that the client has published, and those that it was sent, since it connected. */
  messages_in: Schema.Int,
  messages_out: Schema.Int,
  /** The bytes of all its MQTT packets. Another node may leave them out. */
  bytes_in: Schema.optional(Schema.Int),
  bytes_out: Schema.optional(Schema.Int)
}

export const Client = Schema.Struct({
  client_id: Schema.String,
  ...tenantOfRow,
  /** The node of the client, if several nodes respond. */
  node: Schema.optional(Schema.String),
  /** Null for a client without a user name. */
  user_name: Schema.NullOr(Schema.String),
  peer: Schema.String,
  listener: Schema.String,
  /** The protocol level: 3 for MQTT 3.1, 4 for 3.1.1, 5 for 5. */
  protocol: Schema.Int,
  subscriptions: Schema.Int,
  /** Messages in the client's queue, and messages that it has not acknowledged yet. */
  owed: Schema.Int,
  ...traffic,
  /** The rate at which the client publishes. It needs rates=true or sort=rate. */
  messages_per_second: Schema.optional(Schema.Finite),
  connected_at: Schema.optional(Schema.Finite),
  /** With 0, the client may be silent for ever. */
  keep_alive_seconds: Schema.optional(Schema.Int),
  /** Clean Start, or Clean Session, of the CONNECT. */
  clean_start: Schema.optional(Schema.Boolean),
  /** The time for which the session outlives the connection. Null means for ever. */
  expiry_seconds: Schema.optional(Schema.NullOr(Schema.Finite))
})

export const ClientsPage = Schema.Struct({ ...pageFields, clients: Schema.Array(Client) })

export const ClientsQuery = Schema.Struct({
  ...pageQuery,
  ...tenantQuery,
  sort: Schema.optional(Schema.Literals(["client_id", "owed", "connected_at", "rate", ...trafficSorts])),
  rates: Schema.optional(Schema.Literals(["true", "false"])),
  /** The start of a client id, a user name or an address. */
  find: Schema.optional(Schema.String),
  user_name: Schema.optional(Schema.String),
  /** An IP address, or a network such as 10.0.0.0/8. */
  address: Schema.optional(Schema.String),
  listener: Schema.optional(Schema.String),
  protocol: Schema.optional(Schema.FiniteFromString)
})

export const ClientConnected = Schema.Struct({
  peer: Schema.String,
  listener: Schema.String,
  protocol: Schema.Int,
  connected_at: Schema.Finite,
  keep_alive_seconds: Schema.Int,
  clean_start: Schema.Boolean,
  /** The broker puts this text before all topics of the client. */
  mountpoint: Schema.String,
  /** The common name of the client's certificate. */
  certificate_name: Schema.NullOr(Schema.String),
  superuser: Schema.Boolean,
  /** The limit of unacknowledged QoS 1 and 2 messages to the client. */
  receive_maximum: Schema.Int,
  maximum_packet_size: Schema.Int,
  /** When the client last published. It is missing if this connection has not. */
  last_message_at: Schema.optional(Schema.Finite),
  ...traffic
})

/** A message without its payload. */
export const WaitingMessage = Schema.Struct({
  topic: Schema.String,
  qos: Schema.Int,
  payload_bytes: Schema.Int,
  received_at: Schema.Finite
})

export const ClientSubscription = Schema.Struct({
  /** The filter of the SUBSCRIBE, after the client's mount point. */
  topic_filter: Schema.String,
  qos: Schema.Int,
  no_local: Schema.Boolean,
  retain_as_published: Schema.Boolean,
  retain_handling: Schema.Int,
  /** 0 means that the subscription has no identifier. */
  identifier: Schema.Int,
  /** Set while the access rules deny the subscription, so that the broker withholds its messages. */
  withheld: Schema.optionalKey(Schema.Struct({
    /** The access rule or the source that denies it. */
    by: Schema.String,
    /** True if a deny rule matches only some of its topics. It still delivers the others. */
    partial: Schema.Boolean,
    since: Schema.Finite,
    /** The messages that were published during the denial, and that the client will not get. */
    missed: Schema.Int
  }))
})

export const ClientWill = Schema.Struct({
  topic: Schema.String,
  qos: Schema.Int,
  retain: Schema.Boolean,
  payload_bytes: Schema.Int,
  delay_seconds: Schema.Int,
  /** The time at which the broker publishes the will. Null while the client is connected. */
  due_at: Schema.NullOr(Schema.Finite)
})

export const ClientDetails = Schema.Struct({
  client_id: Schema.String,
  ...tenantOfRow,
  connected: Schema.Boolean,
  user_name: Schema.NullOr(Schema.String),
  /** Null if the client is not connected. */
  connection: Schema.NullOr(ClientConnected),
  session: Schema.Struct({
    /** The time for which the session outlives the connection. Null means for ever. */
    expiry_seconds: Schema.NullOr(Schema.Finite),
    /** The time at which the session expires. Null if the client is connected or the session never expires. */
    expires_at: Schema.NullOr(Schema.Finite),
    /** True if the session is on disk. */
    stored: Schema.Boolean,
    subscriptions: Schema.Int,
    owed: Schema.Int
  }),
  /** The first 1,000 subscriptions in the order of their filters. `/api/v1/subscriptions` has all. */
  subscriptions: Schema.Array(ClientSubscription),
  /** Messages that wait until the client can take them. `messages` has the next 100. */
  queue: Schema.Struct({
    in_memory: Schema.Int,
    bytes: Schema.Finite,
    on_disk: Schema.Int,
    /** Set if messages wait because the access rules deny them. For an absent client, only those in memory count. */
    withheld: Schema.optionalKey(Schema.Int),
    messages: Schema.Array(WaitingMessage)
  }),
  /** Messages with QoS 1 and 2 that the client has not acknowledged. `messages` has the oldest 100. */
  in_flight: Schema.Struct({
    total: Schema.Int,
    messages: Schema.Array(Schema.Struct({
      packet_identifier: Schema.Int,
      /** The packet that the broker waits for. */
      awaits: Schema.Literals(["PUBACK", "PUBREC", "PUBCOMP"]),
      /** Null after PUBREC, because the broker does not need the message any more. */
      message: Schema.NullOr(WaitingMessage)
    }))
  }),
  will: Schema.NullOr(ClientWill),
  /** The topics of the client's last messages. The node knows them only while it counts messages for the topic tree. */
  published_to: Schema.optional(Schema.Array(Schema.String)),
  /** The events of this client id on this node, oldest first. */
  events: Schema.Array(ClientEvent)
})

export type Client = typeof Client.Type
export type ClientsPage = typeof ClientsPage.Type
export type ClientsQuery = typeof ClientsQuery.Type
export type ClientConnected = typeof ClientConnected.Type
export type ClientDetails = typeof ClientDetails.Type
export type ClientSubscription = typeof ClientSubscription.Type
export type ClientWill = typeof ClientWill.Type
export type WaitingMessage = typeof WaitingMessage.Type

const params = { clientId: Schema.String }

export const ClientsApi = group("clients", {
  prefix: "/api/v1/clients",
  summary: "Clients",
  description: "The clients that are connected to this node."
}, [
  HttpApiEndpoint.get("list", "/", { query: ClientsQuery.fields, success: ClientsPage, error: [Invalid, NotFound] })
    .pipe(declared({
      summary: "List the connected clients",
      description:
        `The filters user_name, address, listener and protocol narrow the list. find is the start of a client id, a user name or an address. With rates=true or sort=rate the node counts the messages of each client for two minutes. sort=bytes adds up both directions. ${paging}`,
      forTenants: "Only the tenant's clients.",
      combining: mergedPages
    })),
  HttpApiEndpoint.get("show", "/:clientId", { params, query: tenantQuery, success: ClientDetails, error: NotFound })
    .pipe(declared({
      summary: "Show a client",
      description:
        "Describes connected clients, and sessions of clients that are away: connection, session, subscriptions, waiting messages and will.",
      forTenants: "Only the tenant's clients.",
      combining: holder
    })),
  HttpApiEndpoint.delete("kick", "/:clientId", { params, query: tenantQuery, error: NotFound }).pipe(declared({
    summary: "Disconnect a client",
    description: "The session of the client stays, and the client may connect again. Ban it to keep it out.",
    forTenants: "Only the tenant's clients.",
    combining: holder
  }))
])
