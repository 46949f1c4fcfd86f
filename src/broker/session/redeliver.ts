// Queues deliveries again that the broker has given up (giveUp.ts). Each one goes only to the receiver and the user that
// have missed it, and passes the access rules of today. It joins the end of the queue, and pushes no other message out.
import { isOfClient, queueNameOf } from "../../config/sessionIds.ts"
import type { Message } from "../../mqtt/Message.ts"
import { matchesName } from "../../mqtt/topicRelations.ts"
import type { StoredDelivery } from "../../store/Engine.ts"
import { messageOf } from "../../store/storedMessage.ts"
import { groupKeyOf } from "../router/Queues.ts"
import { Route } from "../router/Route.ts"
import { followRules } from "./access/applyRules.ts"
import { clientOf } from "./access/lastClient.ts"
import { ReadAuthorizer } from "./access/ReadAuthorizer.ts"
import { deletedUserOf, epochColumn, verifiedUserOf } from "./access/sessionHolder.ts"
import { hasExpired } from "./doubt/heldMessages.ts"
import { isHeld } from "./doubt/sessionEnd.ts"
import type { Addressee } from "./giveUp.ts"
import { GroupQueue } from "./groups/GroupQueue.ts"
import { isLatestOnly, openLatest, takesPart } from "./outgoing/LatestOnly.ts"
import { sizeOf } from "./outgoing/MemoryHolder.ts"
import type { Outgoing } from "./outgoing/Outgoing.ts"
import { storedCapacityOf } from "./outgoing/queueCapacity.ts"
import type { Session } from "./Session.ts"
import type { Sessions } from "./Sessions.ts"
import type { SessionServices } from "./SessionServices.ts"

/**
 * "no_session": this node has no persistent session or group of the receiver. "busy": its queue is half full, or its
 * session is moving or being checked. Then the later deliveries are busy too, so that they keep their order.
 * "replaced": the topic is one of `queue.latest_only`, and the receiver has a newer message. "in_doubt": it may have one.
 */
export type Redelivery =
  | "queued"
  | "no_session"
  | "other_user"
  | "denied"
  | "qos_0"
  | "expired"
  | "replaced"
  | "in_doubt"
  | "busy"

export interface RedeliveryRequest {
  readonly addressee: Addressee
  readonly rows: ReadonlyArray<StoredDelivery>
  /** Changes nothing, and does not ask for room. */
  readonly isDryRun: boolean
  readonly acceptsDoubt: boolean
}

/** A client with more subscriptions gets a delivery without the identifier of a new subscription. */
const searchedSubscriptions = 1_000

/** `done` is called in the turn that has recorded the deliveries, so that the caller's changes join their batch. */
export const redeliver = (
  sessions: Sessions,
  request: RedeliveryRequest,
  done: (outcomes: ReadonlyArray<Redelivery>) => void
): void => {
  const session = sessionOf(sessions, request.addressee)
  const without = () => done(queueAll(sessions, undefined, request))
  if (session === undefined) return sessions.services.scheduler.enqueue({ run: without })
  session.command({ _tag: "Step", run: () => done(queueAll(sessions, session, request)), onEnded: without })
}

/** A bridge or a message rule has other ids on each node. A retired session of it takes no messages. */
const sessionOf = (sessions: Sessions, { isGroup, receiver }: Addressee): Session | undefined => {
  if (isGroup === true) return undefined
  if (isOfClient(receiver)) return sessions.get(receiver)
  return [...sessions.ofBridgesAndRules()].find((one) =>
    queueNameOf(one) === receiver && one.expiryMillis === Infinity && one.durable !== null
  )
}

const queueAll = (
  { services }: Sessions,
  session: Session | undefined,
  { acceptsDoubt, addressee, isDryRun, rows }: RedeliveryRequest
): ReadonlyArray<Redelivery> => {
  const { isGroup, receiver } = addressee
  const findNewer = newerFinder(services, isDryRun, acceptsDoubt)
  const toSession = session === undefined
    ? "no_session"
    : obstacleOf(session, addressee) ?? taker(session, isDryRun, findNewer)
  const queueOne = (row: StoredDelivery): Redelivery => {
    // A job begins again without its failed attempts.
    const message = messageOf({ ...row.stored, attempts: undefined }, services.topics)
    if (hasExpired(services, message)) return "expired"
    const key = isGroup === true ? receiver : isOfClient(receiver) ? groupKeyOf(row.topicFilter) : undefined
    if (key === undefined) return typeof toSession === "string" ? toSession : toSession(message, row)
    const queue = services.router.queues.open(key)
    if (queue === undefined) return "no_session"
    const newer = queue instanceof GroupQueue ? findNewer(message, queue.route, () => placesOf(queue)) : undefined
    if (newer !== undefined) return newer
    if (isDryRun) return "queued"
    if (queue.isOverfull || services.router.queues.isFull(key, message)) return "busy"
    queue.takeOver(message)
    return "queued"
  }
  let last: Redelivery | undefined
  return rows.map((row) => last = last === "busy" ? last : queueOne(row))
}

/** Where a newer message for the receiver may wait, and the clients that may have got one. */
interface Places {
  readonly queues: ReadonlyArray<Outgoing>
  readonly clients: ReadonlyArray<{ readonly clientId: string }>
}

const placesOf = ({ members, subQueues }: GroupQueue): Places => ({
  queues: subQueues.all.map(({ outgoing }) => outgoing),
  clients: [...members.all]
})

/** Returns the function that keeps a delivery from following a newer message on a topic of `queue.latest_only`. */
const newerFinder = ({ cluster, deadLetters, settings }: SessionServices, isDryRun: boolean, acceptsDoubt: boolean) => {
  const resentTopics = new Set<string>()
  return (message: Message, route: Route, places: () => Places): Redelivery | undefined => {
    const { receivedAt, topic } = message
    if (!isLatestOnly(settings.queue.latestOnly, topic)) return undefined
    const { clients, queues } = places()
    const indexes = queues.flatMap((queue) => openLatest(queue, message) ?? [])
    if (!isDryRun && indexes.some(({ isScanning }) => isScanning)) return "busy"
    // A waiting message with the same time counts as newer, unless this request has queued it.
    const isNewer = (at: number) => at > receivedAt || (at === receivedAt && !resentTopics.has(topic))
    if (indexes.some((index) => isNewer(index.newestAt(message, route)))) return "replaced"
    const sent = deadLetters.keeper?.sent
    if (clients.some(({ clientId }) => sent !== undefined && sent.newestAt(clientId, topic) > receivedAt)) {
      return "replaced"
    }
    // In a cluster, the receiver may have got one on another node.
    if (!acceptsDoubt && (cluster.reconciler !== null || sent?.knowsAllAfter(message) !== true)) return "in_doubt"
    resentTopics.add(topic)
    return undefined
  }
}

const obstacleOf = (session: Session, addressee: Addressee): Redelivery | undefined => {
  const { durable, expiryMillis, inCluster, isLeaving, movedMessages } = session
  if (durable === null || expiryMillis === 0 || isHeld(session)) return "no_session"
  if (inCluster?.isOutdated === true || inCluster?.mayBeCopy === true) return "no_session"
  if (session.isOfClient) {
    const { userEpoch = 0 } = epochColumn(session)
    const isSameUser = verifiedUserOf(session) === verifiedUserOf(addressee) && userEpoch === (addressee.userEpoch ?? 0)
    if (!isSameUser || deletedUserOf(session) !== undefined) return "other_user"
  }
  const isChanging = isLeaving || session.awaitsAck || session.resuming !== null || movedMessages?.isHolding === true
  return isChanging || !followRules(session) ? "busy" : undefined
}

/** Returns the function that queues one delivery, in the turn of the session. */
const taker = (session: Session, isDryRun: boolean, findNewer: ReturnType<typeof newerFinder>) => {
  const client = session.isOfClient ? clientOf(session) : undefined
  // The session checks only the deliveries of its present subscriptions by itself.
  const byTopic = client && new ReadAuthorizer(session, { client, denials: new Map(), checksAll: false }, null)
  return (message: Message, row: StoredDelivery): Redelivery => {
    const { durable, outgoing, services, subscriptions } = session
    const maxAgeMillis = session.client?.translation?.maxAgeOf?.(message) ?? Infinity
    if (services.scheduler.now - message.receivedAt > maxAgeMillis) return "expired"
    const subscription = subscriptionFor(session, message, row)
    if (subscription?.qos === 0 && session.isOfClient) return "qos_0"
    const route = Route.stored(session, {
      qos: subscription?.qos === 1 ? 1 : row.qos,
      retain: row.retain,
      topicFilter: subscription?.topicFilter ?? row.topicFilter,
      subscriptionIdentifiers: subscription?.subscriptionIdentifier ? [subscription.subscriptionIdentifier] : []
    })
    const isSubscribed = subscriptions?.get(route.topicFilter) !== undefined
    if (session.isOfClient && !isSubscribed && byTopic?.allows(message, route) !== true) return "denied"
    if (outgoing.acl?.allows(message, route) === false) return "denied"
    const newer = takesPart(session)
      ? findNewer(message, route, () => ({ queues: [outgoing], clients: [session] }))
      : undefined
    if (newer !== undefined) return newer
    if (isDryRun) return "queued"
    if (!hasRoom(session, message)) return "busy"
    const record = durable?.deliver(message, route, row.retain) ?? null
    if (message.receiptId !== undefined) services.observers.queued?.(session, message, route, true)
    outgoing.takeOver(message, route, record)
    // The receiver has to end on the last value of a retained topic.
    const last = message.retain ? services.retainer.get(message.topic) : undefined
    if (last !== undefined && last.receivedAt > message.receivedAt) {
      session.mayMiss(last, Math.min(last.qos, subscription?.qos ?? row.qos), "dropped")
    }
    session.wake()
    return "queued"
  }
}

const subscriptionFor = ({ subscriptions }: Session, { topic }: Message, { topicFilter }: StoredDelivery) => {
  const same = subscriptions?.get(topicFilter)
  if (same !== undefined || subscriptions === null || subscriptions.size > searchedSubscriptions) return same
  return [...subscriptions.values()].find(({ filter, group, stream }) =>
    group === undefined && stream === undefined && matchesName(filter, topic)
  )
}

/** Half of each limit stays free for new messages. */
const hasRoom = (session: Session, message: Message): boolean => {
  const { outgoing, outgoing: { pending, queuedBytes }, owner, services, services: { ledger, settings } } = session
  if (pending === 0) return true
  const capacity = settings.queue.capacity || storedCapacityOf(services, session, outgoing)
  const bytes = queuedBytes + sizeOf(message)
  return 2 * pending < capacity && 2 * bytes <= settings.queue.maxBytes &&
    ledger.exceededQuota("queued_bytes", owner, bytes) === undefined
}
