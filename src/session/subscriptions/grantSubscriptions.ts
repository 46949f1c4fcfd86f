// Decides on each filter of a SUBSCRIBE: it gets a Subscription or a reason code. Plain functions. The session keeps
// the result and tells the router.
import type { Settings } from "../../config/Settings.ts"
import type { Owner } from "../../ledger/Owner.ts"
import type { StreamRequest, Subscribe, SubscriptionRequest } from "../../mqtt/Packet.ts"
import { ReasonCode, reasonName } from "../../mqtt/ReasonCode.ts"
import { hasMoreBytes, hasMoreLevels, hasWildcard, parseSharedFilter, validateTopicFilter } from "../../mqtt/Topic.ts"
import type { Subscription } from "../../router/Subscriber.ts"
import type { SessionServices } from "../SessionServices.ts"
import { bookmarkFor, mostStreamSubscriptions } from "../streams/streamBookmarks.ts"
import { subscriptionCost } from "./subscriptionCost.ts"
import { automaticAs, type Subscriptions } from "./Subscriptions.ts"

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
  if (subscriptions.ofStreams.size >= mostStreamSubscriptions) return `${mostStreamSubscriptions} streams of a session`
  return streams.admits(stream.name, subscriptions.holder.owner) ? undefined : `streams.${stream.name}.max_readers`
}

/** The decisions on the filters of one SUBSCRIBE. */
export interface Grants {
  /** One for each filter, in their order. */
  readonly reasonCodes: ReadonlyArray<number>
  readonly granted: ReadonlyArray<Subscription>
  /** The granted subscriptions that read a stream, or whose retained messages the client wants. */
  readonly replays: ReadonlyArray<Subscription>
  /** For each granted subscription, the one that it has replaced. */
  readonly before: ReadonlyArray<Subscription | undefined>
}

/** Adds the granted subscriptions to `subscriptions`. */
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
    subscriptions.set(stored) // [MQTT-3.8.4-3] [MQTT5-3.8.4-3] the same filter again replaces it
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
export const takeBack = (subscriptions: Subscriptions, { before, granted, reasonCodes }: Grants): Array<number> => {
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
  log.warning("subscription refused: too many", { client_id: clientId, topic_filter: topic, limit, owner })
  log.history.record(clientId, { event: "subscription_denied", topic, by: limit, reason: "too many subscriptions" })
  return ReasonCode.QuotaExceeded
}

export const routerIsFull = (
  { counters, log }: Pick<SessionServices, "counters" | "log">,
  clientId: string,
  subscriptions: number
): void => {
  counters.subscriptions_refused_total += subscriptions
  log.warning("subscriptions refused: the router's mailbox is full", {
    client_id: clientId,
    limit: "router.mailbox_capacity"
  })
}
