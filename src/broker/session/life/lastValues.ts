// Makes sure that the client of a session ends with the last value of each retained topic that it has subscribed to.
// These functions note in OwedStates.ts what the client may lack, store that with the session, and have it sent after
// the queue (outgoing/LastValues.ts). They run in the session's turn, but `mayMiss` may also run in a publisher's.
// Nobody acknowledges QoS 0, and a link may be dead long before that is noticed. So a value counts as delivered only if
// the client has sent DISCONNECT afterwards, or if its connection has outlived the `doubtMillis`.
// Invariant: the session's row covers all that the client may lack, also that of a client that is still connected.
import { kindOf } from "../../../config/sessionIds.ts"
import type { Message } from "../../../mqtt/Message.ts"
import type { QoS } from "../../../mqtt/Packet.ts"
import type { OwedRow, SessionRow, SubscriptionRow } from "../../../store/Engine.ts"
import { type MissCause, Route } from "../../router/Route.ts"
import type { Subscription } from "../../router/Subscription.ts"
import type { ClientConnection } from "../ClientConnection.ts"
import { leftAtOf } from "../DurableState.ts"
import {
  hasRetained,
  isCurrent,
  isMissed,
  LastValues,
  type Missed,
  only,
  qosFor,
  type ValueSession
} from "../outgoing/LastValues.ts"
import { OwedStates } from "../outgoing/OwedStates.ts"
import type { Replay } from "../outgoing/RetainedDeliveries.ts"
import type { SessionView } from "../SessionView.ts"
import type { Subscriptions } from "../subscriptions/Subscriptions.ts"

export interface StateSession extends SessionView, Pick<ValueSession, "expectsMessages" | "retained"> {
  save(): void
  /** Records the session's row in its next turn, once for many changes. Nobody waits for the commit. */
  saveSoon(): void
  /** Set if the client confirms what it has read, as the remote broker of a bridge does. It has all earlier values. */
  readonly unconfirmedSince?: number
}

/** How long a message may stay in the buffers of a slow link, in ms. */
const bufferedMillis = 120_000
/** Two nodes see the same message at times that differ by its way between them. In ms. */
const transitMillis = 1_000
/** The limits for the deleted topics of one session, in characters. */
const clientDeletions = 16 * 1024
const bridgeDeletions = 256 * 1024
/** A session with at most this many subscriptions looks this many steps into the tree before it begins a search. */
const fewSubscriptions = 16
const fewSteps = 64

/** How long the link may be dead before its keep-alive shows that. */
const doubtMillis = ({ keepAliveSeconds }: ClientConnection): number =>
  keepAliveSeconds === 0 ? Infinity : keepAliveSeconds * 1500 + bufferedMillis

/** The session of a message rule has results instead of messages. */
const getsValues = ({ clientId }: StateSession): boolean => kindOf(clientId) !== "rule"

const owedOf = (subscriptions: Subscriptions): OwedStates =>
  typeof subscriptions.owed === "number" ? subscriptions.owed = new OwedStates(subscriptions.owed) : subscriptions.owed

/** Most sessions need only a number. */
const shrink = (subscriptions: Subscriptions): void => {
  const { owed } = subscriptions
  if (typeof owed !== "number" && owed.hasOnlySince) subscriptions.owed = owed.since
}

const searchOf = ({ lazyOutgoing }: StateSession): LastValues | undefined => {
  const missed = lazyOutgoing?.retained?.missed
  return missed instanceof LastValues && !missed.isDone ? missed : undefined
}

// --- the store and other nodes ---------------------------------------------------------------------------------------

/** The time from which on the client would lack values if its link were dead. */
const doubtedSince = (session: StateSession, client: ClientConnection): number => {
  const { services: { scheduler: { now } }, unconfirmedSince } = session
  if (unconfirmedSince !== undefined) return Math.min(unconfirmedSince, now + 1)
  return client.connectedAt > 0 ? Math.max(client.connectedAt, now - doubtMillis(client)) : now
}

/** A waiting value with QoS 0 is in no store. A value in flight is repeated, perhaps after a later one with QoS 0. */
const waitingSince = ({ lazyOutgoing: outgoing }: StateSession): number => {
  let since = Infinity
  if (outgoing === null) return since
  for (const { message } of outgoing.inflight.unordered()) {
    if (message?.retain === true) since = Math.min(since, message.receivedAt)
  }
  for (const { message, route } of outgoing.queue.qos0Size === 0 ? [] : outgoing.queue.toArray()) {
    if (message.retain && (message.qos === 0 || route.qos === 0)) since = Math.min(since, message.receivedAt)
  }
  return since
}

export const owedColumn = (session: StateSession): Pick<SessionRow, "owed"> => {
  const { client, subscriptions } = session
  if (!getsValues(session)) return {}
  const owed = subscriptions?.owed ?? Infinity
  const doubted = client === null ? Infinity : Math.min(doubtedSince(session, client), waitingSince(session))
  if (typeof owed !== "number") return { owed: owed.row(Math.min(owed.since, doubted)) }
  return Math.min(owed, doubted) === Infinity ? {} : { owed: { since: Math.min(owed, doubted) } }
}

/** Takes what the session owed before a restart, or on another node. Call it when the session has its subscriptions. */
export const restoreOwed = (
  session: StateSession,
  row: Omit<SessionRow, "session">,
  rows: ReadonlyArray<Omit<SubscriptionRow, "session">>,
  hasMoved: boolean
): void => {
  const { services: { scheduler }, subscriptions } = session
  if (subscriptions === null || !getsValues(session)) return
  const stored: OwedRow = row.owed ?? { since: leftAtOf(row) ?? Infinity }
  const { droppedSince = Infinity, since = Infinity } = stored
  const margin = hasMoved ? transitMillis : 0
  const owed = owedOf(subscriptions)
  owed.include({ ...stored, since: since - margin, droppedSince: droppedSince - margin }, scheduler.now)
  for (const { owedQos, topicFilter } of rows) {
    if (owedQos !== undefined) (owed.replays ??= new Map()).set(topicFilter, owedQos === 0 ? 0 : 2)
  }
  if (searchOf(session) === undefined) shrink(subscriptions)
  if (!hasMoved) return
  session.save()
  if (session.client !== null) sendOwed(session)
}

// --- the connection comes and goes -----------------------------------------------------------------------------------

/** A client has attached. */
export const sendOwed = (session: StateSession): void => {
  const { subscriptions } = session
  if (subscriptions === null || subscriptions.owed === Infinity) return
  const owed = owedOf(subscriptions)
  for (const [topicFilter, qos] of owed.replays ?? []) {
    const subscription = subscriptions.get(topicFilter)
    if (subscription === undefined) owed.replays?.delete(topicFilter)
    else if (session.lazyOutgoing?.retained?.replayOf(topicFilter) === undefined) replay(session, subscription, qos)
    else beginReplay(session, subscription)
  }
  const missed = { since: owed.since, droppedSince: owed.droppedSince, fromSequence: 0, toSequence: Infinity }
  if (owed.deletions !== null || mayFind(session, subscriptions, missed)) return search(session, owed).add(missed)
  if (searchOf(session) !== undefined) return
  owed.since = owed.droppedSince = Infinity
  shrink(subscriptions)
}

/** Most clients have missed nothing, and their sessions need no `Outgoing` to find that out. */
const mayFind = (session: StateSession, subscriptions: Subscriptions, missed: Missed): boolean => {
  if (Math.min(missed.since, missed.droppedSince) > session.services.retainer.newestAt) return session.expectsMessages
  if (subscriptions.size > fewSubscriptions || session.expectsMessages) return true
  for (const subscription of subscriptions.values()) {
    if (!hasRetained(subscription)) continue
    const cursor = only(session.retained(subscription.filter), (one) => isMissed(session, missed, one, subscription))
    if (cursor.next(fewSteps) !== undefined || !cursor.done) return true
  }
  return false
}

/** The client is about to be detached. `hasSaidSo`: it has sent DISCONNECT. */
export const noteLeaving = (session: StateSession, client: ClientConnection, hasSaidSo: boolean): void => {
  const { lazyOutgoing: outgoing, services: { scheduler: { now } }, subscriptions } = session
  if (subscriptions === null || !getsValues(session)) return
  const isSure = hasSaidSo && (outgoing?.queue.qos0Size ?? 0) === 0
  if (typeof subscriptions.owed !== "number") confirm(session, subscriptions.owed, isSure ? Infinity : undefined)
  outgoing?.retained?.detach(!hasSaidSo)
  const since = Math.min(hasSaidSo ? now + 1 : doubtedSince(session, client), waitingSince(session))
  const { owed } = subscriptions
  if (typeof owed === "number") subscriptions.owed = Math.min(owed, since)
  else {
    owed.since = Math.min(owed.since, since)
    owed.sentAt = Infinity
    shrink(subscriptions)
  }
}

/** The client has read all that was sent before this time. */
export const confirmValues = (session: StateSession, before: number): void => {
  const owed = session.subscriptions?.owed
  if (typeof owed === "object") confirm(session, owed, before)
}

/** Forgets what was sent before this time. By default that is the time before which the link has worked for sure. */
const confirm = (session: StateSession, owed: OwedStates, before?: number): void => {
  const { client, lazyOutgoing, services: { scheduler: { now } } } = session
  if (client === null || searchOf(session) !== undefined || (lazyOutgoing?.queue.qos0Size ?? 0) > 0) return
  if (owed.sentAt >= (before ?? now - doubtMillis(client))) return
  owed.confirm()
  for (const [topicFilter, qos] of owed.replays ?? []) {
    if (qos === 0 && lazyOutgoing?.retained?.replayOf(topicFilter) === undefined) {
      oweReplay(session, topicFilter, undefined)
    }
  }
}

// --- messages that the client may miss -------------------------------------------------------------------------------

export const mayMiss = (session: StateSession, message: Message, qos: number, cause: MissCause): void => {
  const { client, services: { cluster, counters, retainer, scheduler }, subscriptions } = session
  if (subscriptions === null || message.topicName.isSystem || session.isFinished || !getsValues(session)) return
  const isOnItsWay = cause === "unconfirmed" && client !== null
  if (isOnItsWay && session.expiryMillis === 0) return
  const margin = cluster.reconciler === null ? 0 : transitMillis
  // An absent client lacks the values since it has left anyway, so most messages need no look-up.
  const isCovered = typeof subscriptions.owed === "number" && subscriptions.owed <= message.receivedAt
  if (isCovered && client === null && qos === 0 && margin === 0 && message.payloadLength > 0) return
  const current = retainer.get(message.topic)
  const isLast = isCurrent(retainer, message)
  // The later value comes to this session too.
  if (qos > 0 && !isLast && (current?.receivedAt ?? 0) > message.receivedAt + margin) return
  const isDeletion = message.payloadLength === 0 && cause !== "repeated"
  const keptAt = isLast ? current?.receivedAt ?? Infinity : message.receivedAt - margin
  const at = isDeletion ? Infinity : Math.min(message.receivedAt, keptAt)
  if (client === null && qos === 0 && !isDeletion && typeof subscriptions.owed === "number") {
    if (at < subscriptions.owed) session.saveSoon()
    subscriptions.owed = Math.min(subscriptions.owed, at)
    return
  }
  const owed = owedOf(subscriptions)
  confirm(session, owed)
  const missed = {
    since: qos === 0 ? at : Infinity,
    droppedSince: qos > 0 ? at : Infinity,
    fromSequence: current === message || !isLast ? message.sequence : current?.sequence ?? Infinity,
    toSequence: cause === "unrouted" ? message.sequence : Infinity
  }
  if (isDeletion || missed.since < owed.since || missed.droppedSince < owed.droppedSince) session.saveSoon()
  owed.since = Math.min(owed.since, missed.since)
  owed.droppedSince = Math.min(owed.droppedSince, missed.droppedSince)
  if (isDeletion) {
    const forgotten = owed.addDeletion(message.topic, session.isOfClient ? clientDeletions : bridgeDeletions)
    if (!isOnItsWay) counters.retained_deletions_forgotten_total += forgotten
  }
  if (isOnItsWay) owed.sentAt = scheduler.now
  else if (client !== null) {
    search(session, owed).add(missed, message.topic)
    session.wake()
  }
}

const search = (session: StateSession, owed: OwedStates): LastValues => {
  owed.sentAt = Infinity
  return session.outgoing.retainedDeliveries.missed = searchOf(session) ?? new LastValues(session, owed, (values) => {
    // The queue has the values with QoS 1 and 2 now.
    if (owed.droppedSince < Infinity) session.saveSoon()
    owed.droppedSince = Infinity
    owed.sentAt = session.services.scheduler.now
    if (values.hasSent || session.subscriptions === null) return
    owed.since = Infinity
    shrink(session.subscriptions)
  })
}

// --- the retained messages of new subscriptions ----------------------------------------------------------------------

/** The router has a new subscription that wants retained messages. From now on, live messages do not pass them. */
export const expectReplay = (session: StateSession, subscription: Subscription): void => {
  // A session that has nothing to send needs no `Outgoing`.
  if (
    session.retained(subscription.filter).done || session.subscriptions?.get(subscription.topicFilter) !== subscription
  ) return
  session.outgoing.retainedDeliveries.begin(replayOf(session, subscription, 2))
  oweReplay(session, subscription.topicFilter, 2)
}

/** The client has its SUBACK, or has left before that. */
export const beginReplay = (session: StateSession, subscription: Subscription): void => {
  if (session.subscriptions?.get(subscription.topicFilter) === undefined) return
  if (session.lazyOutgoing?.retained?.replayOf(subscription.topicFilter) === undefined) {
    expectReplay(session, subscription)
  }
  const expected = session.lazyOutgoing?.retained?.replayOf(subscription.topicFilter)
  if (expected !== undefined) expected.cursor ??= session.retained(subscription.filter)
}

/** Sends the retained messages up to this QoS again, from the first one on. */
const replay = (session: StateSession, subscription: Subscription, qos: QoS): void => {
  const cursor = only(session.retained(subscription.filter), (one) => qosFor(session, one, subscription) <= qos)
  session.outgoing.retainedDeliveries.begin({ ...replayOf(session, subscription, qos), cursor })
}

const replayOf = (session: StateSession, subscription: Subscription, qos: QoS): Replay => {
  const { services: { retainer, scheduler }, services: { retainer: { lastSequence } } } = session
  return {
    cursor: null,
    route: Route.of(session, subscription, undefined),
    find: (topic) => {
      const message = retainer.get(topic)
      const isOwed = message !== undefined && message.sequence <= lastSequence &&
        qosFor(session, message, subscription) <= qos
      return isOwed ? session.retained(topic).next() : undefined
    },
    done: ({ hasSentQos0, isCut }) => {
      oweReplay(session, subscription.topicFilter, hasSentQos0 === true ? 0 : undefined)
      if (isCut === true) return replay(session, subscription, 0)
      const { subscriptions } = session
      if (subscriptions === null || typeof subscriptions.owed === "number" || searchOf(session) !== undefined) return
      subscriptions.owed.sentAt = scheduler.now
      if (subscriptions.owed.since === Infinity) shrink(subscriptions)
    }
  }
}

/** Notes up to which QoS the client may lack the retained messages of a subscription. Undefined: it has all. */
const oweReplay = (session: StateSession, topicFilter: string, qos: QoS | undefined): void => {
  const { durable, expiryMillis, subscriptions } = session
  const subscription = subscriptions?.get(topicFilter)
  if (subscriptions === null || subscription === undefined || expiryMillis === 0) return
  if (subscriptions.owedQosOf(topicFilter) === qos) return
  const replays = owedOf(subscriptions).replays ??= new Map()
  if (qos === undefined) replays.delete(topicFilter)
  else replays.set(topicFilter, qos)
  durable?.owes(subscription, qos)
}
