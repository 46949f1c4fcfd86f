// Keeps the order within each topic, whatever the QoS. A message with QoS 0 needs no place in the in-flight window, so it
// passes the messages of other topics that wait for one, in memory or on disk. It never passes a message of its own
// topic. Plain code, called in the turn of a session with a client.
// An index has the position of the last waiting message of each topic. That is the gate of a new QoS 0 message, which
// leaves when no message up to its gate waits any more. The index exists only while both kinds of messages meet.
// Invariant: the gates of the waiting messages of a topic ascend, and none is above the topic's position in the index.
import { fnv1a } from "../../../base/std/hash.ts"
import type { DurableDelivery } from "../../../store/DurableDelivery.ts"
import { hasMore } from "../../../store/Engine.ts"
import type { Waiter } from "../../../store/Journal.ts"
import { readableMessage } from "../../../store/storedMessage.ts"
import { whenCommitted } from "../../../store/whenCommitted.ts"
import type { DurableState } from "../DurableState.ts"
import type { SessionServices } from "../SessionServices.ts"
import type { Backlog } from "./Backlog.ts"
import type { Exchanges } from "./Exchanges.ts"
import { type OutgoingQueue, positionOf, type QueuedDelivery, type QueueOrder } from "./OutgoingQueue.ts"

/** The parts of an Outgoing in which messages wait. */
interface Line extends Waiter {
  readonly services: Pick<SessionServices, "journal" | "reads" | "topics">
  readonly durable: DurableState | null
  readonly queue: OutgoingQueue
  readonly backlog: Backlog | null
  readonly exchanges: Exchanges
}

/** The index has this many topics. Further ones share buckets, so they may also wait for each other. */
const exactTopics = 8_192
const buckets = 1_024
const pageSize = 1_024

/** The gate of a message whose topic does not wait. */
const open = -1
/** The position of all exchanges whose PUBLISH has not been sent. They come before the queue. */
const unsent = 0

/** The position of a message that joins the queue now. */
export const positionFor = ({ backlog, durable, queue }: Line, qos: number, record: DurableDelivery | null): number => {
  if (qos === 0) return Math.max(queue.newest, backlog?.youngest ?? 0)
  return durable !== null && record !== null ? record.sequence : queue.newest + 1
}

/** No message with QoS 1 or 2 before this position is in the queue or on disk. */
const frontOf = ({ backlog, queue: { oldestAboveQos0: oldest } }: Line): number =>
  oldest !== undefined ? positionOf(oldest) : backlog === null ? Infinity : backlog.after + 1

/** The gates below this position are open. */
const openBelow = (line: Line): number => line.exchanges.hasUnsent ? unsent : frontOf(line)

export const orderOf = (line: Line): QueueOrder => line.queue.order ??= new TopicOrder(line)

/**
 * Returns the message that has to leave next, or undefined if all have to wait. A queue that has filled while its client
 * was away leaves in its order, until a new message with QoS 0 comes.
 */
export const nextInOrder = (line: Line): QueuedDelivery | undefined => {
  const { exchanges, queue } = line
  for (;;) {
    const { held } = queue
    if (held !== null && held.firstGate < openBelow(line)) return held.first
    // It waits only for an exchange, and later messages of its topic must not pass it.
    if (held !== null && held.firstGate < frontOf(line)) return undefined
    const next = queue.peek()
    if (next === undefined) return undefined
    const { message, route } = next
    const isNext = message.qos > 0 && route.qos > 0
      ? exchanges.canBegin || queue.order === null || !queue.hasQos0InLine
      : positionOf(next) < frontOf(line) && !exchanges.hasUnsentOn(message.topic)
    if (isNext) return next
    orderOf(line).holdQos0()
  }
}

class TopicOrder implements QueueOrder {
  private readonly line: Line
  /** The keys are hashes. Null until a message with QoS 0 could pass. */
  private index: Map<number, number> | null = null
  /** The index lacks the deliveries on disk up to this sequence, until it has read them. */
  private unknownUpTo = open
  private prunedAt = 0

  constructor(line: Line) {
    this.line = line
  }

  get hasQos0Ahead(): boolean {
    const { line, line: { queue } } = this
    return queue.hasQos0InLine || (queue.held !== null && queue.held.firstGate < openBelow(line))
  }

  awaits(topic: string): boolean {
    return this.lastOn(topic) >= openBelow(this.line)
  }

  holdQos0(): void {
    const { queue } = this.line
    this.built()
    const gateOf = (delivery: QueuedDelivery) => Math.min(this.lastOn(delivery.message.topic), positionOf(delivery))
    while (queue.hasQos0InLine) queue.holdQos0(gateOf)
  }

  joined({ message, route }: QueuedDelivery): void {
    // The backlog may have given it another sequence.
    if (message.qos > 0 && route.qos > 0) this.note(message.topic, positionFor(this.line, 0, null))
  }

  private lastOn(topic: string): number {
    const [index, key] = [this.built(), keyOf(topic)]
    const last = Math.max(index.get(key) ?? open, index.get(bucketOf(key)) ?? open, this.unknownUpTo)
    if (last > open || !this.line.exchanges.hasUnsentOn(topic)) return last
    this.note(topic, unsent)
    return unsent
  }

  private note(topic: string, position: number): void {
    const { index, line } = this
    if (index === null) return
    if (index.size >= exactTopics && line.queue.held === null && !line.exchanges.hasUnsent) this.prune(index)
    const key = keyOf(topic)
    const place = index.size < exactTopics || index.has(key) ? key : bucketOf(key)
    index.set(place, Math.max(position, index.get(place) ?? open))
  }

  private prune(index: Map<number, number>): void {
    const front = frontOf(this.line)
    if (front < this.prunedAt + exactTopics) return
    this.prunedAt = front === Infinity ? this.line.queue.newest : front
    for (const [key, position] of index) if (position < front) index.delete(key)
  }

  private built(): Map<number, number> {
    if (this.index !== null) return this.index
    const { backlog, durable, queue, services } = this.line
    const index = this.index = new Map()
    for (const delivery of queue.toArray()) {
      const { message, route } = delivery
      if (message.qos > 0 && route.qos > 0) this.note(message.topic, positionOf(delivery))
    }
    if (backlog === null || durable === null) this.complete()
    else {
      const { after } = backlog
      this.unknownUpTo = backlog.youngest
      whenCommitted(services.journal, durable.deliveredIn, () => this.read(durable, after))
    }
    return index
  }

  /** A row that the session takes meanwhile stays in the store until the client has acknowledged it. */
  private read(durable: DurableState, after: number): void {
    const { line, line: { services: { reads, topics } } } = this
    if (line.queue.order !== this) return
    reads.request({
      session: durable.number,
      after,
      limit: pageSize,
      reply: (rows) => {
        if (line.queue.order !== this) return
        for (const { sequence, stored } of rows) {
          // The backlog reports an unreadable row when it gets there.
          const message = readableMessage(stored, topics, () => {})
          if (message !== undefined) this.note(message.topic, sequence)
        }
        const last = rows.at(-1)?.sequence ?? Infinity
        if (last < this.unknownUpTo && hasMore(rows, pageSize)) return this.read(durable, last)
        this.complete()
        line.wake()
      }
    })
  }

  /** The messages that wait get their exact gates. */
  private complete(): void {
    this.unknownUpTo = open
    this.line.queue.held?.rearrange(({ message }, gate) => Math.min(gate, this.lastOn(message.topic)))
  }
}

const keyOf = (topic: string): number => fnv1a(topic) >>> 2

const bucketOf = (key: number): number => -1 - key % buckets
