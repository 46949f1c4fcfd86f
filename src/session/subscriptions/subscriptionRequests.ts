// Carries out SUBSCRIBE and UNSUBSCRIBE for a session, whether the client or an administrator sends them. The session
// calls this in its turn. Invariant: SUBACK and UNSUBACK follow once the router has the change, and the store too if
// the session is durable.
import type { Subscribe, Unsubscribe } from "../../mqtt/Packet.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import type { Subscriber } from "../../router/Subscriber.ts"
import { type ClientIdentity, isSameClient } from "../access/ClientIdentity.ts"
import { awaitedPermissions } from "../access/deniedSubscriptions.ts"
import { ReadAuthorizer } from "../access/ReadAuthorizer.ts"
import {
  AdministratorRequest,
  type ClientConnection,
  type Requester,
  type SessionCommand
} from "../ClientConnection.ts"
import type { DurableState } from "../DurableState.ts"
import type { HeldAck } from "../HeldAcks.ts"
import { unmountedFilter } from "../mountpoint.ts"
import type { SessionMove } from "../move/SessionMove.ts"
import type { Outgoing } from "../outgoing/Outgoing.ts"
import type { SessionServices } from "../SessionServices.ts"
import { withStreamRequests } from "../streams/streamRequests.ts"
import { grantSubscriptions, routerIsFull, takeBack } from "./grantSubscriptions.ts"
import { isShared } from "./isShared.ts"
import { type SubscriptionHolder, Subscriptions } from "./Subscriptions.ts"

/** The session, as its requests for subscriptions see it. */
export interface SubscribingSession extends Subscriber, SubscriptionHolder {
  readonly services: SessionServices
  readonly client: ClientConnection | null
  /** The client whose rights were checked for the subscriptions. */
  readonly checkedFor: ClientIdentity | null
  readonly durable: DurableState | null
  readonly outgoing: Outgoing
  readonly lazyOutgoing: Outgoing | null
  subscriptions: Subscriptions | null
  readonly inCluster: SessionMove | null
  command(command: SessionCommand): void
  giveBack(): void
  /** Sends the ack once the store has the changes of the session. */
  sendAck(ack: HeldAck): void
}

/** Limit of topic filters that one client event names. */
const recordedFilters = 10

export const subscribe = (session: SubscribingSession, connection: Requester, packet: Subscribe): void => {
  const { checkedFor, client, clientId, services } = session
  const isByClient = !(connection instanceof AdministratorRequest)
  // Another client may have taken over the session, and it may have fewer rights than this one.
  if (isByClient && connection !== client && checkedFor !== null && !isSameClient(checkedFor, connection)) return
  const subscriptions = session.subscriptions ??= new Subscriptions(session)
  if (isByClient && packet.filtered) {
    session.outgoing.acl = new ReadAuthorizer(connection, awaitedPermissions(connection), () => subscriptions, true)
  }
  const wanted = isByClient ? packet : withStreamRequests(services, undefined, packet)
  const grants = grantSubscriptions(services, clientId, subscriptions, wanted)
  const { granted, reasonCodes, replays } = grants
  const { packetIdentifier } = packet
  const done = { _tag: "Subscribed", connection, packetIdentifier, reasonCodes, granted, replays } as const
  if (granted.length === 0) return subscribed(session, done)
  const refused = () => ({ ...done, reasonCodes: takeBack(subscriptions, grants), granted: [], replays: [] })
  if (services.router.subscribe(session, granted, (had) => session.command(had === undefined ? refused() : done))) {
    return
  }
  routerIsFull(services, clientId, granted.length)
  subscribed(session, refused())
}

/** The router has the subscriptions. */
export const subscribed = (
  session: SubscribingSession,
  command: Extract<SessionCommand, { readonly _tag: "Subscribed" }>
): void => {
  const { granted, connection, packetIdentifier, reasonCodes, replays } = command
  session.inCluster?.subscribed()
  const topicFilters: Array<string> = []
  for (const subscription of granted) {
    topicFilters.push(subscription.topicFilter)
    if (session.subscriptions?.get(subscription.topicFilter) !== subscription) continue
    // The reader of a replaced subscription would store its own row again.
    session.lazyOutgoing?.stopStream(subscription.topicFilter)
    session.durable?.subscribed(subscription)
  }
  record(session, "subscribed", connection, topicFilters)
  // [MQTT-3.8.4-1] [MQTT5-3.8.4-1] [MQTT5-3.8.4-2]
  session.sendAck({ connection, event: { _tag: "Subscribed", packetIdentifier, reasonCodes }, replays })
}

export const unsubscribe = (session: SubscribingSession, connection: Requester, packet: Unsubscribe): void => {
  // [MQTT-3.10.4-4] [MQTT-3.10.4-5] [MQTT5-3.10.4-4] [MQTT5-3.10.4-5] The client gets an ack even if there was
  // nothing to delete.
  const reasonCodes = removeSubscriptions(session, packet.topicFilters, () => session.command(done))
  const removed = packet.topicFilters.filter((_, index) => reasonCodes[index] === ReasonCode.Success)
  record(session, "unsubscribed", connection, removed)
  if (removed.some(isShared)) session.giveBack()
  const done = { _tag: "Unsubscribed", connection, packetIdentifier: packet.packetIdentifier, reasonCodes } as const
  if (!reasonCodes.includes(ReasonCode.Success)) session.sendAck({ connection, event: done, replays: [] })
}

/**
 * Returns a reason code for each filter. `removed` is called when the router has removed the subscriptions that
 * existed.
 */
export const removeSubscriptions = (
  session: Pick<SubscribingSession, "durable" | "lazyOutgoing" | "services" | "subscriptions"> & Subscriber,
  topicFilters: ReadonlyArray<string>,
  removed: () => void
): ReadonlyArray<number> => {
  const known: Array<string> = []
  // [MQTT-3.10.4-6] [MQTT5-3.10.4-6] one after the other
  const reasonCodes = topicFilters.map((topicFilter) => {
    // [MQTT-3.10.4-1] [MQTT5-3.10.4-1] compared character by character
    if (session.subscriptions?.delete(topicFilter) !== true) return ReasonCode.NoSubscriptionExisted
    known.push(topicFilter)
    session.durable?.unsubscribed(topicFilter)
    session.lazyOutgoing?.stopReplay(topicFilter) // [MQTT-3.10.4-2] [MQTT5-3.10.4-2]
    return ReasonCode.Success
  })
  if (known.length > 0) session.services.router.unsubscribe(session, known, removed)
  return reasonCodes
}

/** Records a change of subscriptions for `emqttd ctl events`. */
const record = (
  { client, clientId, services, subscriptions }: SubscribingSession,
  event: "subscribed" | "unsubscribed",
  requester: Requester,
  topicFilters: ReadonlyArray<string>
): void => {
  if (topicFilters.length === 0) return
  const { follower } = services.counters
  if (follower !== null) {
    for (const topicFilter of topicFilters) {
      if (event === "unsubscribed") follower.unsubscribed(clientId, topicFilter)
      else follower.subscribed(clientId, topicFilter, subscriptions?.get(topicFilter)?.qos ?? 0)
    }
  }
  const mountpoint = (requester instanceof AdministratorRequest ? client : requester)?.mountpoint ?? ""
  const shown = Math.min(topicFilters.length, recordedFilters)
  let topic = ""
  for (let index = 0; index < shown; index++) {
    const filter = topicFilters[index] ?? ""
    topic += (index === 0 ? "" : ", ") + (unmountedFilter(mountpoint, filter) ?? filter)
  }
  services.log.history.record(clientId, { event, topic, more: topicFilters.length - shown })
}
