// Counts published messages by topic and by publisher, and keeps the last value of each topic. `count` runs for every
// message while somebody asks for these figures (TrafficWatch.ts).
// Invariant: topics and publishers are added only while their estimated memory is below the limit.
import { BoundedMap } from "../../base/std/BoundedMap.ts"
import type { ShareOwner } from "../../base/std/Shares.ts"
import { longestName, maxLevels, shortValueBytes } from "../../broker/stream/KeptTopics.ts"
import { commonLevel, tenantOfLevel, TreeMemory } from "../../broker/stream/TreeMemory.ts"
import { shownTenant } from "../../config/sessionIds.ts"
import type { Message } from "../../mqtt/Message.ts"

const windowMillis = 5_000

/**
 * A sliding window counter: gives the rate of messages in the last five to ten seconds. Each topic has one, so unlike
 * `RateMeter` it keeps no samples and needs no regular readings.
 */
export class Meter {
  /** The time of the last message by the broker's clock, or 0 if there was none. */
  lastAt = 0
  private windowEnd = 0
  private current = 0
  private previous = 0

  count(now: number, messages: number): void {
    if (now >= this.windowEnd) this.advance(now)
    this.current += messages
    this.lastAt = now
  }

  /** `since` is when the counting began. */
  perSecond(now: number, since: number): number {
    if (now >= this.windowEnd) this.advance(now)
    const millis = Math.max(1_000, now - Math.max(since, this.windowEnd - 2 * windowMillis))
    return Math.round((this.previous + this.current) * 10_000 / millis) / 10
  }

  private advance(now: number): void {
    this.previous = now < this.windowEnd + windowMillis ? this.current : 0
    this.current = 0
    this.windowEnd = now - now % windowMillis + windowMillis
  }
}

/** One level of a topic. Its meter also counts the messages below it. */
export class TopicNode extends Meter {
  readonly topic: string
  readonly parent: TopicNode | undefined
  children: Map<string, TopicNode> | undefined = undefined
  /** Messages on exactly this topic. */
  messages = 0
  /** The latest message. `settle` copies it into `last` later, so a busy topic copies few payloads. */
  unsettled: Message | undefined = undefined
  last: Sample | undefined = undefined
  samples: Samples | undefined = undefined

  constructor(topic: string, parent: TopicNode | undefined) {
    super()
    this.topic = topic
    this.parent = parent
  }
}

export class Publisher extends Meter {
  /** The topics of its last messages, as a ring. */
  readonly topics: Array<TopicNode> = []
  next = 0
}

/** The estimated sizes of a topic with a short value, and of a publisher. The size of the name comes on top. */
const nodeBytes = 450
const publisherBytes = 250
const topicsOfPublisher = 8
/** An unsettled message keeps the whole buffer of its socket in memory. */
const maxUnsettled = 128
const maxOpened = 32
const openedMillis = 30_000
/**
 * Counting a message is cheap if its topic has just had another message. All other messages are counted exactly up to
 * this number per second. Above it, only a random sample is counted, and each sampled message counts `sampleWeight`
 * times.
 */
const exactPerSecond = 20_000
const sampleWeight = 32

const bytesOfLevel = (topic: string): number => nodeBytes + 2 * topic.length
const bytesOfPublisher = (clientId: string): number => publisherBytes + 2 * clientId.length

/** Values that are longer than `shortValueBytes` may take a quarter of the memory. Smaller tenants may exceed that. */
const extraBytes = (sample: Sample | undefined): number => Math.max(0, (sample?.start.length ?? 0) - shortValueBytes)

export class Traffic {
  readonly root = new TopicNode("", undefined)
  readonly topics = new Map<string, TopicNode>()
  readonly publishers = new Map<string, Publisher>()
  /** Its entries are levels, and the ids of publishers. */
  readonly memory: TreeMemory<TopicNode | string>
  private valueBytes = 0
  private unsettled: Array<TopicNode> = []
  private readonly opened = new BoundedMap<string, TopicNode>(maxOpened, tenantOfLevel)
  private secondEnd = 0
  private exactLeft = 0
  private readonly clock: { readonly now: number }

  constructor(clock: { readonly now: number }, maxBytes: number) {
    this.clock = clock
    this.memory = new TreeMemory(maxBytes, (entry, tenant) => this.evict(entry, tenant))
  }

  count(message: Message): void {
    const { now } = this.clock
    if (now >= this.secondEnd) {
      this.secondEnd = now + 1_000
      this.exactLeft = exactPerSecond
    }
    if (this.exactLeft > 0 || (this.opened.size > 0 && this.opened.has(message.topic))) this.record(message, now, 1)
    else if (Math.random() * sampleWeight < 1) this.record(message, now, sampleWeight)
  }

  private record(message: Message, now: number, weight: number): void {
    const publisher = this.publishers.get(message.publisher) ?? this.addPublisher(message.publisher)
    publisher?.count(now, weight)
    const node = this.topics.get(message.topic) ?? this.add(message.topic)
    if (node === undefined) {
      this.memory.leaveOut(tenantOfLevel(message.topic), weight)
      this.exactLeft--
      return
    }
    for (let level = node; level.parent !== undefined; level = level.parent) level.count(now, weight)
    // New topics do not count towards this rate, because the memory limits their number.
    if (node.unsettled === undefined && node.messages > 0) this.exactLeft--
    node.messages += weight
    node.samples?.add(message, node.messages, now)
    if (publisher !== undefined) {
      publisher.topics[publisher.next] = node
      publisher.next = (publisher.next + 1) % topicsOfPublisher
    }
    if (node.unsettled === undefined) this.unsettled.push(node)
    node.unsettled = message
    if (this.unsettled.length >= maxUnsettled) this.settle()
  }

  /** Brings `last` of all topics up to date. */
  settle(): void {
    for (const node of this.unsettled) {
      if (node.unsettled === undefined) continue
      this.chargeValue(node, -1)
      const isWhole = node.unsettled.payloadLength <= shortValueBytes ||
        this.makeRoomForValue(tenantOfLevel(node.topic))
      node.last = sampleOf(node.unsettled, node.messages, isWhole ? sampleBytes : shortValueBytes)
      this.chargeValue(node, 1)
      node.unsettled = undefined
    }
    this.unsettled = []
  }

  /** Keeps samples of this topic for a while. If too many topics are open, this topic keeps only its last value. */
  open(node: TopicNode): void {
    if (node.samples === undefined && this.opened.size >= maxOpened) {
      const victim = this.opened.victimFor(tenantOfLevel(node.topic))
      if (victim === undefined) return
      this.close(victim)
    }
    node.samples ??= new Samples(node.last)
    node.samples.wantedUntil = this.clock.now + openedMillis
    this.opened.set(node.topic, node)
  }

  closeUnwanted(): void {
    for (const node of this.opened.values()) {
      if ((node.samples?.wantedUntil ?? 0) <= this.clock.now) this.close(node.topic)
    }
  }

  /** Returns undefined if a limit keeps the topic out. */
  add(topic: string): TopicNode | undefined {
    const { memory } = this
    const tenant = tenantOfLevel(topic)
    if (topic.length > longestName || (memory.isFull && !memory.hasDonor(tenant, nodeBytes))) return undefined
    const levels = topic.split("/")
    if (levels.length > maxLevels || !memory.makeRoom(tenant, levels.length * bytesOfLevel(topic))) return undefined
    let node = this.root
    let end = -1
    for (const level of levels) {
      end += level.length + 1
      let child = node.children?.get(level)
      if (child === undefined) {
        child = new TopicNode(topic.slice(0, end), node)
        node.children ??= new Map()
        node.children.set(level, child)
        memory.charge(
          tenantOfLevel(child.topic),
          bytesOfLevel(child.topic),
          child.topic === commonLevel ? undefined : child
        )
      }
      node = child
    }
    this.topics.set(topic, node)
    return node
  }

  private addPublisher(clientId: string): Publisher | undefined {
    const { tenant } = shownTenant(clientId)
    if (!this.memory.makeRoom(tenant, bytesOfPublisher(clientId))) return undefined
    const publisher = new Publisher()
    this.publishers.set(clientId, publisher)
    this.memory.charge(tenant, bytesOfPublisher(clientId), clientId)
    return publisher
  }

  private makeRoomForValue(tenant: ShareOwner): boolean {
    const { memory } = this
    return (this.valueBytes < memory.maxBytes / 4 || memory.hasDonor(tenant, sampleBytes)) &&
      memory.makeRoom(tenant, sampleBytes)
  }

  private chargeValue({ last, topic }: TopicNode, sign: 1 | -1): void {
    const bytes = extraBytes(last)
    if (bytes === 0) return
    this.valueBytes += sign * bytes
    this.memory.charge(tenantOfLevel(topic), sign * bytes)
  }

  private close(topic: string): void {
    const node = this.opened.get(topic)
    if (node !== undefined) node.samples = undefined
    this.opened.delete(topic)
  }

  private evict(entry: TopicNode | string, tenant: ShareOwner): void {
    if (typeof entry === "string") {
      this.publishers.delete(entry)
      return this.memory.charge(tenant, -bytesOfPublisher(entry))
    }
    const { messages, parent, topic } = entry
    parent?.children?.delete(topic.slice(topic.lastIndexOf("/") + 1))
    this.topics.delete(topic)
    this.close(topic)
    this.chargeValue(entry, -1)
    entry.last = entry.unsettled = undefined
    this.memory.charge(tenant, -bytesOfLevel(topic))
    this.memory.leaveOut(tenant, messages)
  }
}

export type Sample = Readonly<ReturnType<typeof sampleOf>>

export const sampleBytes = 4_096
/** Nine samples a second and the latest message make ten copies. */
const perSecond = 9
const kept = 19
const longestPublisher = 256

/** `number` is that of the message in its topic; 0 for a retained message that was not counted. */
export const sampleOf = (message: Message, number: number, maxBytes = sampleBytes) => {
  const { buffer, end, payloadLength: bytes, publisher, qos, receivedAt: at, retain } = message
  // The start of the payload has a character for each byte. Short texts need less memory than buffers.
  const start = buffer.toString("latin1", end - bytes, end - bytes + Math.min(bytes, maxBytes))
  return { number, at, publisher: publisher.length > longestPublisher ? "" : publisher, qos, retain, start, bytes }
}

/**
 * The last messages of a topic that somebody has opened. It copies at most ten payloads a second, and the latest
 * message is always among the samples.
 */
export class Samples {
  /** The samples are removed at this time, unless somebody asks for them again. */
  wantedUntil = 0
  latest: Message | undefined
  private number = 0
  private readonly samples: Array<Sample>
  private secondEnd = 0
  private left = 0

  constructor(first: Sample | undefined) {
    this.samples = first === undefined ? [] : [first]
  }

  add(message: Message, number: number, now: number): void {
    this.latest = message
    this.number = number
    if (now >= this.secondEnd) {
      this.secondEnd = now + 1_000
      this.left = perSecond
    }
    if (this.left === 0) return
    this.left--
    if (this.samples.push(sampleOf(message, number)) > kept) this.samples.shift()
  }

  get all(): ReadonlyArray<Sample> {
    const { latest, number, samples } = this
    return latest === undefined || samples.at(-1)?.number === number ? samples : [...samples, sampleOf(latest, number)]
  }
}
