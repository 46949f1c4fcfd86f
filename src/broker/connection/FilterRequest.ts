// One SUBSCRIBE or UNSUBSCRIBE until its ack. The packet is read, checked by the access rules and given to the
// session in portions, so that a packet with 100,000 filters does not hold up other clients. The specification allows
// it: a packet counts as one packet for each filter [MQTT-3.8.4-4] [MQTT-3.10.4-6]. The connection reads no other
// packet meanwhile. The session gets nothing before the whole packet was read; the client gets one ack,
// after the last portion.
import { accessDenied } from "../../access/alerts.ts"
import { LongCheck } from "../../access/rules/LongCheck.ts"
import { invariant } from "../../base/std/invariant.ts"
import { type TopicError, TopicTemplate } from "../../config/TopicTemplate.ts"
import { encodeSuback, encodeUnsuback } from "../../mqtt/encodeControl.ts"
import { PacketType, type Subscribe, type SubscriptionRequest, type Unsubscribe } from "../../mqtt/Packet.ts"
import type { RequestDecoder } from "../../mqtt/RequestDecoder.ts"
import { parseSharedFilter, validateTopicFilter } from "../../mqtt/Topic.ts"
import { isForBridge } from "../router/Subscription.ts"
import type { ClientConnection, ConnectionEvent, SessionHandle, Subscribed } from "../session/ClientConnection.ts"
import { mountedFilter, mountUnsubscribe } from "../session/mountpoint.ts"
import type { SubscribingHook } from "../session/SessionServices.ts"
import { hasStreams, withStreamRequests } from "../session/streams/streamRequests.ts"
import type { StreamDirectory } from "../stream/StreamDirectory.ts"
import { isStreamFilter, parseStreamFilter } from "../stream/streamFilter.ts"
import type { ConnectionServices } from "./ConnectionServices.ts"
import type { Incoming } from "./publish/Incoming.ts"
import { permitted, type RuleAsking } from "./RuleAsking.ts"

/** How many filters are read at a time, and how many the session gets at a time. */
const filtersRead = 1_024
const filtersAsked = 512

interface Requester extends ClientConnection {
  readonly asking: RuleAsking
  readonly services: ConnectionServices
  /** The client is a bridge of another broker. */
  recogniseBridge(): void
}

type Request = Subscribe | Unsubscribe
type Decoder = Pick<RequestDecoder, "packet" | "read">

const noBytes = new Uint8Array(0)

type Ack = Extract<ConnectionEvent, { readonly _tag: "Subscribed" | "Unsubscribed" }>

export class FilterRequest {
  private readonly connection: Requester
  private readonly session: SessionHandle
  private readonly incoming: Incoming | null
  private readonly decoder: Decoder
  /** The session has one portion, and more follow. */
  asksMore = false
  private isRead = false
  private awaitsBatch = false
  /**
   * The next portion for the session. The access rules may need several turns for it, and they recognise it by object
   * identity.
   */
  private portion: Request | undefined = undefined
  /** The same portion as the client wrote it. */
  private written: Request | undefined = undefined
  /** The number of filters that the session has acknowledged. */
  private done = 0
  private readonly reasonCodes: Array<number> = []

  /** `incoming` has the client's permissions if it has published before. */
  constructor(connection: Requester, session: SessionHandle, incoming: Incoming | null, decoder: Decoder) {
    this.connection = connection
    this.session = session
    this.incoming = incoming
    this.decoder = decoder
  }

  /**
   * Called for the first request of a connection. In a busy cluster, this request waits for those of other new clients.
   */
  joinBatch(): void {
    this.awaitsBatch = this.connection.services.router.remote.holdsSubscribe(() => {
      this.awaitsBatch = false
      this.connection.wake()
    })
  }

  /** The connection calls this in each turn until the whole packet is read. Throws ProtocolError. */
  resume(): void {
    if (this.isRead || this.awaitsBatch) return
    this.isRead = this.decoder.read(filtersRead)
    if (this.isRead) this.ask()
    else this.connection.wake()
  }

  /** The session has acknowledged a portion. Returns the bytes for the client after the last one. */
  take(ack: Ack): Uint8Array | undefined {
    if (!this.asksMore) return this.bytesOf(ack)
    this.reasonCodes.push(...ack.reasonCodes)
    this.done += filtersAsked
    this.portion = this.written = undefined
    this.ask()
    return undefined
  }

  /** See `ClientConnection.deferSuback`. `nextHeader` is the first byte of the next packet, if that has arrived. */
  defer(ack: Subscribed, nextHeader = 0): Subscribed {
    if (!this.asksMore && nextHeader >> 4 !== PacketType.Subscribe) return ack
    this.connection.post(this.asksMore ? ack : { ...ack, packetIdentifier: withoutAck })
    return { ...ack, deferred: this.asksMore ? noBytes : this.bytesOf(ack) }
  }

  private bytesOf(ack: Ack): Uint8Array {
    if (ack.packetIdentifier === withoutAck) return noBytes
    const reasonCodes = this.done === 0 ? ack.reasonCodes : [...this.reasonCodes, ...ack.reasonCodes]
    const encode = ack._tag === "Subscribed" ? encodeSuback : encodeUnsuback
    return encode(ack.packetIdentifier, reasonCodes, this.connection.version)
  }

  private ask(): void {
    invariant(this.isRead, "the session gets nothing before the whole packet was read")
    const { connection } = this
    this.asksMore = this.done + filtersAsked < countOf(this.decoder.packet)
    const packet = this.portion ??= this.nextPortion()
    if (packet === undefined) return this.askLater()
    if (packet._tag === "Unsubscribe") {
      const mounted = mountUnsubscribe(connection.services.settings, connection.mountpoint, packet)
      return this.session.command({ _tag: "Unsubscribe", connection, packet: mounted })
    }
    const allowed = permitted(packet, connection, this.incoming)
    if (allowed === undefined) return this.askLater()
    const { subscribing } = connection.services.clientHooks
    if (subscribing === null) this.subscribe(allowed)
    else this.askPlugins(subscribing, allowed)
  }

  private askLater(): void {
    this.connection.asking.wait(() => this.ask())
  }

  private askPlugins(subscribing: SubscribingHook, allowed: Subscribe): void {
    const { connection } = this
    let refused: ReadonlySet<number> | undefined
    let wake: (() => void) | undefined
    subscribing(connection.subject, allowed.subscriptions, (result) => {
      refused = result
      wake?.()
    })
    const resume = (): void => this.subscribe(without(allowed, refused))
    if (refused !== undefined) return resume()
    connection.asking.wait(resume, (done) => {
      wake = done
      return () => {
        wake = undefined
      }
    })
  }

  /** Returns undefined if the rewrite rules need another turn. */
  private nextPortion(): Request | undefined {
    const { connection, connection: { services } } = this
    this.written ??= portionOf(this.decoder.packet, this.done)
    const portion = rewritten(this.written, connection, this.session)
    return portion?._tag === "Subscribe" ? withStreamRequests(services, connection, portion) : portion
  }

  private subscribe(packet: Subscribe): void {
    const { connection } = this
    if (packet.subscriptions.some(isForBridge)) connection.recogniseBridge()
    this.session.command({ _tag: "Subscribe", connection, packet })
  }
}

/** Marks the subscriptions that plugins have refused, like those that the access rules deny. */
const without = (packet: Subscribe, refused: ReadonlySet<number> = new Set()): Subscribe =>
  refused.size === 0 ? packet : {
    ...packet,
    subscriptions: packet.subscriptions.map((one, index) => refused.has(index) ? { ...one, denied: true } : one)
  }

const countOf = (packet: Request): number =>
  packet._tag === "Subscribe" ? packet.subscriptions.length : packet.topicFilters.length

/** Most packets are a single portion, which is the packet itself. */
const portionOf = (packet: Request, from: number): Request => {
  if (countOf(packet) <= filtersAsked) return packet
  const to = from + filtersAsked
  return packet._tag === "Subscribe"
    ? { ...packet, subscriptions: packet.subscriptions.slice(from, to) }
    : { ...packet, topicFilters: packet.topicFilters.slice(from, to) }
}

// --- topic rewrite ---------------------------------------------------------------------------------------------------
// Applies `[rewrite]` to the filters of a SUBSCRIBE or UNSUBSCRIBE, before anything else checks them.
// The prefixes of shared and local subscriptions and of streams stay in front. The rules do not see them.

const subscribes = new LongCheck<Subscribe, SubscriptionRequest, SubscriptionRequest>()
const unsubscribes = new LongCheck<Unsubscribe, string, string>()

/** Returns undefined if there is more to do. Then call it again with the same packet, in a later turn. */
export const rewritten = (packet: Request, client: Requester, session: SessionHandle): Request | undefined =>
  client.services.rewriter.ofFilters.isEmpty ? packet : rewriting(packet, client, session)

const rewriting = (packet: Request, client: Requester, session: SessionHandle): Request | undefined => {
  const { authorization } = client.services.rules
  if (packet._tag === "Subscribe") {
    const rewrite = (one: SubscriptionRequest) => toSubscribe(one, client)
    const subscriptions = subscribes.resume(packet, authorization, () => packet.subscriptions, rewrite)
    return subscriptions && { ...packet, subscriptions }
  }
  const rewrite = (one: string) => toUnsubscribe(one, client, session)
  const topicFilters = unsubscribes.resume(packet, authorization, () => packet.topicFilters, rewrite)
  return topicFilters && { ...packet, topicFilters }
}

const toSubscribe = (request: SubscriptionRequest, client: Requester): SubscriptionRequest => {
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
const toUnsubscribe = (written: string, client: Requester, { subscriptions }: SessionHandle): string => {
  const topicFilter = newFilter(written, client)
  if (typeof topicFilter !== "string") return written
  const mounted = mountedFilter(client.services.settings, client.mountpoint, topicFilter)
  return subscriptions?.get(mounted) === undefined ? written : topicFilter
}

/** All that the rewrite of a filter depends on. */
interface FilterWriter extends Pick<Requester, "subject"> {
  readonly services: Pick<ConnectionServices, "settings"> & {
    readonly streams: StreamDirectory
    readonly rewriter: Pick<ConnectionServices["rewriter"], "ofFilters">
  }
}

/** Returns "" if there is none. */
export const innerFilter = (topicFilter: string, { services: { streams }, subject }: FilterWriter): string => {
  const isOfStream = hasStreams(streams, subject.tenant) && isStreamFilter(topicFilter)
  return (isOfStream ? parseStreamFilter(topicFilter) : parseSharedFilter(topicFilter))?.filter ?? ""
}

/** Invalid filters, and those that are refused by name, stay as they are and are refused later. */
export const newFilter = (topicFilter: string, client: FilterWriter): string | TopicError => {
  const { services: { rewriter, settings }, subject } = client
  const inner = innerFilter(topicFilter, client)
  if (!validateTopicFilter(inner) || settings.access.refusedSubscriptions.includes(topicFilter)) return topicFilter
  const next = rewriter.ofFilters.apply(inner, subject)
  return typeof next === "string" ? topicFilter.slice(0, -inner.length) + next : next
}

/** Reports that a template of the settings gives this client no filter. */
const logUnfit = (
  { services: { log }, sessionId, subject }: Requester,
  topicFilter: string,
  reason: string
): void => {
  const fields = { client_id: sessionId, user_name: subject.userName, topic_filter: topicFilter, reason }
  log.about(sessionId, "warning", "subscription refused for its filter", fields, accessDenied)
  log.history.record(sessionId, { event: "subscription_denied", topic: topicFilter, reason })
}

// --- automatic subscriptions -----------------------------------------------------------------------------------------
// Makes the SUBSCRIBE of `[auto_subscribe]` for a client that has just connected. The connection handles it before the
// client's first packet, like one that the client has sent, but without a SUBACK.

/** No client can send this packet identifier [MQTT-2.3.1-1]. */
const withoutAck = 0

const templates = new WeakMap<object, TopicTemplate>()

const templateOf = (topic: { readonly filter: string }): TopicTemplate => {
  const template = templates.get(topic) ?? new TopicTemplate(topic.filter, "rewrite")
  templates.set(topic, template)
  return template
}

const isAmong = (names: ReadonlyArray<string>, name: string | undefined): boolean =>
  names.length === 0 || (name !== undefined && names.includes(name))

/** Returns undefined if there is nothing to subscribe to. */
export const autoSubscribe = (client: Requester): Subscribe | undefined => {
  const { counters, settings: { auto_subscribe: { topics } }, zone } = client.services
  if (topics.length === 0) return undefined
  const subscriptions = topics.flatMap((topic) => {
    const { filter, users, zones, ...options } = topic
    if (!isAmong(users, client.subject.userName) || !isAmong(zones, zone)) return []
    const topicFilter = templateOf(topic).fill(client.subject)
    if (typeof topicFilter === "string") return [{ ...options, topicFilter }]
    counters.subscriptions_refused_total++
    logUnfit(client, filter, `auto_subscribe: ${topicFilter.error}`)
    return []
  })
  return subscriptions.length === 0 ? undefined : {
    _tag: "Subscribe",
    packetIdentifier: withoutAck,
    subscriptions,
    subscriptionIdentifier: 0,
    userProperties: [],
    isAutomatic: true
  }
}
