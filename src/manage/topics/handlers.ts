// Lists topic filters and their subscribers. It reads the subscriptions of the sessions, because these can be read in
// slices while they change. The table of the router cannot.
import { Effect } from "effect"
import { isOfClient, shownId } from "../../config/sessionIds.ts"
import type { TopicName, TopicTable } from "../../mqtt/TopicTable.ts"
import type { Matches } from "../../router/Matches.ts"
import type { Route } from "../../router/Route.ts"
import type { Subscription } from "../../router/Subscription.ts"
import { Invalid } from "../errors.ts"
import type { Handlers } from "../server/Handlers.ts"
import { nodeName } from "../server/ManagedNode.ts"
import { atMost, pageResponse } from "../server/pageResponse.ts"
import { subscriptionsOf } from "../subscriptions/handlers.ts"
import type { TopicsApi } from "./api.ts"

export const handlers: Handlers<typeof TopicsApi> = (node) => {
  const { services: { router, topics }, sessions } = node
  return {
    list: ({ query }) =>
      pageResponse(node, "topics", query, () => ({
        entries: subscriptionsOf(atMost(sessions.size, sessions.all())),
        // Other nodes have the same filters, and their lists are merged with this one.
        nameOf: ({ subscription }) => `${filterOf(subscription)}\0${nodeName(node)}`,
        searchedOf: ({ subscription }) => filterOf(subscription),
        counts: ({ clientId, subscription: { filter, local, topicFilter } }) => {
          const first = router.useOf(filter, local)?.first
          return first?.subscriber.clientId === clientId && first.topicFilter === topicFilter
        },
        rowOf: ({ subscription }) => {
          const { sharedSubscribers = 0, subscribers = 0 } = router.useOf(subscription.filter, subscription.local) ??
            {}
          return {
            topic_filter: filterOf(subscription),
            subscribers,
            shared_subscribers: sharedSubscribers
          }
        }
      })),
    match: Effect.fnUntraced(function* ({ query }) {
      const topicName = yield* nameOf(topics, query.topic)
      return yield* pageResponse(node, "receivers", query, () => ({
        entries: routesOf(router.match(topicName)),
        nameOf: ({ group, subscriber, topicFilter }) =>
          `${shownId(subscriber.clientId)}\0${group === undefined ? "" : topicFilter}`,
        searchedOf: ({ subscriber }) => shownId(subscriber.clientId),
        // A subscription that has ended in between has no client any more.
        matches: ({ subscriber }) => subscriber.clientId !== "" && isOfClient(subscriber.clientId),
        rowOf: ({ group, qos, subscriber, topicFilter }) => ({
          client_id: shownId(subscriber.clientId),
          connected: subscriber.connected,
          topic_filter: topicFilter,
          qos,
          group: group?.name ?? null
        })
      }))
    })
  }
}

const filterOf = ({ filter, local }: Subscription): string => local ? `$local/${filter}` : filter

const nameOf = (topics: TopicTable, topic: string): Effect.Effect<TopicName, Invalid> =>
  Effect.try({
    try: () => topics.of(topic),
    catch: () =>
      new Invalid({ message: `topic: expected a topic name without wildcards, not ${JSON.stringify(topic)}` })
  })

function* routesOf({ groups, routes }: Matches): Iterable<Route> {
  yield* routes
  for (const group of groups) yield* atMost(group.size, group.routes)
}
