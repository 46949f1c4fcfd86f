// The topics of one bridge: which local topics go to the remote broker and under which names, and the reverse. Pure,
// except for its memory of the last results. If several mappings match a topic, the first one in the settings counts.
import { controlCharacter, hasControl } from "../../../mqtt/controlCharacters.ts"
import type { Message } from "../../../mqtt/Message.ts"
import type { QoS, SubscriptionRequest } from "../../../mqtt/Packet.ts"
import type { PublishLimits } from "../../../mqtt/PublishDecoder.ts"
import { levelsOf, matches, validateTopicName } from "../../../mqtt/Topic.ts"
import { overlaps } from "../../../mqtt/topicRelations.ts"
import type { BridgeTopic } from "../settings/bridges.ts"
import { type RemoteLimits, remoteLimits, topicError } from "../settings/remoteLimits.ts"

export interface Mapped {
  readonly topic: string
  /** A message that has waited longer than this is dropped. */
  readonly maxAgeMillis: number
  /** Why the other side refuses this topic, in words that follow it. Undefined: no known limit forbids it. */
  readonly error: string | undefined
  readonly entry: BridgeTopic
}

interface Mapping {
  readonly entry: BridgeTopic
  /** The filter of the subscription, and the same without `$share/NAME/`. */
  readonly topicFilter: string
  readonly filter: string
  readonly from: string
  readonly to: string
}

/** Number of topics whose result is remembered, for each direction. */
const remembered = 10_000

class Direction {
  readonly mappings: ReadonlyArray<Mapping>
  private cache = new Map<string, Mapped | null>()
  private readonly errorOf: (topic: string) => string | undefined

  constructor(mappings: ReadonlyArray<Mapping>, errorOf: (topic: string) => string | undefined) {
    this.mappings = mappings
    this.errorOf = errorOf
  }

  map(topic: string): Mapped | undefined {
    const known = this.cache.get(topic)
    return known === undefined ? this.find(topic) : known ?? undefined
  }

  /** Returns the topic that a mapping turns into this one. */
  sourceOf(topic: string): string | undefined {
    for (const { entry, filter, from, to } of this.mappings) {
      if (entry.filter === "" ? topic !== to : !topic.startsWith(to)) continue
      const source = from + topic.slice(to.length)
      if (matches(filter, source)) return source
    }
    return undefined
  }

  /** This is a method of its own, because its closure would make every call of `map` allocate memory. */
  private find(topic: string): Mapped | undefined {
    const mapping = this.mappings.find(({ filter }) => matches(filter, topic))
    const mapped = mapping === undefined ? null : this.mappedBy(mapping, topic)
    if (this.cache.size >= remembered) this.cache = new Map()
    this.cache.set(topic, mapped)
    return mapped ?? undefined
  }

  private mappedBy({ entry, from, to }: Mapping, name: string): Mapped {
    const { filter, maxAgeMillis, remoteSuffix = "" } = entry
    const topic = filter === "" ? to : to + name.slice(from.length) + remoteSuffix
    // "a/#" also matches "a". Without its prefix, nothing is left of this topic.
    return { topic, maxAgeMillis, error: topic === "" ? "is empty" : this.errorOf(topic), entry }
  }
}

/** Each filter once, with the highest QoS that a mapping gives it. */
const filtersOf = (mappings: ReadonlyArray<Mapping>): ReadonlyMap<string, QoS> => {
  const found = new Map<string, QoS>()
  for (const { entry: { qos }, topicFilter: filter } of mappings) {
    const known = found.get(filter)
    if (known === undefined || known < qos) found.set(filter, qos)
  }
  return found
}

/** Bridges of several brokers may share a subscription at the remote broker. Its messages come without this prefix. */
export const sharePrefix = /^\$share\/[^/]+\//

const mappingOf = (topic: BridgeTopic, from: string, to: string): Mapping => ({
  entry: topic,
  topicFilter: from + topic.filter,
  filter: from.replace(sharePrefix, "") + topic.filter,
  from: from.replace(sharePrefix, ""),
  to
})

const errorAtRemote = (limits: RemoteLimits, topic: string): string | undefined => {
  const error = topicError(limits, topic)
  return error === undefined ? undefined : `has ${error}, which ${limits.service || "MQTT"} refuses`
}

const errorHere = (limits: PublishLimits | undefined, topic: string): string | undefined => {
  const { maximumTopicLength = 65_535, maximumTopicLevels = Infinity } = limits ?? {}
  if (limits?.refusesControl === true && hasControl(topic)) return `has ${controlCharacter}`
  if (levelsOf(topic) > maximumTopicLevels) return "has more levels than connection.max_topic_levels"
  return Buffer.byteLength(topic) > maximumTopicLength ? "is longer than connection.max_topic_length" : undefined
}

const fitting = (topic: string): string | undefined => validateTopicName(topic) ? topic : undefined

/** Topics that the bridge had before. Messages that wait here or at the remote broker may still need them. */
interface FormerTopics {
  readonly mappings: TopicMappings
  /** No message up to this time was queued for them. */
  readonly since: number
  /** When they were replaced, by the broker's clock. */
  readonly until: number
  /** True if the bridge has been connected with them, to the remote broker that it still has. */
  readonly wasUsed: boolean
}

export class TopicMappings {
  /** True if this broker refuses control characters. */
  readonly refusesControl: boolean
  /** The newest first. */
  former: ReadonlyArray<FormerTopics> = []
  /** The number of messages that have needed a former topic. */
  formerUses = 0
  private readonly out: Direction
  private readonly in: Direction
  private twoWay: boolean | undefined

  constructor(topics: ReadonlyArray<BridgeTopic>, limits: RemoteLimits = remoteLimits(""), here?: PublishLimits) {
    const out = topics.filter(({ direction }) => direction !== "in")
      .map((one) => mappingOf(one, one.localPrefix, one.remotePrefix))
    const into = topics.filter(({ direction }) => direction !== "out")
      .map((one) => mappingOf(one, one.remotePrefix, one.localPrefix))
    this.refusesControl = here?.refusesControl === true
    this.out = new Direction(out, (topic) => errorAtRemote(limits, topic))
    this.in = new Direction(into, (topic) => errorHere(here, topic))
  }

  /** The topic at the remote broker. Undefined: no mapping sends the message there. */
  toRemote(topic: string): Mapped | undefined {
    return this.out.map(topic)
  }

  /**
   * The topic at the remote broker for a message of the queue. A message keeps the topic that it had when it was queued,
   * so that a typing error costs nothing. But if the bridge has never used that topic, the change may be its
   * correction. A retained message goes where the present settings expect its value.
   */
  queuedToRemote({ receivedAt, retain, topic }: Pick<Message, "receivedAt" | "retain" | "topic">): Mapped | undefined {
    const present = this.out.map(topic)
    if (this.former.length === 0) return present
    const isUsable = present !== undefined && present.error === undefined
    let chosen: Mapped | undefined
    for (const { mappings, since, until, wasUsed } of this.former) {
      const mapped = mappings.toRemote(topic)
      if (mapped === undefined || mapped.error !== undefined) continue
      const wasItsTopic = wasUsed && !retain && since < receivedAt && receivedAt <= until
      if (wasItsTopic || (!isUsable && chosen === undefined)) chosen = mapped
    }
    if (chosen === undefined || (isUsable && chosen.topic === present.topic)) return present
    this.formerUses++
    return present === undefined ? chosen : { ...chosen, maxAgeMillis: present.maxAgeMillis }
  }

  /** The topic in this broker. Undefined: no mapping takes the message. */
  toBroker(topic: string): Mapped | undefined {
    const present = this.in.map(topic)
    if (present !== undefined) return present
    for (const { mappings } of this.former) {
      const mapped = mappings.toBroker(topic)
      if (mapped === undefined) continue
      this.formerUses++
      return mapped
    }
    return undefined
  }

  /** True if this local topic goes to a remote topic that comes back as the same one. */
  isTwoWay(topic: string): boolean {
    const there = this.out.map(topic)
    return there !== undefined && this.in.map(there.topic)?.topic === topic
  }

  /** False if no local topic goes both ways. */
  get hasTwoWay(): boolean {
    return this.twoWay ??= this.out.mappings.some(({ filter }) =>
      this.in.mappings.some(({ entry }) => overlaps(filter, entry.localPrefix + entry.filter))
    )
  }

  /**
   * The Response Topic of a message that `entry` sends: the topic there that comes back as this one. Undefined: it would
   * be empty or too long.
   */
  responseToRemote(topic: string, entry: BridgeTopic): string | undefined {
    const { localPrefix, remotePrefix } = entry
    return fitting(
      this.in.sourceOf(topic) ??
        (topic.startsWith(localPrefix) ? remotePrefix + topic.slice(localPrefix.length) : topic)
    )
  }

  /** The reverse, for a message that `entry` takes. The result always has a local prefix of the bridge. */
  responseToBroker(topic: string, { localPrefix, remotePrefix }: BridgeTopic): string | undefined {
    return fitting(
      this.out.sourceOf(topic) ?? localPrefix + topic.slice(topic.startsWith(remotePrefix) ? remotePrefix.length : 0)
    )
  }

  /**
   * The subscriptions of the bridge's session. A message does not go back to the remote broker that sent it, and a new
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

  get remoteFilters(): ReadonlyMap<string, QoS> {
    return filtersOf(this.in.mappings)
  }
}
