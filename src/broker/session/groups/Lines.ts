// The waiting messages of one shared group on this node, in their order. New messages join the main line. Messages that
// a member gives back are older, but the store can only append. So each such return has a line of its own, and these
// lines go first, merged by age. Two more lines keep messages out of the way of the others. Plain state of one
// GroupQueue.
// Invariant: the main line has the lowest number in the store, and is stored if any other line is.
import type { Message } from "../../../mqtt/Message.ts"
import type { DurableDelivery } from "../../../store/DurableDelivery.ts"
import type { StoredSession } from "../../../store/Engine.ts"
import { forgetName } from "../../../store/messageId.ts"
import type { SessionServices } from "../SessionServices.ts"
import { Line, type LineQueue } from "./Line.ts"
import { accepts } from "./Members.ts"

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

export class Lines {
  readonly main: Line
  /** Messages that only busy members accept. */
  deferred: Line | null = null
  /** Messages that no connected member accepts. */
  private parked: Line | null = null
  /** The latest return comes first. Among messages of one age it has those that had left the queue first. */
  private returned: Array<Line>
  /** The lines to which a member is still adding. */
  private readonly open = new Set<Line>()
  private readonly queue: LineQueue
  private readonly makeLine: (stored?: StoredSession) => Line

  /** `stored` has the lines from before a restart, in the order of their numbers. */
  constructor(queue: LineQueue, services: SessionServices, stored: ReadonlyArray<StoredSession>) {
    this.queue = queue
    this.makeLine = (row) => new Line(queue, services, row)
    this.main = this.makeLine(stored[0])
    this.returned = stored.slice(1).map(this.makeLine).reverse()
    for (const line of this.all) line.cover()
  }

  get all(): ReadonlyArray<Line> {
    return [this.main, ...this.returned, this.deferred, this.parked].filter((line) => line !== null)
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

  /** True if members have given back less than the main line holds. */
  get mayBeOvertaken(): boolean {
    return this.size < 2 * this.main.size && this.bytes < 2 * this.main.bytes
  }

  /** True if `tidy` has work, now or when some messages are acknowledged. */
  get isUntidy(): boolean {
    return this.all.some((line) => line.hasLoans || (line.size === 0 && line !== this.main))
  }

  /** Only members that may get the message cover it. So it takes no room from the messages of the others. */
  putAside(kind: "deferred" | "parked", message: Message, isStored: boolean): void {
    const line = this[kind] ??= this.makeLine()
    line.settle()
    line.reserve(message, ({ route, subscriber }) => !subscriber.connected || accepts(route, message))
    line.add(message, isStored)
    if (line.isSaved) this.main.save()
  }

  unpark(): void {
    if (this.parked !== null) this.returned.unshift(this.parked)
    this.parked = null
  }

  /** The line has no limits, because its messages were within those of the member. */
  beginReturn(isStored: boolean): Return {
    const line = this.makeLine()
    this.returned.unshift(line)
    this.open.add(line)
    return {
      add: (message, record) => {
        if (record !== null && !formerNumbers.has(message)) formerNumbers.set(message, record.recorded.number)
        forgetName(message)
        if (!line.add(message, isStored || record !== null)) return false
        if (line.isSaved) this.main.save()
        return true
      },
      close: () => {
        this.open.delete(line)
        line.cover()
        line.wake()
      }
    }
  }

  read(isWanted: boolean): void {
    for (const line of this.all) line.read(isWanted && line !== this.parked)
  }

  /** Returns the line whose first message is next. Undefined: that is not known before the store has responded. */
  next(): Line | undefined {
    // A member may still find older messages on disk. The others wait for that, but not until the main line overflows.
    if (this.open.size > 0 && !this.queue.members.areHalfFilledBy(this.main.load)) return undefined
    let next = this.main
    let oldest: Message | undefined
    for (const line of this.returned) {
      if (line.size === 0) continue
      const message = line.first?.message
      if (message === undefined) return undefined
      if (oldest !== undefined && !isOlder(message, oldest)) continue
      next = line
      oldest = message
    }
    return next
  }

  /** Ends the other lines that are used up. Returns true if nothing is left of any line. */
  tidy(): boolean {
    const spent = new Set<Line | null>(this.all.slice(1).filter((line) => line.tidy() && !this.open.has(line)))
    for (const line of spent) line?.end()
    if (spent.has(this.deferred)) this.deferred = null
    if (spent.has(this.parked)) this.parked = null
    this.returned = this.returned.filter((line) => !spent.has(line))
    return this.main.tidy() && this.all.length === 1
  }

  end(): void {
    for (const line of this.all) line.end()
  }
}
