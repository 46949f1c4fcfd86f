// Lists subscriptions and the queues of shared groups, and subscribes and unsubscribes clients. A change runs in the turn
// of the session.
import { Effect } from "effect"
import { shownId } from "../../config/sessionIds.ts"
import { reasonName } from "../../mqtt/ReasonCode.ts"
import type { Subscription } from "../../router/Subscription.ts"
import { AdministratorRequest, type ConnectionEvent } from "../../session/ClientConnection.ts"
import type { Session } from "../../session/Session.ts"
import type { Sessions } from "../../session/Sessions.ts"
import { subscriptionRow } from "../clients/handlers.ts"
import { NotFound, refuse, type Refused } from "../errors.ts"
import { type Handlers, logChange, orNotFound } from "../server/Handlers.ts"
import { nodeName } from "../server/ManagedNode.ts"
import { atMost, pageResponse } from "../server/pageResponse.ts"
import { askSession, findSession, noSession } from "../sessions/handlers.ts"
import type { ListedSubscription, SubscriptionsApi } from "./api.ts"

export const handlers: Handlers<typeof SubscriptionsApi> = (node) => ({
  list: ({ query }) => {
    const { client_id, group, qos, sort, topic_filter } = query
    return pageResponse(node, "subscriptions", query, () => ({
      entries: subscriptionsOf(sessionsOfClients(node.sessions, client_id)),
      // U+0000 is not allowed in client ids, so the pairs are in the order of the client ids.
      nameOf: ({ clientId, subscription }) => `${shownId(clientId)}\0${subscription.topicFilter}`,
      searchedOf: ({ subscription }) => subscription.topicFilter,
      keyOf: sort === "topic_filter" ? ({ subscription }) => subscription.topicFilter : undefined,
      matches: ({ subscription }) =>
        (topic_filter === undefined || subscription.topicFilter === topic_filter) &&
        (qos === undefined || subscription.qos === qos) &&
        (group === undefined || subscription.group === group),
      rowOf: ({ clientId, subscription }) => listed(clientId, subscription)
    }))
  },
  waiting: ({ query }) =>
    pageResponse(node, "groups", query, () => ({
      entries: atMost(node.services.groups.size, node.services.groups.values()),
      // Other nodes have the same groups, and their lists are merged with this one.
      nameOf: ({ key }) => `${key}\0${nodeName(node)}`,
      searchedOf: ({ key }) => key,
      matches: ({ lines }) => lines.size > 0,
      rowOf: ({ key, counts, lines }) => ({
        topic_filter: key,
        messages: lines.size,
        bytes: lines.bytes,
        members: counts.all,
        connected: counts.reachable
      })
    })),
  add: Effect.fnUntraced(function* ({ payload: wanted }) {
    const { client_id, identifier = 0, qos = 0, topic_filter } = wanted
    const session = yield* findSession(node, client_id)
    const event = yield* askSession<ConnectionEvent>((respond) =>
      session.command({
        _tag: "Subscribe",
        connection: new AdministratorRequest(respond),
        packet: {
          _tag: "Subscribe",
          packetIdentifier: 0,
          subscriptions: [{
            topicFilter: topic_filter,
            qos,
            noLocal: wanted.no_local ?? false,
            retainAsPublished: wanted.retain_as_published ?? false,
            retainHandling: wanted.retain_handling ?? 0
          }],
          subscriptionIdentifier: identifier,
          userProperties: []
        }
      })
    )
    yield* granted(event)
    yield* logChange(node, "client subscribed by the administrator", { client_id, topic_filter })
    return listed(client_id, yield* orNotFound(session.subscriptions?.get(topic_filter), noSession(client_id)))
  }),
  remove: Effect.fnUntraced(function* ({ query: { client_id, topic_filter } }) {
    const session = node.sessions.ofClient(client_id)
    if (session?.subscriptions?.get(topic_filter) === undefined) {
      return yield* new NotFound({ message: `client ${client_id} has no subscription ${topic_filter}` })
    }
    const event = yield* askSession<ConnectionEvent>((respond) =>
      session.command({
        _tag: "Unsubscribe",
        connection: new AdministratorRequest(respond),
        packet: { _tag: "Unsubscribe", packetIdentifier: 0, topicFilters: [topic_filter], userProperties: [] }
      })
    )
    yield* granted(event)
    yield* logChange(node, "client unsubscribed by the administrator", { client_id, topic_filter })
  })
})

const granted = (event: ConnectionEvent): Effect.Effect<void, Refused> => {
  const code = "reasonCodes" in event ? event.reasonCodes[0] ?? 0 : "reasonCode" in event ? event.reasonCode : 0
  if (code < 0x80) return Effect.void
  const detail = "reason" in event
    ? event.reason
    : `${reasonName(code)}. The log names the setting, if one is the reason.`
  return Effect.fail(refuse(`the session refuses the request: ${detail}`))
}

interface Subscribed {
  readonly clientId: string
  readonly subscription: Subscription
}

/** `only` is a client id. */
const sessionsOfClients = (sessions: Sessions, only: string | undefined): Iterable<Session> => {
  if (only === undefined) return atMost(sessions.clientCount, sessions.ofClients())
  const one = sessions.ofClient(only)
  return one === undefined ? [] : [one]
}

/** A session may have a million subscriptions, so each of them is a step. */
export function* subscriptionsOf(sessions: Iterable<Session>): Iterable<Subscribed | undefined> {
  for (const { clientId, subscriptions } of sessions) {
    yield undefined
    if (subscriptions === null) continue
    for (const subscription of atMost(subscriptions.size, subscriptions.values())) yield { clientId, subscription }
  }
}

const listed = (clientId: string, subscription: Subscription): ListedSubscription => ({
  client_id: shownId(clientId),
  ...subscriptionRow(subscription)
})
