// The topics of one bridge: which local topics go to the peer and under which names, and the reverse. Pure, except for
// its memory of the last answers. Invariant: if several mappings match a topic, the first one in the settings counts.
import type { BridgeTopic } from "../../config/Settings.ts"
import type { QoS, SubscriptionRequest } from "../../mqtt/Packet.ts"
import { matches } from "../../mqtt/Topic.ts"
import { type PeerLimits, peerLimits, topicFault } from "../../config/peerLimits.ts"

export interface Mapped {
  readonly topic: string
  /** A message that has waited longer than this is dropped. */
  readonly maxAgeMillis: number
  /** Why the peer refuses this topic. Undefined: no known limit forbids it. */
  readonly fault: string | undefined
  /** The entry of the settings. */
  readonly entry: BridgeTopic
}

interface Mapping {
  readonly entry: BridgeTopic
  readonly filter: string
  readonly from: string
  readonly to: string
  readonly suffix: string
  readonly isWhole: boolean
  readonly qos: QoS
  readonly maxAgeMillis: number
}

/** Number of topics whose answer is remembered, for each direction. */
const remembered = 10_000

class Direction {
  readonly mappings: ReadonlyArray<Mapping>
  private answers = new Map<string, Mapped | null>()
  private readonly faultOf: (topic: string) => string | undefined

  constructor(mappings: ReadonlyArray<Mapping>, faultOf: (topic: string) => string | undefined) {
    this.mappings = mappings
    this.faultOf = faultOf
  }

  map(topic: string): Mapped | undefined {
    const known = this.answers.get(topic)
    return known === undefined ? this.find(topic) : known ?? undefined
  }

  /** This is a method of its own, because its closure would make every call of `map` allocate memory. */
  private find(topic: string): Mapped | undefined {
    const mapping = this.mappings.find(({ filter }) => matches(filter, topic))
    const mapped = mapping === undefined ? null : this.mappedBy(mapping, topic)
    if (this.answers.size >= remembered) this.answers = new Map()
    this.answers.set(topic, mapped)
    return mapped ?? undefined
  }

  private mappedBy({ entry, from, isWhole, maxAgeMillis, suffix, to }: Mapping, name: string): Mapped {
    const topic = isWhole ? to : to + name.slice(from.length) + suffix
    return { topic, maxAgeMillis, fault: this.faultOf(topic), entry }
  }
}

/** Each filter once, with the highest QoS that a mapping gives it. */
const filtersOf = (mappings: ReadonlyArray<Mapping>): ReadonlyMap<string, QoS> => {
  const found = new Map<string, QoS>()
  for (const { filter, qos } of mappings) {
    const known = found.get(filter)
    if (known === undefined || known < qos) found.set(filter, qos)
  }
  return found
}

const mappingOf = (topic: BridgeTopic, from: string, to: string): Mapping => ({
  entry: topic,
  filter: from + topic.filter,
  from,
  to,
  suffix: topic.remoteSuffix ?? "",
  isWhole: topic.filter === "",
  qos: topic.qos,
  maxAgeMillis: topic.maxAgeMillis
})

export class TopicMappings {
  private readonly out: Direction
  private readonly in: Direction

  constructor(topics: ReadonlyArray<BridgeTopic>, limits: PeerLimits = peerLimits("")) {
    const out = topics.filter(({ direction }) => direction !== "in")
      .map((one) => mappingOf(one, one.localPrefix, one.remotePrefix))
    const into = topics.filter(({ direction }) => direction !== "out")
      .map((one) => mappingOf(one, one.remotePrefix, one.localPrefix))
    this.out = new Direction(out, (topic) => topicFault(limits, topic))
    this.in = new Direction(into, () => undefined)
  }

  /** The topic at the peer. Undefined: no mapping sends the message there. */
  toPeer(topic: string): Mapped | undefined {
    return this.out.map(topic)
  }

  /** The topic in this broker. Undefined: no mapping takes the message. */
  toBroker(topic: string): Mapped | undefined {
    return this.in.map(topic)
  }

  /**
   * The subscriptions of the bridge's session. A message does not go back to the peer that sent it, and a new
   * subscription sends the retained messages once.
   */
  get localSubscriptions(): ReadonlyArray<SubscriptionRequest> {
    return [...filtersOf(this.out.mappings)].map(([topicFilter, qos]) => ({
      topicFilter,
      qos,
      noLocal: true,
      retainAsPublished: true,
      retainHandling: 1
    }))
  }

  /** The filters that the bridge subscribes to at the peer. */
  get remoteFilters(): ReadonlyMap<string, QoS> {
    return filtersOf(this.in.mappings)
  }
}
