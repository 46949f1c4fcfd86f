// Lists topic filters and their subscribers. It reads the subscriptions of the sessions, because these can be read in
// slices while they change. The table of the router cannot.
import { Effect } from "effect"
import type { Work } from "../../base/otp/inSlices.ts"
import { getOrInsert } from "../../base/std/collections.ts"
import type { Matches } from "../../broker/router/Matches.ts"
import type { Route } from "../../broker/router/Route.ts"
import type { Subscription } from "../../broker/router/Subscription.ts"
import { isOfClient, shownId } from "../../config/sessionIds.ts"
import type { TopicName, TopicTable } from "../../mqtt/TopicTable.ts"
import { Invalid } from "../errors.ts"
import { type Scope, scopeOf } from "../Scope.ts"
import type { Handlers } from "../server/Handlers.ts"
import { nodeName, type Parts, runInSlices } from "../server/NodeParts.ts"
import { atMost, pageResponse } from "../server/pageResponse.ts"
import { subscriptionsOf } from "../subscriptions/handlers.ts"
import type { ListedTopic, TopicsApi } from "./api.ts"

export const handlers: Handlers<
  typeof TopicsApi,
  Parts<"builtIn" | "currentSettings" | "scheduler" | "services" | "sessions">
> = (node) => {
  const { services: { router, topics }, sessions } = node
  return {
    list: Effect.fnUntraced(function* ({ query }) {
      const scope = yield* scopeOf(node, query)
      if (scope.tenant !== undefined) {
        const rows = yield* runInSlices(node, () => filtersOfTenant(node, scope))
        return yield* pageResponse(node, "topics", query, () => ({
          entries: rows,
          nameOf: ({ topic_filter }) => `${topic_filter}\0${nodeName(node)}`,
          searchedOf: ({ topic_filter }) => topic_filter,
          rowOf: (row) => row
        }))
      }
      return yield* pageResponse(node, "topics", query, () => ({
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
      }))
    }),
    match: Effect.fnUntraced(function* ({ query }) {
      const scope = yield* scopeOf(node, query)
      const topicName = yield* nameOf(topics, scope, query.topic)
      return yield* pageResponse(node, "receivers", query, () => ({
        entries: routesOf(router.match(topicName)),
        nameOf: ({ group, subscriber, topicFilter }) =>
          `${scope.position(subscriber.clientId)}\0${group === undefined ? "" : scope.shownFilter(topicFilter)}`,
        searchedOf: ({ subscriber }) => shownId(subscriber.clientId),
        // A subscription that has ended in between has no client any more.
        matches: ({ subscriber: { clientId } }) => clientId !== "" && isOfClient(clientId) && scope.has(clientId),
        rowOf: ({ group, qos, subscriber, topicFilter }) => ({
          ...scope.client(subscriber.clientId),
          connected: subscriber.connected,
          topic_filter: scope.shownFilter(topicFilter),
          qos,
          group: group?.name ?? null
        })
      }))
    })
  }
}

const filterOf = ({ filter, local }: Subscription): string => local ? `$local/${filter}` : filter

/** The router's counts include the operator's subscribers. */
function* filtersOfTenant(node: Parts<"sessions">, scope: Scope): Work<Iterable<ListedTopic>> {
  const rows = new Map<string, { topic_filter: string; subscribers: number; shared_subscribers: number }>()
  for (const one of subscriptionsOf(scope.sessions(node))) {
    yield 1
    if (one === undefined) continue
    const topic_filter = scope.shownFilter(filterOf(one.subscription))
    const row = getOrInsert(rows, topic_filter, () => ({ topic_filter, subscribers: 0, shared_subscribers: 0 }))
    row[one.subscription.group === undefined ? "subscribers" : "shared_subscribers"]++
  }
  return rows.values()
}

const nameOf = (topics: TopicTable, scope: Scope, topic: string): Effect.Effect<TopicName, Invalid> =>
  Effect.try({
    try: () => topics.of(scope.topic(topic)),
    catch: () =>
      new Invalid({ message: `topic: expected a topic name without wildcards, not ${JSON.stringify(topic)}` })
  })

function* routesOf({ groups, routes }: Matches): Iterable<Route> {
  yield* routes
  for (const group of groups) yield* atMost(group.size, group.routes)
}
