// Lists subscriptions and the queues of shared groups, and subscribes and unsubscribes clients. A change runs in the turn
// of the session.
import { Effect } from "effect"
import type { Subscription } from "../../broker/router/Subscription.ts"
import { AdministratorRequest, type ConnectionEvent } from "../../broker/session/ClientConnection.ts"
import type { Session } from "../../broker/session/Session.ts"
import { reasonName } from "../../mqtt/ReasonCode.ts"
import { subscriptionRow } from "../clients/handlers.ts"
import { NotFound, refuse, type Refused } from "../errors.ts"
import { previewOf } from "../preview/Preview.ts"
import { previewed } from "../preview/previewChange.ts"
import { seesQueue } from "../queues/groupOwnership.ts"
import { LeavingMembers } from "../queues/LeavingMembers.ts"
import { requireUnreserved } from "../reservedTopics.ts"
import { type Scope, scopeOf } from "../Scope.ts"
import { type Handlers, logChange, orNotFound } from "../server/Handlers.ts"
import { nodeName, type Parts } from "../server/NodeParts.ts"
import { atMost, pageResponse } from "../server/pageResponse.ts"
import { askSession, findSession, noSession } from "../sessions/handlers.ts"
import type { ListedSubscription, SubscriptionsApi } from "./api.ts"

type Needs = Parts<"auditLog" | "builtIn" | "currentSettings" | "log" | "rules" | "scheduler" | "services" | "sessions">

export const handlers: Handlers<typeof SubscriptionsApi, Needs> = (node) => ({
  list: Effect.fnUntraced(function* ({ query }) {
    const { client_id, group, qos, sort, topic_filter } = query
    const scope = yield* scopeOf(node, query)
    const filterOf = ({ subscription }: Subscribed) => scope.shownFilter(subscription.topicFilter)
    return yield* pageResponse(node, "subscriptions", query, () => ({
      entries: subscriptionsOf(sessionsOfClients(node, scope, client_id)),
      // U+0000 is not allowed in client ids, so the pairs are in the order of the client ids.
      nameOf: (one) => `${scope.position(one.clientId)}\0${filterOf(one)}`,
      searchedOf: filterOf,
      keyOf: sort === "topic_filter" ? filterOf : undefined,
      matches: (one) =>
        (topic_filter === undefined || filterOf(one) === topic_filter) &&
        (qos === undefined || one.subscription.qos === qos) &&
        (group === undefined || one.subscription.group === group),
      rowOf: ({ clientId, subscription }) => listed(scope, node.sessions.get(clientId), clientId, subscription)
    }))
  }),
  waiting: Effect.fnUntraced(function* ({ query }) {
    const scope = yield* scopeOf(node, query)
    return yield* pageResponse(node, "groups", query, () => ({
      entries: atMost(node.services.groups.size, node.services.groups.values()),
      // Other nodes have the same groups, and their lists are merged with this one.
      nameOf: ({ key }) => `${scope.shownFilter(key)}\0${nodeName(node)}`,
      searchedOf: ({ key }) => scope.shownFilter(key),
      matches: (queue) => queue.subQueues.size > 0 && scope.hasFilter(queue.key) && seesQueue(scope, queue),
      rowOf: ({ key, counts, subQueues }) => ({
        topic_filter: scope.shownFilter(key),
        messages: subQueues.size,
        bytes: subQueues.bytes,
        members: counts.all,
        connected: counts.reachable
      })
    }))
  }),
  add: Effect.fnUntraced(function* ({ payload: wanted }) {
    const { identifier = 0, qos = 0 } = wanted
    const scope = yield* scopeOf(node, wanted)
    const [client_id, topic_filter] = [scope.idOf(wanted.client_id), scope.filter(wanted.topic_filter)]
    yield* requireUnreserved(node, scope, "subscribe", wanted.topic_filter)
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
    const subscription = yield* orNotFound(session.subscriptions?.get(topic_filter), noSession(client_id))
    return listed(scope, session, client_id, subscription)
  }),
  remove: Effect.fnUntraced(function* ({ query }) {
    const scope = yield* scopeOf(node, query)
    const [client_id, topic_filter] = [scope.idOf(query.client_id), scope.filter(query.topic_filter)]
    const session = node.sessions.ofClient(client_id)
    if (session?.subscriptions?.get(topic_filter) === undefined) {
      return yield* new NotFound({ message: `client ${query.client_id} has no subscription ${query.topic_filter}` })
    }
    const preview = previewOf([new LeavingMembers().add(session, [topic_filter]).cost])
    const unsubscribe = askSession<ConnectionEvent>((respond) =>
      session.command({
        _tag: "Unsubscribe",
        connection: new AdministratorRequest(respond),
        packet: { _tag: "Unsubscribe", packetIdentifier: 0, topicFilters: [topic_filter], userProperties: [] }
      })
    )
    const record = () => logChange(node, "client unsubscribed by the administrator", { client_id, topic_filter })
    return yield* previewed(query, preview, unsubscribe.pipe(Effect.flatMap(granted), Effect.flatMap(record)))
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
const sessionsOfClients = (
  node: Parts<"sessions">,
  scope: Scope,
  only: string | undefined
): Iterable<Session | undefined> =>
  only === undefined ? scope.sessions(node) : [node.sessions.ofClient(scope.idOf(only))]

/** A session may have a million subscriptions, so each of them is a step. */
export function* subscriptionsOf(sessions: Iterable<Session | undefined>): Iterable<Subscribed | undefined> {
  for (const session of sessions) {
    yield undefined
    if (session === undefined || session.subscriptions === null) continue
    const { clientId, subscriptions } = session
    for (const subscription of atMost(subscriptions.size, subscriptions.values())) yield { clientId, subscription }
  }
}

const listed = (
  scope: Scope,
  session: Session | undefined,
  clientId: string,
  subscription: Subscription
): ListedSubscription => ({
  ...scope.client(clientId),
  ...subscriptionRow(scope, session, subscription)
})
