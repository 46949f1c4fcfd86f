// Lists and changes sessions and their subscriptions for the management API. It reads plain values. Changes run in the
// turn of the session, and the answer comes when they are on disk.
import { Effect } from "effect"
import type { AdminSubscriptions } from "../../admin/AdminNode.ts"
import { Refused } from "../../manage/faults.ts"
import type { ListedSubscription } from "../../admin/sessionsApi.ts"
import { shownId } from "../../config/sessionIds.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import { reasonName } from "../../mqtt/ReasonCode.ts"
import type { SteadyClock } from "../../otp/SteadyClock.ts"
import type { Subscription } from "../../router/Subscription.ts"
import { AdministratorRequest, type ConnectionEvent } from "../../session/ClientConnection.ts"
import type { Session } from "../../session/Session.ts"
import type { Sessions } from "../../session/Sessions.ts"
import type { Journal } from "../../store/Journal.ts"
import { subscriptionRow } from "../../manage/clients/handlers.ts"
import { logChange } from "./logChange.ts"
import { atMost, checkCursor, makePage } from "../../manage/server/makePage.ts"
import type { InSlices } from "../../manage/server/pageAnswer.ts"
import { askSession } from "../../manage/sessions/handlers.ts"

interface Parts {
  readonly sessions: Sessions
  readonly clock: SteadyClock
  readonly inSlices: InSlices
  readonly journal: Journal
  readonly log: EventLog
}

export const adminSubscriptions = ({ inSlices, log, sessions }: Parts): AdminSubscriptions => ({
  list: (query) =>
    Effect.gen(function* () {
      yield* checkCursor(query)
      const { client_id, group, qos, sort, topic_filter } = query
      return yield* inSlices(() =>
        makePage(query, {
          entries: subscriptionsOf(sessionsOfClients(sessions, client_id)),
          // U+0000 is not allowed in client ids, so the pairs are in the order of the client ids.
          nameOf: ({ clientId, subscription }) => `${shownId(clientId)}\0${subscription.topicFilter}`,
          searchedOf: ({ subscription }) => subscription.topicFilter,
          keyOf: sort === "topic_filter" ? ({ subscription }) => subscription.topicFilter : undefined,
          matches: ({ subscription }) =>
            (topic_filter === undefined || subscription.topicFilter === topic_filter) &&
            (qos === undefined || subscription.qos === qos) &&
            (group === undefined || subscription.group === group),
          rowOf: ({ clientId, subscription }) => listed(clientId, subscription)
        })
      )
    }),
  add: (wanted) =>
    Effect.gen(function* () {
      const { client_id, identifier = 0, qos = 0, topic_filter } = wanted
      const session = sessions.ofClient(client_id)
      if (session === undefined || session.isFinished) return undefined
      const event = yield* askSession<ConnectionEvent>((answer) =>
        session.command({
          _tag: "Subscribe",
          connection: new AdministratorRequest(answer),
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
      yield* logChange(log, "client subscribed by the administrator", { client_id, topic_filter })
      const subscription = session.subscriptions?.get(topic_filter)
      return subscription === undefined ? undefined : listed(client_id, subscription)
    }),
  remove: (client_id, topic_filter) =>
    Effect.gen(function* () {
      const session = sessions.ofClient(client_id)
      if (session?.subscriptions?.get(topic_filter) === undefined) return undefined
      const event = yield* askSession<ConnectionEvent>((answer) =>
        session.command({
          _tag: "Unsubscribe",
          connection: new AdministratorRequest(answer),
          packet: { _tag: "Unsubscribe", packetIdentifier: 0, topicFilters: [topic_filter], userProperties: [] }
        })
      )
      yield* granted(event)
      yield* logChange(log, "client unsubscribed by the administrator", { client_id, topic_filter })
      return true
    })
})

const granted = (event: ConnectionEvent): Effect.Effect<void, Refused> => {
  const code = "reasonCodes" in event ? event.reasonCodes[0] ?? 0 : "reasonCode" in event ? event.reasonCode : 0
  if (code < 0x80) return Effect.void
  const detail = "reason" in event
    ? event.reason
    : `${reasonName(code)}. The log names the setting, if one is the reason.`
  return Effect.fail(new Refused({ message: `the session refuses the request: ${detail}` }))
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
