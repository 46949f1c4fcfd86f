// Makes the SUBSCRIBE and UNSUBSCRIBE packets that give a bridge its subscriptions at the peer, and reads the answers.
// Plain state of one PeerConnection. Invariant: no packet has more topic filters than the peer accepts.
import type { PeerLimits } from "../config/peerLimits.ts"
import type { RefusedFilter } from "../consumer/SessionClient.ts"
import { ByteReader } from "../mqtt/ByteReader.ts"
import { encodeSubscribe, encodeUnsubscribe, SubscriptionOption } from "../mqtt/encodeClient.ts"
import type { FrameReader } from "../mqtt/FrameReader.ts"
import type { ProtocolVersion, QoS } from "../mqtt/Packet.ts"
import { ReasonCode } from "../mqtt/ReasonCode.ts"

export interface WantedSubscriptions {
  /** The filters that the bridge subscribes to at the peer. */
  readonly filters: ReadonlyMap<string, QoS>
  /** The value of `filters` when the bridge was last connected to this address. The peer may have kept them. */
  readonly subscribed: ReadonlyMap<string, QoS> | undefined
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
  /** The filters of each SUBSCRIBE that waits for its answer. */
  private readonly unanswered = new Map<number, ReadonlyArray<string>>()

  constructor(wanted: WantedSubscriptions, version: ProtocolVersion) {
    this.wanted = wanted
    this.version = version
  }

  /** A peer that has kept the session has its subscriptions too, so it only gets the changes. */
  *requests(sessionPresent: boolean): Iterable<Uint8Array> {
    const { version, wanted: { filters, subscribed } } = this
    const known = sessionPresent ? subscribed : undefined
    for (const topicFilters of this.inPackets([...known?.keys() ?? []].filter((filter) => !filters.has(filter)))) {
      yield encodeUnsubscribe(version, this.identifier--, topicFilters, [])
    }
    for (const qos of [0, 1, 2] as const) {
      const missing = [...filters.keys()].filter((filter) => filters.get(filter) === qos && known?.get(filter) !== qos)
      for (const topicFilters of this.inPackets(missing)) {
        this.unanswered.set(this.identifier, topicFilters)
        yield encodeSubscribe(version, this.identifier--, { topicFilters, qos, options, properties: [] })
      }
    }
  }

  /** Reads a SUBACK. */
  refusedIn({ bodyStart, buffer, end }: FrameReader): ReadonlyArray<RefusedFilter> {
    const bytes = new ByteReader(buffer, bodyStart, end)
    const identifier = bytes.uint16()
    const propertiesLength = this.version === 5 ? bytes.variableByteInteger() : 0
    const codes = buffer.subarray(bytes.position + propertiesLength, end)
    const filters = this.unanswered.get(identifier) ?? []
    this.unanswered.delete(identifier)
    return filters.map((topicFilter, index) => ({
      topicFilter,
      reasonCode: codes[index] ?? ReasonCode.UnspecifiedError
    }))
      .filter(({ reasonCode }) => reasonCode >= 0x80)
  }

  private *inPackets(filters: ReadonlyArray<string>): Iterable<ReadonlyArray<string>> {
    const most = Math.min(this.wanted.peerLimits.maxFiltersPerSubscribe, filtersAtATime)
    for (let from = 0; from < filters.length; from += most) yield filters.slice(from, from + most)
  }
}
