// The waiting messages of one shared group on this node, in their order. New messages join the main sub-queue. Messages
// that a member gives back are older, but the store can only append. So each such return has a sub-queue of its own,
// and these sub-queues go first, merged by age. Two more sub-queues keep messages out of the way of the others. Plain
// state of one GroupQueue.
// Invariant: the main sub-queue has the lowest number in the store, and is stored if any other sub-queue is.
import type { Message } from "../../../mqtt/Message.ts"
import type { DurableDelivery } from "../../../store/DurableDelivery.ts"
import type { StoredSession } from "../../../store/Engine.ts"
import { forgetName } from "../../../store/messageId.ts"
import type { SessionServices } from "../SessionServices.ts"
import { accepts, withholds } from "./Members.ts"
import { type ParentQueue, SubQueue } from "./SubQueue.ts"

/** The messages that one member gives back, oldest first. */
export interface Return {
  /** `record` is the member's delivery in the store. Returns false if the queue has ended. */
  add(message: Message, record: DurableDelivery | null): boolean
  close(): void
}

/** The numbers that returned messages had in the store. They order messages that arrived in the same millisecond. */
const formerNumbers = new WeakMap<Message, number>()

const isOlder = (one: Message, other: Message): boolean =>
  one.receivedAt === other.receivedAt
    ? (formerNumbers.get(one) ?? Infinity) < (formerNumbers.get(other) ?? -Infinity)
    : one.receivedAt < other.receivedAt

export class SubQueues {
  readonly main: SubQueue
  /** Messages that only busy members accept. */
  deferred: SubQueue | null = null
  /** Messages that no connected member accepts. */
  private parked: SubQueue | null = null
  /** The latest return comes first. Among messages of one age it has those that had left the queue first. */
  private returned: Array<SubQueue>
  /** The sub-queues to which a member is still adding. */
  private readonly open = new Set<SubQueue>()
  private readonly queue: ParentQueue
  private readonly makeSubQueue: (stored?: StoredSession) => SubQueue

  /** `stored` has the sub-queues from before a restart, in the order of their numbers. */
  constructor(queue: ParentQueue, services: SessionServices, stored: ReadonlyArray<StoredSession>) {
    this.queue = queue
    this.makeSubQueue = (row) => new SubQueue(queue, services, row)
    this.main = this.makeSubQueue(stored[0])
    this.returned = stored.slice(1).map(this.makeSubQueue).reverse()
    for (const subQueue of this.all) subQueue.cover()
  }

  get all(): ReadonlyArray<SubQueue> {
    return [this.main, ...this.returned, this.deferred, this.parked].filter((subQueue) => subQueue !== null)
  }

  get size(): number {
    return this.all.reduce((sum, { size }) => sum + size, 0)
  }

  get bytes(): number {
    return this.all.reduce((sum, { bytes }) => sum + bytes, 0)
  }

  /** Parked messages do not count. */
  get isEmpty(): boolean {
    return this.main.size + this.open.size + (this.deferred?.size ?? 0) === 0 &&
      this.returned.every(({ size }) => size === 0)
  }

  get hasQos0(): boolean {
    return this.main.hasQos0 || this.returned.some(({ hasQos0 }) => hasQos0)
  }

  /** True if members have given back less than the main sub-queue holds. */
  get mayBeOvertaken(): boolean {
    return this.size < 2 * this.main.size && this.bytes < 2 * this.main.bytes
  }

  /** True if `tidy` has work, now or when some messages are acknowledged. */
  get isUntidy(): boolean {
    return this.all.some((subQueue) => subQueue.hasLoans || (subQueue.size === 0 && subQueue !== this.main))
  }

  /** Only members that may get the message cover it. So it takes no room from the messages of the others. */
  putAside(kind: "deferred" | "parked", message: Message, isStored: boolean): void {
    const subQueue = this[kind] ??= this.makeSubQueue()
    subQueue.settle()
    subQueue.reserve(
      message,
      ({ route, subscriber }) => !subscriber.connected || accepts(route, message) || withholds(route, message)
    )
    subQueue.add(message, isStored)
    if (subQueue.isSaved) this.main.save()
  }

  unpark(): void {
    if (this.parked !== null) this.returned.unshift(this.parked)
    this.parked = null
  }

  /** The sub-queue has no limits, because its messages were within those of the member. */
  beginReturn(isStored: boolean): Return {
    const subQueue = this.makeSubQueue()
    this.returned.unshift(subQueue)
    this.open.add(subQueue)
    return {
      add: (message, record) => {
        if (record !== null && !formerNumbers.has(message)) formerNumbers.set(message, record.recorded.number)
        forgetName(message)
        if (!subQueue.add(message, isStored || record !== null)) return false
        if (subQueue.isSaved) this.main.save()
        return true
      },
      close: () => {
        this.open.delete(subQueue)
        subQueue.cover()
        subQueue.wake()
      }
    }
  }

  read(isWanted: boolean): void {
    for (const subQueue of this.all) subQueue.read(isWanted && subQueue !== this.parked)
  }

  /** Returns the sub-queue whose first message is next. Undefined: that is not known before the store has responded. */
  next(): SubQueue | undefined {
    // A member may still find older messages on disk. The others wait, but not until the main sub-queue overflows.
    if (this.open.size > 0 && !this.queue.members.areHalfFilledBy(this.main.load)) return undefined
    let next = this.main
    let oldest: Message | undefined
    for (const subQueue of this.returned) {
      if (subQueue.size === 0) continue
      const message = subQueue.first?.message
      if (message === undefined) return undefined
      if (oldest !== undefined && !isOlder(message, oldest)) continue
      next = subQueue
      oldest = message
    }
    return next
  }

  /** Ends the other sub-queues that are used up. Returns true if nothing is left of any sub-queue. */
  tidy(): boolean {
    const spent = new Set<SubQueue | null>(
      this.all.slice(1).filter((subQueue) => subQueue.tidy() && !this.open.has(subQueue))
    )
    for (const subQueue of spent) subQueue?.end()
    if (spent.has(this.deferred)) this.deferred = null
    if (spent.has(this.parked)) this.parked = null
    this.returned = this.returned.filter((subQueue) => !spent.has(subQueue))
    return this.main.tidy() && this.all.length === 1
  }

  /** With `keptAt`, the messages become dead letters. Their times keep the order of the sub-queues. */
  end(keptAt?: number): void {
    for (const [index, subQueue] of [...this.all.slice(1), this.main].entries()) subQueue.end(keptAt && keptAt + index)
  }
}
