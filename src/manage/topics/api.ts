// The endpoints for topic filters and their subscribers.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { mergedPages } from "../combining.ts"
import { declared, group } from "../endpoint.ts"
import { Invalid, NotFound } from "../errors.ts"
import { nodeField, pageFields, pageQuery, paging, tenantOfRow, tenantQuery } from "../pages.ts"

export const ListedTopic = Schema.Struct({
  ...nodeField,
  /** The filter without "$share/NAME/". */
  topic_filter: Schema.String,
  subscribers: Schema.Int,
  /** The members of all shared groups of this filter. */
  shared_subscribers: Schema.Int
})

export const TopicsPage = Schema.Struct({ ...pageFields, topics: Schema.Array(ListedTopic) })

export const TopicsQuery = Schema.Struct({ ...pageQuery, ...tenantQuery })

export const Receiver = Schema.Struct({
  ...nodeField,
  client_id: Schema.String,
  ...tenantOfRow,
  connected: Schema.Boolean,
  /** The subscription that matches. If there are several, it is the one with the highest QoS. */
  topic_filter: Schema.String,
  qos: Schema.Int,
  /** The name of the shared group. One member of a group gets the message. Null for a normal subscription. */
  group: Schema.NullOr(Schema.String)
})

export const ReceiversPage = Schema.Struct({ ...pageFields, receivers: Schema.Array(Receiver) })

export const ReceiversQuery = Schema.Struct({ ...pageQuery, ...tenantQuery, topic: Schema.String })

export type ListedTopic = typeof ListedTopic.Type
export type TopicsQuery = typeof TopicsQuery.Type

export const TopicsApi = group("topics", {
  prefix: "/api/v1/topics",
  summary: "Topics",
  description: "The topic filters that clients have subscribed to."
}, [
  HttpApiEndpoint.get("list", "/", { query: TopicsQuery.fields, success: TopicsPage, error: [Invalid, NotFound] }).pipe(
    declared({
      summary: "List the topic filters and their routes",
      description:
        `Returns the number of subscribers of each filter. In a cluster each row is a route: a filter and a node that gets its messages. ${paging}`,
      forTenants: "Only the subscriptions of the tenant's clients.",
      combining: mergedPages
    })
  ),
  HttpApiEndpoint.get("match", "/match", {
    query: ReceiversQuery.fields,
    success: ReceiversPage,
    error: [Invalid, NotFound]
  }).pipe(
    declared({
      summary: "Show who gets a message on a topic",
      description:
        `Returns the subscribers that match. Access rules that check each message may still keep it from some of them. ${paging}`,
      forTenants: "Only the subscriptions of the tenant's clients.",
      combining: mergedPages
    })
  )
])
