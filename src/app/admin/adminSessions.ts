// Lists and changes sessions and their subscriptions for the management API. It reads plain values. Changes run in the
// turn of the session, and the answer comes when they are on disk.
import { Effect } from "effect"
import type { AdminSessions, AdminSubscriptions } from "../../admin/AdminNode.ts"
import { Refused } from "../../manage/faults.ts"
import type { ListedSession, ListedSubscription } from "../../admin/sessionsApi.ts"
import { shownId } from "../../config/sessionIds.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import { ReasonCode, reasonName } from "../../mqtt/ReasonCode.ts"
import type { SteadyClock } from "../../otp/SteadyClock.ts"
import type { Subscription } from "../../router/Subscription.ts"
import { AdministratorRequest, type ConnectionEvent } from "../../session/ClientConnection.ts"
import type { Session } from "../../session/Session.ts"
import type { Sessions } from "../../session/Sessions.ts"
import type { Journal } from "../../store/Journal.ts"
import { secondsOf, subscriptionRow } from "../../manage/clients/handlers.ts"
import { awaitDisk } from "./awaitDisk.ts"
import { logChange } from "./logChange.ts"
import { atMost, checkCursor, makePage } from "../../manage/server/makePage.ts"
import type { InSlices } from "../../manage/server/pageAnswer.ts"

interface Parts {
  readonly sessions: Sessions
  readonly clock: SteadyClock
  readonly inSlices: InSlices
  readonly journal: Journal
  readonly log: EventLog
}

/** `emqttd ctl` waits at most ten seconds for an answer. */
const longestMillis = 8_000

export const adminSessions = ({ clock, inSlices, journal, log, sessions }: Parts): AdminSessions => ({
  list: (query) =>
    Effect.gen(function* () {
      yield* checkCursor(query)
      const { connected, sort, user_name } = query
      return yield* inSlices(() =>
        makePage(query, {
          entries: atMost(sessions.clientCount, sessions.ofClients()),
          nameOf: ({ clientId }) => shownId(clientId),
          keyOf: sort === "owed" ? ({ owed }) => owed : sort === "expires_at"
            // Cursors are JSON, which has no Infinity.
            ? ({ details }) => Math.min(clock.toSystemTime(details.expiresAt), Number.MAX_SAFE_INTEGER)
            : undefined,
          matches: (session) =>
            !session.isFinished &&
            (connected === undefined || isConnected(session) === (connected === "true")) &&
            (user_name === undefined || session.userName === user_name),
          rowOf: (session) => sessionRow(session, clock)
        })
      )
    }),
  end: (clientId) =>
    Effect.gen(function* () {
      const session = sessions.ofClient(clientId)
      if (session === undefined || session.isFinished) return undefined
      const batch = yield* answered<number>((answer) => {
        session.command({ _tag: "Step", run: () => answer(session.forget()) })
        session.command({
          _tag: "End",
          reasonCode: ReasonCode.AdministrativeAction,
          reason: "ended by the administrator"
        })
      })
      yield* logChange(log, "session ended by the administrator", { client_id: clientId })
      yield* awaitDisk(journal, batch)
      return true
    })
})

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
      const event = yield* answered<ConnectionEvent>((answer) =>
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
      const event = yield* answered<ConnectionEvent>((answer) =>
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

/** Waits for the answer of a session. A session that ends at the same time may give none. */
const answered = <A>(ask: (answer: (value: A) => void) => void): Effect.Effect<A, Refused> =>
  Effect.callback<A>((resume) => ask((value) => resume(Effect.succeed(value)))).pipe(
    // The answer comes inside the turn of the session. The caller must continue in its own turn.
    Effect.ensuring(Effect.yieldNow),
    Effect.timeoutOrElse({
      duration: longestMillis,
      orElse: () =>
        Effect.fail(new Refused({ message: "the session has not answered. It may have ended: look again." }))
    })
  )

const granted = (event: ConnectionEvent): Effect.Effect<void, Refused> => {
  const code = "reasonCodes" in event ? event.reasonCodes[0] ?? 0 : "reasonCode" in event ? event.reasonCode : 0
  if (code < 0x80) return Effect.void
  const detail = "reason" in event
    ? event.reason
    : `${reasonName(code)}. The log names the setting, if one is the reason.`
  return Effect.fail(new Refused({ message: `the session refuses the request: ${detail}` }))
}

const isConnected = ({ client }: Session): boolean => client !== null && client.accepting

const sessionRow = (session: Session, clock: SteadyClock): ListedSession => {
  const { expiresAt } = session.details
  return {
    client_id: shownId(session.clientId),
    user_name: session.userName ?? null,
    connected: isConnected(session),
    stored: session.durable !== null,
    expiry_seconds: secondsOf(session.expiryMillis),
    expires_at: expiresAt === Infinity ? null : clock.toSystemTime(expiresAt),
    subscriptions: session.subscriptions?.size ?? 0,
    owed: session.owed
  }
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
