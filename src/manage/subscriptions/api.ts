// The endpoints for the subscriptions of sessions.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { ClientSubscription } from "../clients/api.ts"
import { holder, mergedPages } from "../combining.ts"
import { declared, group } from "../endpoint.ts"
import { Invalid, NotFound, Refused } from "../errors.ts"
import { nodeField, pageFields, pageQuery, paging, tenantOfRow, tenantQuery } from "../pages.ts"
import { aboutPreview, previewedChange, previewQuery } from "../preview/schemas.ts"

export const ListedSubscription = Schema.Struct({
  ...nodeField,
  client_id: Schema.String,
  ...tenantOfRow,
  ...ClientSubscription.fields
})

export const SubscriptionsPage = Schema.Struct({ ...pageFields, subscriptions: Schema.Array(ListedSubscription) })

export const SubscriptionsQuery = Schema.Struct({
  ...pageQuery,
  ...tenantQuery,
  sort: Schema.optional(Schema.Literals(["client_id", "topic_filter"])),
  client_id: Schema.optional(Schema.String),
  /** The whole filter. `prefix` and `search` find parts of it. */
  topic_filter: Schema.optional(Schema.String),
  qos: Schema.optional(Schema.FiniteFromString),
  /** The name of a shared group, as in $share/NAME/topic. */
  group: Schema.optional(Schema.String)
})

export const WaitingGroup = Schema.Struct({
  ...nodeField,
  /** The filter of the group, such as "$share/workers/jobs". */
  topic_filter: Schema.String,
  /** The messages that wait on this node, in memory and on disk. Those that a member has taken do not count. */
  messages: Schema.Int,
  bytes: Schema.Int,
  /** The members on all nodes. Above 16 on another node, their number is rounded. */
  members: Schema.Int,
  connected: Schema.Int
})

export const WaitingGroupsPage = Schema.Struct({ ...pageFields, groups: Schema.Array(WaitingGroup) })

export const NewSubscription = Schema.Struct({
  client_id: Schema.String,
  ...tenantQuery,
  topic_filter: Schema.String,
  qos: Schema.optional(Schema.Literals([0, 1, 2])),
  no_local: Schema.optional(Schema.Boolean),
  retain_as_published: Schema.optional(Schema.Boolean),
  /** With 0 the broker sends retained messages, with 1 only for a new subscription, and with 2 never. */
  retain_handling: Schema.optional(Schema.Literals([0, 1, 2])),
  identifier: Schema.optional(Schema.Int.check(Schema.isBetween({ minimum: 0, maximum: 268_435_455 })))
})

export type ListedSubscription = typeof ListedSubscription.Type

export const SubscriptionsApi = group("subscriptions", {
  prefix: "/api/v1/subscriptions",
  summary: "Subscriptions",
  description: "The subscriptions of the sessions on this node."
}, [
  HttpApiEndpoint.get("list", "/", {
    query: SubscriptionsQuery.fields,
    success: SubscriptionsPage,
    error: [Invalid, NotFound]
  })
    .pipe(declared({
      summary: "List the subscriptions",
      description:
        `Filters by client, topic filter, QoS and shared group. prefix and search apply to the topic filter. ${paging}`,
      forTenants: "Only the tenant's clients and topics.",
      combining: mergedPages
    })),
  HttpApiEndpoint.get("waiting", "/waiting", {
    query: { ...pageQuery, ...tenantQuery },
    success: WaitingGroupsPage,
    error: [Invalid, NotFound]
  }).pipe(
    declared({
      summary: "List the shared groups for which messages wait",
      description: `In a cluster a group has one row for each node on which messages wait. ${paging}`,
      forTenants: "Only groups with a member of the tenant.",
      combining: mergedPages
    })
  ),
  HttpApiEndpoint.post("add", "/", {
    payload: NewSubscription,
    success: ListedSubscription,
    error: [NotFound, Refused]
  }).pipe(declared({
    summary: "Subscribe a client",
    description:
      "Adds a subscription as if the client had sent it. The access rules of the client do not apply at first. They apply when the client connects again or the rules change. The filter includes the mount point of the client.",
    forTenants: "Only the tenant's clients and topics.",
    combining: holder
  })),
  HttpApiEndpoint.delete("remove", "/", {
    ...previewedChange,
    query: { client_id: Schema.String, topic_filter: Schema.String, ...tenantQuery, ...previewQuery }
  }).pipe(declared({
    summary: "Unsubscribe a client",
    description:
      `Removes a subscription as if the client had sent UNSUBSCRIBE. The queue of a shared group ends with its last member. ${aboutPreview}`,
    forTenants: "Only the tenant's clients and topics.",
    combining: holder
  }))
])
