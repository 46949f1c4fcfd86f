// Makes the SUBSCRIBE and UNSUBSCRIBE packets that give a bridge its subscriptions at the remote broker, and reads the
// acks. Plain state of one RemoteConnection. No packet has more than the remote broker accepts. A subscription counts
// only if the remote broker has confirmed it, so the next connection repeats a request that was lost or refused.
import type { RefusedFilter } from "../../broker/consumer/SessionClient.ts"
import { lastMessageIdentifier } from "../../broker/session/bridges/BridgeSession.ts"
import { ByteReader } from "../../mqtt/ByteReader.ts"
import type { ReceivedConnack } from "../../mqtt/decodeConnack.ts"
import { encodeSubscribe, encodeUnsubscribe, SubscriptionOption } from "../../mqtt/encodeClient.ts"
import type { FrameReader } from "../../mqtt/FrameReader.ts"
import type { ProtocolVersion, QoS } from "../../mqtt/Packet.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import { hasWildcard } from "../../mqtt/Topic.ts"
import type { RemoteLimits } from "./settings/remoteLimits.ts"
import { sharePrefix } from "./topics/TopicMappings.ts"

/** The subscriptions in the session at a remote broker. "unsure": the remote broker may have this filter or not. */
export type RemoteFilters = Map<string, QoS | "unsure">

export interface WantedSubscriptions {
  /** The filters that the bridge subscribes to at the remote broker. */
  readonly filters: ReadonlyMap<string, QoS>
  /** All connections to one address share this map, and RemoteSubscriptions keeps it up to date. */
  readonly atRemote: RemoteFilters
  readonly remoteLimits: RemoteLimits
}

/** Limit of topic filters in one packet, if the remote broker has no lower limit. */
const filtersAtATime = 100
/** The bytes of a SUBSCRIBE without its filters, at most, and those that come with each filter. */
const packetBytes = 8
const filterBytes = 3

export type RemoteOffer = Pick<
  ReceivedConnack,
  "maximumPacketSize" | "sessionPresent" | "sharedAvailable" | "wildcardAvailable"
>

/** [MQTT5-3.8.3-4] A shared subscription must not have No Local. */
export const bridgeOptions = (topicFilter: string): number =>
  SubscriptionOption.RetainAsPublished | (sharePrefix.test(topicFilter) ? 0 : SubscriptionOption.NoLocal)

/** Returns why the remote would end the connection if it got this filter. Undefined: its CONNACK allows the filter. */
export const unsupportedReason = (offer: RemoteOffer, topicFilter: string): number | undefined => {
  if (!offer.wildcardAvailable && hasWildcard(topicFilter)) return ReasonCode.WildcardSubscriptionsNotSupported
  if (!offer.sharedAvailable && sharePrefix.test(topicFilter)) return ReasonCode.SharedSubscriptionsNotSupported
  // [MQTT5-3.2.2-15]
  const isTooLarge = packetBytes + filterBytes + Buffer.byteLength(topicFilter) > offer.maximumPacketSize
  return isTooLarge ? ReasonCode.PacketTooLarge : undefined
}

export class RemoteSubscriptions {
  /** How many topics of the last `question` the remote broker has refused. */
  refusedQuestions = 0
  /** True if `requests` has asked for the retained messages of all filters. */
  isReplaying = false
  private readonly wanted: WantedSubscriptions
  private readonly version: ProtocolVersion
  /** The session counts its packet identifiers up from 1, so these count down from the other end. */
  private identifier = 65_535
  /** The filters of each SUBSCRIBE and UNSUBSCRIBE that waits for its ack. */
  private readonly pending = new Map<number, ReadonlyArray<string>>()
  /** A copy of `atRemote` from before this connection. */
  private readonly before: RemoteFilters

  constructor(wanted: WantedSubscriptions, version: ProtocolVersion) {
    this.wanted = wanted
    this.version = version
    this.before = new Map(wanted.atRemote)
    // The CONNECT may begin a new session. If its CONNACK is lost, the next one says that a session is present.
    for (const filter of this.before.keys()) wanted.atRemote.set(filter, "unsure")
  }

  /**
   * A remote broker that has kept the session only gets the changes. `renewals` asks for its retained messages later,
   * when its backlog has passed.
   */
  *requests(offer: RemoteOffer): Iterable<Uint8Array> {
    const { sessionPresent } = offer
    const { before, version, wanted: { atRemote, filters } } = this
    if (!sessionPresent) atRemote.clear()
    for (const [filter, qos] of filters) {
      atRemote.set(filter, sessionPresent && before.get(filter) === qos ? qos : "unsure")
    }
    for (const topicFilters of this.inPackets([...atRemote.keys()].filter((filter) => !filters.has(filter)), offer)) {
      yield encodeUnsubscribe(version, this.identifierFor(topicFilters), topicFilters, [])
    }
    const missing = [...filters].filter(([filter, qos]) =>
      atRemote.get(filter) !== qos && unsupportedReason(offer, filter) === undefined
    )
    this.isReplaying = !sessionPresent || (version !== 5 && missing.length === filters.size)
    yield* this.subscribe(missing, SubscriptionOption.NewRetained, offer)
  }

  /** [MQTT-3.8.4-3] A repeated SUBSCRIBE brings the retained messages again, and interrupts no other messages. */
  renewals(offer: RemoteOffer): Iterable<Uint8Array> {
    const { atRemote, filters } = this.wanted
    const granted = [...filters].filter(([filter, qos]) => atRemote.get(filter) === qos && !sharePrefix.test(filter))
    return this.subscribe(granted, 0, offer)
  }

  private *subscribe(
    wanted: ReadonlyArray<readonly [string, QoS]>,
    retainHandling: number,
    offer: RemoteOffer
  ): Iterable<Uint8Array> {
    for (const alike of Map.groupBy(wanted, ([filter, qos]) => qos | bridgeOptions(filter)).values()) {
      const [first = "", qos = 0] = alike[0] ?? []
      const options = bridgeOptions(first) | retainHandling
      for (const topicFilters of this.inPackets(alike.map(([filter]) => filter), offer)) {
        const subscribe = { topicFilters, qos, options, properties: [] }
        yield encodeSubscribe(this.version, this.identifierFor(topicFilters), subscribe)
      }
    }
  }

  /**
   * Subscribes to topics for the retained messages of other publishers. An own one may be old, as after a restore from a
   * backup. If the link breaks, the next connection unsubscribes.
   */
  *question(topics: ReadonlyArray<string>, offer: RemoteOffer): Iterable<Uint8Array> {
    const possible = topics.filter((topic) => unsupportedReason(offer, topic) === undefined)
    this.refusedQuestions = 0
    for (const topic of possible) this.wanted.atRemote.set(topic, "unsure")
    for (const topicFilters of this.inPackets(possible, offer)) {
      const subscribe = { topicFilters, qos: 0, options: SubscriptionOption.NoLocal, properties: [] } as const
      yield encodeSubscribe(this.version, this.identifierFor(topicFilters), subscribe)
    }
  }

  *endQuestion(topics: ReadonlyArray<string>, offer: RemoteOffer): Iterable<Uint8Array> {
    for (const topicFilters of this.inPackets(topics.filter((topic) => this.wanted.atRemote.has(topic)), offer)) {
      yield encodeUnsubscribe(this.version, this.identifierFor(topicFilters), topicFilters, [])
    }
  }

  /** True if no request waits for its acknowledgement. */
  get isAnswered(): boolean {
    return this.pending.size === 0
  }

  /** Returns the filters that `requests` leaves out. */
  unsupported(offer: RemoteOffer): ReadonlyArray<RefusedFilter> {
    return [...this.wanted.filters.keys()].flatMap((topicFilter) => {
      const reasonCode = unsupportedReason(offer, topicFilter)
      return reasonCode === undefined ? [] : [{ topicFilter, reasonCode }]
    })
  }

  /** Returns the filters that the remote refuses, or grants with a lower QoS. Then the reason code is this QoS. */
  onSuback({ bodyStart, buffer, end }: FrameReader): ReadonlyArray<RefusedFilter> {
    const { atRemote, filters } = this.wanted
    const bytes = new ByteReader(buffer, bodyStart, end)
    const topicFilters = this.acknowledged(bytes.uint16())
    const propertiesLength = this.version === 5 ? bytes.variableByteInteger() : 0
    const codes = buffer.subarray(bytes.position + propertiesLength, end)
    const refused: Array<RefusedFilter> = []
    for (const [index, topicFilter] of topicFilters.entries()) {
      const reasonCode = codes[index] ?? ReasonCode.UnspecifiedError
      const qos = filters.get(topicFilter)
      if (qos === undefined) {
        if (reasonCode < 0x80) continue
        this.refusedQuestions++
        atRemote.delete(topicFilter)
        continue
      }
      if (reasonCode >= 0x80 || reasonCode < qos) refused.push({ topicFilter, reasonCode })
      if (reasonCode < 0x80) atRemote.set(topicFilter, qos)
    }
    return refused
  }

  onUnsuback({ bodyStart, buffer, end }: FrameReader): void {
    for (const filter of this.acknowledged(new ByteReader(buffer, bodyStart, end).uint16())) {
      this.wanted.atRemote.delete(filter)
    }
  }

  private identifierFor(topicFilters: ReadonlyArray<string>): number {
    if (this.identifier <= lastMessageIdentifier) this.identifier = 65_535
    this.pending.set(this.identifier, topicFilters)
    return this.identifier--
  }

  private acknowledged(identifier: number): ReadonlyArray<string> {
    const topicFilters = this.pending.get(identifier) ?? []
    this.pending.delete(identifier)
    return topicFilters
  }

  private *inPackets(
    filters: ReadonlyArray<string>,
    { maximumPacketSize }: RemoteOffer
  ): Iterable<ReadonlyArray<string>> {
    const most = Math.min(this.wanted.remoteLimits.maxFiltersPerSubscribe, filtersAtATime)
    let packet: Array<string> = []
    let size = packetBytes
    for (const filter of filters) {
      const bytes = filterBytes + Buffer.byteLength(filter)
      if (packet.length === most || (packet.length > 0 && size + bytes > maximumPacketSize)) {
        yield packet
        packet = []
        size = packetBytes
      }
      packet.push(filter)
      size += bytes
    }
    if (packet.length > 0) yield packet
  }
}
