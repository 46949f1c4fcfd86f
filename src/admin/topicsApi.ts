// The part of the management API for topic filters and their subscribers. Api.ts includes it.
import { Schema } from "effect"
import { HttpApiEndpoint, HttpApiGroup } from "effect/http-api"
import { about } from "./about.ts"
import { Invalid } from "../manage/faults.ts"
import { nodeField, pageFields, pageQuery, paging } from "../manage/pages.ts"

export const ListedTopic = Schema.Struct({
  ...nodeField,
  /** The filter without "$share/NAME/". */
  topic_filter: Schema.String,
  subscribers: Schema.Int,
  /** The members of all shared groups of this filter. */
  shared_subscribers: Schema.Int
})

export const TopicsPage = Schema.Struct({ ...pageFields, topics: Schema.Array(ListedTopic) })

export const TopicsQuery = Schema.Struct(pageQuery)

export const Receiver = Schema.Struct({
  ...nodeField,
  client_id: Schema.String,
  connected: Schema.Boolean,
  /** The subscription that matches. If there are several, it is the one with the highest QoS. */
  topic_filter: Schema.String,
  qos: Schema.Int,
  /** The name of the shared group. One member of a group gets the message. Null for a normal subscription. */
  group: Schema.NullOr(Schema.String)
})

export const ReceiversPage = Schema.Struct({ ...pageFields, receivers: Schema.Array(Receiver) })

export const ReceiversQuery = Schema.Struct({ ...pageQuery, topic: Schema.String })

export type ListedTopic = typeof ListedTopic.Type
export type TopicsPage = typeof TopicsPage.Type
export type TopicsQuery = typeof TopicsQuery.Type
export type Receiver = typeof Receiver.Type
export type ReceiversPage = typeof ReceiversPage.Type
export type ReceiversQuery = typeof ReceiversQuery.Type

export class TopicsApi extends HttpApiGroup.make("topics").add(
  HttpApiEndpoint.get("list", "/", { query: TopicsQuery.fields, success: TopicsPage, error: Invalid }).annotateMerge(
    about(
      "List the topic filters and their routes",
      `Answers with the number of subscribers of each filter. In a cluster each row is a route: a filter and a node that gets its messages. ${paging}`
    )
  ),
  HttpApiEndpoint.get("match", "/match", { query: ReceiversQuery.fields, success: ReceiversPage, error: Invalid })
    .annotateMerge(
      about(
        "Show who gets a message on a topic",
        `Answers with the subscribers that match. Access rules that check each message may still keep it from some of them. ${paging}`
      )
    )
).prefix("/api/v1/topics").annotateMerge(about("Topics", "The topic filters that clients have subscribed to.")) {}
