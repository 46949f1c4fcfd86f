// Carries out SUBSCRIBE and UNSUBSCRIBE for a session, whether the client or an administrator sends them. The session
// calls this in its turn. SUBACK and UNSUBACK follow once the router has the change, and the store too if
// the session is durable. SUBACK also waits for the other nodes, so that the client misses no reply to its next message.
import type { Settings } from "../../../config/Settings.ts"
import { clientLimit } from "../../../metrics/generalAlerts.ts"
import { limitAlertOf } from "../../../metrics/ledger/limitAlertOf.ts"
import { type Owner, shownOwner } from "../../../metrics/ledger/Owner.ts"
import type { StreamRequest, Subscribe, SubscriptionRequest, Unsubscribe } from "../../../mqtt/Packet.ts"
import { ReasonCode, reasonName } from "../../../mqtt/ReasonCode.ts"
import {
  hasMoreBytes,
  hasMoreLevels,
  hasWildcard,
  parseSharedFilter,
  validateTopicFilter
} from "../../../mqtt/Topic.ts"
import type { SessionRow, SubscriptionRow } from "../../../store/Engine.ts"
import { isShared, type Subscription } from "../../router/Subscription.ts"
import { shownStream } from "../../stream/tenantStreamNames.ts"
import { noteSubscriptions } from "../access/applyRules.ts"
import { isSameClient } from "../access/denials.ts"
import type { SessionOfClient } from "../access/lastClient.ts"
import { AdministratorRequest, type Requester, type SessionCommand, type Subscribed } from "../ClientConnection.ts"
import type { HeldAck } from "../HeldAcks.ts"
import { type AckingSession, sendAck } from "../life/acks.ts"
import { expectReplay, restoreOwed } from "../life/lastValues.ts"
import { isWithinTenant, unmountedFilter } from "../mountpoint.ts"
import type { SessionServices } from "../SessionServices.ts"
import type { SessionView } from "../SessionView.ts"
import { bookmarkFor, fullTopicsOf, maxStreamSubscriptions, withStreamRequests } from "../streams/streamRequests.ts"
import {
  automaticAs,
  storedSubscription,
  subscriptionCost,
  type SubscriptionHolder,
  Subscriptions
} from "./Subscriptions.ts"

/** The session, as its requests for subscriptions see it. */
export interface SubscribingSession extends AckingSession, Omit<SessionOfClient, "inCluster">, SubscriptionHolder {
  subscriptions: Subscriptions | null
}

/** Limit of topic filters that one client event names. */
const recordedFilters = 10
/** Limit of SUBACKs of one session that wait together. Then the connection reads nothing until they have left. */
const maxDeferredSubacks = 64

export const subscribe = (session: SubscribingSession, connection: Requester, packet: Subscribe): void => {
  const { checkedFor, client, clientId, services } = session
  const isByClient = !(connection instanceof AdministratorRequest)
  // Another client may have taken over the session, and it may have fewer rights than this one.
  if (isByClient && connection !== client && checkedFor !== null && !isSameClient(checkedFor, connection)) return
  const subscriptions = session.subscriptions ??= new Subscriptions(session)
  const wanted = isByClient ? packet : withStreamRequests(services, fullTopicsOf(clientId), packet)
  const grants = grantSubscriptions(services, clientId, subscriptions, wanted)
  const { granted, reasonCodes, replays } = grants
  const wideFor = isByClient && packet.filtered ? connection : undefined
  noteSubscriptions(session, granted.map(({ topicFilter }) => topicFilter), wideFor)
  const { packetIdentifier } = packet
  const done = { _tag: "Subscribed", connection, packetIdentifier, reasonCodes, granted, replays } as const
  if (granted.length === 0) return subscribed(session, done)
  const refused = () => ({ ...done, reasonCodes: takeBack(subscriptions, grants), granted: [], replays: [] })
  if (services.router.subscribe(session, granted, (had) => session.command(had === undefined ? refused() : done))) {
    return
  }
  services.counters.subscriptions_refused_total += granted.length
  services.log.warning("subscriptions refused: the router's mailbox is full", {
    client_id: clientId,
    limit: "router.mailbox_capacity"
  }, clientLimit)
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
    if (session.lazyOutgoing === null && session.durable === null) continue
    if (session.subscriptions?.get(subscription.topicFilter) !== subscription) continue
    // The reader of a replaced subscription would store its own row again.
    session.lazyOutgoing?.stopStream(subscription.topicFilter)
    session.durable?.subscribed(subscription, session.subscriptions.owedQosOf(subscription.topicFilter))
  }
  for (const subscription of replays) if (subscription.stream === undefined) expectReplay(session, subscription)
  record(session, "subscribed", connection, topicFilters)
  const awaitsRoutes = session.services.router.remote.awaitsRoutes(granted, () => {
    ack.awaitsRoutes = false
    session.wake()
  })
  let event: Subscribed = { _tag: "Subscribed", packetIdentifier, reasonCodes }
  const held = session.heldAcks?.size ?? 0
  if ((awaitsRoutes || held > 0) && held < maxDeferredSubacks && !(connection instanceof AdministratorRequest)) {
    event = connection.deferSuback?.(event) ?? event
  }
  const ack: HeldAck = { connection, event, replays, awaitsRoutes }
  sendAck(session, ack) // [MQTT-3.8.4-1] [MQTT5-3.8.4-1] [MQTT5-3.8.4-2]
}

export const unsubscribe = (session: SubscribingSession, connection: Requester, packet: Unsubscribe): void => {
  // [MQTT-3.10.4-4] [MQTT-3.10.4-5] [MQTT5-3.10.4-4] [MQTT5-3.10.4-5] The client gets an ack even if there was
  // nothing to delete.
  const reasonCodes = removeSubscriptions(session, packet.topicFilters, () => session.command(done))
  const removed = packet.topicFilters.filter((_, index) => reasonCodes[index] === ReasonCode.Success)
  record(session, "unsubscribed", connection, removed)
  if (removed.length > 0) noteSubscriptions(session, removed)
  if (removed.some(isShared)) session.giveBack()
  const done = { _tag: "Unsubscribed", connection, packetIdentifier: packet.packetIdentifier, reasonCodes } as const
  if (!reasonCodes.includes(ReasonCode.Success)) sendAck(session, { connection, event: done, replays: [] })
}

export const readStreams = (session: SessionView): void => {
  if (session.subscriptions === null || session.subscriptions.ofStreams.size === 0) return
  for (const subscription of session.subscriptions.ofStreams.values()) session.outgoing.readStream(subscription)
}

/** Adds the subscriptions of another session of this client. Calls `done` when the router has them. */
export const takeSubscriptions = (
  session: SubscribingSession,
  row: Omit<SessionRow, "session">,
  rows: ReadonlyArray<Omit<SubscriptionRow, "session">>,
  done: () => void
): void => {
  const all = rows.flatMap(storedSubscription)
  for (const subscription of all) (session.subscriptions ??= new Subscriptions(session)).set(subscription)
  restoreOwed(session, row, rows, true)
  for (const one of all) session.durable?.subscribed(one, session.subscriptions?.owedQosOf(one.topicFilter))
  readStreams(session)
  if (all.length === 0) done()
  else addRoutes(session, all, done)
}

/** If the mailbox of the router is full, the session asks again. */
export const addRoutes = (session: SessionView, subscriptions: ReadonlyArray<Subscription>, done: () => void): void => {
  if (session.services.router.subscribe(session, subscriptions, done)) return
  session.command({ _tag: "Step", run: () => addRoutes(session, subscriptions, done) })
}

/**
 * Returns a reason code for each filter. `removed` is called when the router has removed the subscriptions that
 * existed.
 */
const removeSubscriptions = (
  session: SessionView,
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
  const { subscribed, unsubscribed } = services.observers
  if (subscribed !== null || unsubscribed !== null) {
    for (const topicFilter of topicFilters) {
      if (event === "unsubscribed") unsubscribed?.(clientId, topicFilter)
      else subscribed?.(clientId, topicFilter, subscriptions?.get(topicFilter)?.qos ?? 0)
    }
  }
  const mountpoint = (requester instanceof AdministratorRequest ? client : requester)?.mountpoint ?? ""
  const shown = topicFilters.length > recordedFilters ? topicFilters.slice(0, recordedFilters) : topicFilters
  const written = mountpoint === "" ? shown : shown.map((filter) => unmountedFilter(mountpoint, filter) ?? filter)
  services.log.history.record(clientId, { event, topic: written.join(", "), more: topicFilters.length - shown.length })
}

// --- the decision on each filter -------------------------------------------------------------------------------------
// Decides on each filter of a SUBSCRIBE: it gets a Subscription or a reason code. The session keeps the result and
// tells the router.

/**
 * Returns the granted subscription, or the reason code of the refusal [MQTT-3.8.4-5] [MQTT5-3.8.4-6] [MQTT5-3.8.4-7].
 */
export const validateSubscription = (
  settings: Settings,
  request: SubscriptionRequest,
  subscriptionIdentifier: number
): Subscription | number => {
  const { connection, access } = settings
  const { topicFilter } = request
  if (access.refusedSubscriptions.includes(topicFilter)) return ReasonCode.UnspecifiedError
  if (request.streamError !== undefined) return ReasonCode.TopicFilterInvalid
  const parsed = parseSharedFilter(topicFilter)
  if (parsed === undefined || !validateTopicFilter(parsed.filter)) return ReasonCode.TopicFilterInvalid
  if (hasMoreLevels(parsed.filter, connection.maxTopicLevels) || hasMoreBytes(topicFilter, connection.maxTopicLength)) {
    return ReasonCode.TopicFilterInvalid
  }
  if (parsed.group !== undefined && !connection.sharedAvailable) return ReasonCode.SharedSubscriptionsNotSupported
  // [MQTT-3.8.3-2]
  if (!connection.wildcardAvailable && hasWildcard(parsed.filter)) return ReasonCode.WildcardSubscriptionsNotSupported
  if (request.denied === true) return ReasonCode.NotAuthorized
  return {
    topicFilter,
    filter: parsed.filter,
    group: parsed.group,
    local: parsed.local,
    // [MQTT5-3.2.2-10] A client may ask for any QoS. It gets at most the QoS that the broker supports.
    qos: request.qos < connection.maximumQoS ? request.qos : connection.maximumQoS,
    noLocal: request.noLocal,
    retainAsPublished: request.retainAsPublished,
    retainHandling: request.retainHandling,
    subscriptionIdentifier
  }
}

/** Returns the setting that caused the refusal of a filter. Undefined: the refusal had another cause. */
const settingBehind = ({ connection }: Settings, topicFilter: string, reasonCode: number): string | undefined => {
  switch (reasonCode) {
    case ReasonCode.UnspecifiedError:
      return "access.refused_subscriptions"
    case ReasonCode.SharedSubscriptionsNotSupported:
      return "connection.shared_available"
    case ReasonCode.WildcardSubscriptionsNotSupported:
      return "connection.wildcard_available"
    case ReasonCode.TopicFilterInvalid:
      if (hasMoreBytes(topicFilter, connection.maxTopicLength)) return "connection.max_topic_length"
      return hasMoreLevels(topicFilter, connection.maxTopicLevels) ? "connection.max_topic_levels" : undefined
    default:
      return undefined
  }
}

/** Returns the limit that forbids a further subscription. */
const limitReached = (
  { settings, streams }: SessionServices,
  subscriptions: Subscriptions,
  stream: StreamRequest | undefined
): string | undefined => {
  if (subscriptions.size >= settings.session.maxSubscriptions) return "session.max_subscriptions"
  if (stream === undefined) return undefined
  if (subscriptions.ofStreams.size >= maxStreamSubscriptions) return `${maxStreamSubscriptions} streams of a session`
  return streams.admits(stream.name, subscriptions.holder.owner)
    ? undefined
    : `streams.${shownStream(stream.name)}.max_readers`
}

/** The decisions on the filters of one SUBSCRIBE. */
interface Grants {
  /** One for each filter, in their order. */
  readonly reasonCodes: ReadonlyArray<number>
  readonly granted: ReadonlyArray<Subscription>
  /** The granted subscriptions that read a stream, or whose retained messages the client wants. */
  readonly replays: ReadonlyArray<Subscription>
  /** For each granted subscription, the one that it has replaced. */
  readonly before: ReadonlyArray<Subscription | undefined>
}

export const grantSubscriptions = (
  services: SessionServices,
  clientId: string,
  subscriptions: Subscriptions,
  packet: Subscribe
): Grants => {
  const { owner } = subscriptions.holder
  const reasonCodes: Array<number> = []
  const granted: Array<Subscription> = []
  const before: Array<Subscription | undefined> = []
  const replays: Array<Subscription> = []
  // [MQTT-3.8.4-4] [MQTT5-3.8.4-5] The filters are handled one after the other, [MQTT-3.9.3-1] [MQTT5-3.9.3-1] and
  // their codes have the same order.
  for (const request of packet.subscriptions) {
    const plain = validateSubscription(services.settings, request, packet.subscriptionIdentifier)
    if (typeof plain === "number") {
      reasonCodes.push(refuse(services, clientId, request, plain))
      continue
    }
    if (!isWithinTenant(clientId, plain.filter)) {
      reasonCodes.push(refuse(services, clientId, request, ReasonCode.NotAuthorized))
      continue
    }
    const { topicFilter } = request.stream ?? plain
    const previous = subscriptions.get(topicFilter)
    const existed = previous !== undefined
    const limit = existed ? undefined : services.tallies.subscriptionLimit(owner, subscriptionCost(topicFilter)) ??
      limitReached(services, subscriptions, request.stream)
    if (limit !== undefined) {
      reasonCodes.push(refuseAtLimit(services, { clientId, owner }, topicFilter, limit))
      continue
    }
    const wanted = request.stream === undefined
      ? plain
      : { ...plain, topicFilter, stream: bookmarkFor(services.streams, request.stream, previous?.stream) }
    const stored = packet.isAutomatic && existed && !previous.isAutomatic ? previous : automaticAs(packet, wanted)
    subscriptions.replace(previous, stored) // [MQTT-3.8.4-3] [MQTT5-3.8.4-3]
    granted.push(stored)
    before.push(previous)
    // [MQTT-3.3.1-6] [MQTT5-3.8.4-4] [MQTT5-3.3.1-9] [MQTT5-3.3.1-10] [MQTT5-3.3.1-11] Retain Handling. A shared
    // subscription gets no retained messages.
    const wantsRetained = wanted.retainHandling === 0 || (wanted.retainHandling === 1 && !existed)
    if (stored.stream !== undefined || (stored.group === undefined && wantsRetained)) replays.push(stored)
    reasonCodes.push(stored.qos)
  }
  return { reasonCodes, granted, replays, before }
}

/** Restores the former subscriptions, because the router could not take the new ones. Returns refusals for all filters. */
const takeBack = (subscriptions: Subscriptions, { before, granted, reasonCodes }: Grants): Array<number> => {
  // The changes are undone in reverse order, because the same filter may appear in one packet twice.
  for (let i = granted.length - 1; i >= 0; i--) {
    const previous = before[i]
    if (previous === undefined) subscriptions.delete(granted[i]?.topicFilter ?? "")
    else subscriptions.set(previous)
  }
  return reasonCodes.map((code) => code < 0x80 ? ReasonCode.ImplementationSpecificError : code)
}

const refuse = (
  { counters, log, settings }: SessionServices,
  clientId: string,
  { denied, streamError, topicFilter }: SubscriptionRequest,
  reasonCode: number
): number => {
  counters.subscriptions_refused_total++
  // A refusal by the access rules has its own line in the log, with the rule.
  if (denied === true && streamError === undefined) return reasonCode
  const limit = settingBehind(settings, topicFilter, reasonCode)
  const named = { client_id: clientId, topic_filter: topicFilter, reason_code: reasonCode, limit, reason: streamError }
  log.info("subscription refused", named)
  const reason = streamError ?? reasonName(reasonCode)
  log.history.record(clientId, { event: "subscription_denied", topic: topicFilter, by: limit, reason })
  return reasonCode
}

const refuseAtLimit = (
  { counters, log }: SessionServices,
  { clientId, owner }: { readonly clientId: string; readonly owner: Owner },
  topic: string,
  limit: string
): number => {
  counters.quota_exceeded_total++
  log.warning(
    "subscription refused: too many",
    { client_id: clientId, topic_filter: topic, limit, owner: shownOwner(owner) },
    limitAlertOf(owner, limit)
  )
  log.history.record(clientId, { event: "subscription_denied", topic, by: limit, reason: "too many subscriptions" })
  return ReasonCode.QuotaExceeded
}
