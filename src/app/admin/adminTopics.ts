// Answers the requests of the management API about topic filters and their subscribers. It reads the subscriptions of
// the sessions, because these can be read in slices while they change. The table of the router cannot.
import { Effect } from "effect"
import type { AdminTopics } from "../../admin/AdminNode.ts"
import { Invalid } from "../../manage/faults.ts"
import { isOfClient, shownId } from "../../config/sessionIds.ts"
import type { Settings } from "../../config/Settings.ts"
import type { InSlices } from "../../manage/server/pageAnswer.ts"
import type { TopicName, TopicTable } from "../../mqtt/TopicTable.ts"
import type { Matches } from "../../router/Matches.ts"
import type { Route } from "../../router/Route.ts"
import type { Router } from "../../router/Router.ts"
import type { Subscription } from "../../router/Subscription.ts"
import type { Sessions } from "../../session/Sessions.ts"
import { subscriptionsOf } from "../../manage/subscriptions/handlers.ts"
import { atMost, checkCursor, makePage } from "../../manage/server/makePage.ts"

export interface AdminTopicsParts {
  readonly inSlices: InSlices
  readonly settings: Settings
  readonly router: Router
  readonly sessions: Sessions
  readonly topics: TopicTable
}

export const adminTopics = ({ inSlices, router, sessions, settings, topics }: AdminTopicsParts): AdminTopics => ({
  list: (query) =>
    Effect.andThen(
      checkCursor(query),
      inSlices(() =>
        makePage(query, {
          entries: subscriptionsOf(atMost(sessions.size, sessions.all())),
          // Other nodes have the same filters, and their lists are merged with this one.
          nameOf: ({ subscription }) => `${filterOf(subscription)}\0${settings.node.name}`,
          searchedOf: ({ subscription }) => filterOf(subscription),
          matches: () => true,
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
        })
      )
    ),
  match: (query) =>
    Effect.gen(function* () {
      yield* checkCursor(query)
      const topicName = yield* nameOf(topics, query.topic)
      return yield* inSlices(() =>
        makePage(query, {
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
        })
      )
    })
})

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
