// Makes the SUBSCRIBE and UNSUBSCRIBE packets that give a bridge its subscriptions at the peer, and reads the answers.
// Plain state of one PeerConnection.
// Invariants: no packet has more topic filters than the peer accepts. A subscription counts only if the peer has
// confirmed it, so the next connection repeats a request that was lost or refused.
import type { PeerLimits } from "../config/peerLimits.ts"
import type { RefusedFilter } from "../consumer/SessionClient.ts"
import { ByteReader } from "../mqtt/ByteReader.ts"
import { encodeSubscribe, encodeUnsubscribe, SubscriptionOption } from "../mqtt/encodeClient.ts"
import type { FrameReader } from "../mqtt/FrameReader.ts"
import type { ProtocolVersion, QoS } from "../mqtt/Packet.ts"
import { ReasonCode } from "../mqtt/ReasonCode.ts"

/** The subscriptions in the session at a peer. "unsure": the peer may have this filter or not. */
export type FiltersAtPeer = Map<string, QoS | "unsure">

export interface WantedSubscriptions {
  /** The filters that the bridge subscribes to at the peer. */
  readonly filters: ReadonlyMap<string, QoS>
  /** All connections to one address share this map, and PeerSubscriptions keeps it up to date. */
  readonly atPeer: FiltersAtPeer
  readonly peerLimits: PeerLimits
}

/** Limit of topic filters in one packet, if the peer has no lower limit. */
const filtersAtATime = 100
const options = SubscriptionOption.NoLocal | SubscriptionOption.RetainAsPublished | SubscriptionOption.NewRetained

export class PeerSubscriptions {
  private readonly wanted: WantedSubscriptions
  private readonly version: ProtocolVersion
  /** The session counts its packet identifiers up from 1, so these count down from the other end. */
  private identifier = 65_535
  /** The filters of each SUBSCRIBE and UNSUBSCRIBE that waits for its answer. */
  private readonly unanswered = new Map<number, ReadonlyArray<string>>()
  /** A copy of `atPeer` from before this connection. */
  private readonly before: FiltersAtPeer

  constructor(wanted: WantedSubscriptions, version: ProtocolVersion) {
    this.wanted = wanted
    this.version = version
    this.before = new Map(wanted.atPeer)
    // The CONNECT may begin a new session. If its CONNACK is lost, the next one says that a session is present.
    for (const filter of this.before.keys()) wanted.atPeer.set(filter, "unsure")
  }

  /**
   * A peer that has kept the session only gets the changes. With MQTT 3, a repeated SUBSCRIBE would bring all retained
   * messages again.
   */
  *requests(sessionPresent: boolean): Iterable<Uint8Array> {
    const { before, version, wanted: { atPeer, filters } } = this
    if (!sessionPresent) atPeer.clear()
    for (const [filter, qos] of filters) {
      atPeer.set(filter, sessionPresent && before.get(filter) === qos ? qos : "unsure")
    }
    for (const topicFilters of this.inPackets([...atPeer.keys()].filter((filter) => !filters.has(filter)))) {
      yield encodeUnsubscribe(version, this.identifierFor(topicFilters), topicFilters, [])
    }
    for (const qos of [0, 1, 2] as const) {
      const missing = [...filters.keys()].filter((filter) => filters.get(filter) === qos && atPeer.get(filter) !== qos)
      for (const topicFilters of this.inPackets(missing)) {
        yield encodeSubscribe(version, this.identifierFor(topicFilters), { topicFilters, qos, options, properties: [] })
      }
    }
  }

  /** Returns the filters that the peer refuses. */
  onSuback({ bodyStart, buffer, end }: FrameReader): ReadonlyArray<RefusedFilter> {
    const { atPeer, filters } = this.wanted
    const bytes = new ByteReader(buffer, bodyStart, end)
    const topicFilters = this.answered(bytes.uint16())
    const propertiesLength = this.version === 5 ? bytes.variableByteInteger() : 0
    const codes = buffer.subarray(bytes.position + propertiesLength, end)
    const refused: Array<RefusedFilter> = []
    for (const [index, topicFilter] of topicFilters.entries()) {
      const reasonCode = codes[index] ?? ReasonCode.UnspecifiedError
      if (reasonCode >= 0x80) refused.push({ topicFilter, reasonCode })
      else atPeer.set(topicFilter, filters.get(topicFilter) ?? "unsure")
    }
    return refused
  }

  onUnsuback({ bodyStart, buffer, end }: FrameReader): void {
    for (const filter of this.answered(new ByteReader(buffer, bodyStart, end).uint16())) {
      this.wanted.atPeer.delete(filter)
    }
  }

  private identifierFor(topicFilters: ReadonlyArray<string>): number {
    this.unanswered.set(this.identifier, topicFilters)
    return this.identifier--
  }

  private answered(identifier: number): ReadonlyArray<string> {
    const topicFilters = this.unanswered.get(identifier) ?? []
    this.unanswered.delete(identifier)
    return topicFilters
  }

  private *inPackets(filters: ReadonlyArray<string>): Iterable<ReadonlyArray<string>> {
    const most = Math.min(this.wanted.peerLimits.maxFiltersPerSubscribe, filtersAtATime)
    for (let from = 0; from < filters.length; from += most) yield filters.slice(from, from + most)
  }
}
