// Applies `[rewrite]` to the filters of a SUBSCRIBE or UNSUBSCRIBE, before anything else checks them. Plain functions.
// Invariant: the prefixes of shared and local subscriptions and of streams stay in front. The rules do not see them.
import { LongCheck } from "../../access/rules/LongCheck.ts"
import type { Subject } from "../../access/rules/Rule.ts"
import type { TopicError } from "../../config/TopicTemplate.ts"
import type { Subscribe, SubscriptionRequest, Unsubscribe } from "../../mqtt/Packet.ts"
import { parseSharedFilter, validateTopicFilter } from "../../mqtt/Topic.ts"
import type { SessionHandle } from "../../session/ClientConnection.ts"
import { mountedFilter } from "../../session/mountpoint.ts"
import { isStreamFilter, parseStreamFilter } from "../../stream/streamFilter.ts"
import type { ConnectionServices } from "../ConnectionServices.ts"

type Request = Subscribe | Unsubscribe

interface Client {
  readonly services: ConnectionServices
  readonly subject: Subject
  readonly sessionId: string
  readonly mountpoint: string
}

const subscribes = new LongCheck<Subscribe, SubscriptionRequest, SubscriptionRequest>()
const unsubscribes = new LongCheck<Unsubscribe, string, string>()

/** Returns undefined if there is more to do. Then call it again with the same packet, in a later turn. */
export const rewritten = (packet: Request, client: Client, session: SessionHandle): Request | undefined =>
  client.services.rewriter.ofFilters.isEmpty ? packet : rewriting(packet, client, session)

const rewriting = (packet: Request, client: Client, session: SessionHandle): Request | undefined => {
  const { authorization } = client.services.rules
  if (packet._tag === "Subscribe") {
    const rewrite = (one: SubscriptionRequest) => toSubscribe(one, client)
    const subscriptions = subscribes.goOn(packet, authorization, () => packet.subscriptions, rewrite)
    return subscriptions && { ...packet, subscriptions }
  }
  const rewrite = (one: string) => toUnsubscribe(one, client, session)
  const topicFilters = unsubscribes.goOn(packet, authorization, () => packet.topicFilters, rewrite)
  return topicFilters && { ...packet, topicFilters }
}

const toSubscribe = (request: SubscriptionRequest, client: Client): SubscriptionRequest => {
  const written = request.topicFilter
  const topicFilter = newFilter(written, client)
  if (typeof topicFilter !== "string") {
    logUnfit(client, written, `it cannot be rewritten: ${topicFilter.error}`)
    return { ...request, denied: true }
  }
  if (topicFilter === written) return request
  client.services.counters.subscriptions_rewritten_total++
  return { ...request, topicFilter, replaced: innerFilter(written, client) }
}

/** A subscription that is older than its rewrite rule has the filter that the client wrote. */
const toUnsubscribe = (written: string, client: Client, { subscriptions }: SessionHandle): string => {
  const topicFilter = newFilter(written, client)
  if (typeof topicFilter !== "string") return written
  const mounted = mountedFilter(client.services.settings, client.mountpoint, topicFilter)
  return subscriptions?.get(mounted) === undefined ? written : topicFilter
}

/** Returns "" if there is none. */
const innerFilter = (topicFilter: string, { services: { streams } }: Client): string => {
  const isOfStream = streams.declared.length > 0 && isStreamFilter(topicFilter)
  return (isOfStream ? parseStreamFilter(topicFilter) : parseSharedFilter(topicFilter))?.filter ?? ""
}

/** Invalid filters, and those that are refused by name, stay as they are and are refused later. */
const newFilter = (topicFilter: string, client: Client): string | TopicError => {
  const { services: { rewriter, settings }, subject } = client
  const inner = innerFilter(topicFilter, client)
  if (!validateTopicFilter(inner) || settings.access.refusedSubscriptions.includes(topicFilter)) return topicFilter
  const next = rewriter.ofFilters.apply(inner, subject)
  return typeof next === "string" ? topicFilter.slice(0, -inner.length) + next : next
}

/** Reports that a template of the settings gives this client no filter. */
export const logUnfit = (
  { services: { log }, sessionId, subject }: Client,
  topicFilter: string,
  reason: string
): void => {
  const fields = { client_id: subject.clientId, user_name: subject.userName, topic_filter: topicFilter, reason }
  log.about(sessionId, "warning", "subscription refused for its filter", fields)
  log.history.record(sessionId, { event: "subscription_denied", topic: topicFilter, reason })
}
