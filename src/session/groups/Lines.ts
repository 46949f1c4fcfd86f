// The waiting messages of one shared group on this node, in their order. New messages join the main line. Messages that
// a member gives back are older, but the store can only append. So each such return has a line of its own, and these
// lines go first, merged by age. Plain state of one GroupQueue.
// Invariant: the main line has the lowest number in the store, and is stored if any other line is.
import type { Message } from "../../mqtt/Message.ts"
import type { DurableDelivery } from "../../store/DurableDelivery.ts"
import type { StoredSession } from "../../store/Engine.ts"
import type { Waiter } from "../../store/Journal.ts"
import type { SessionServices } from "../SessionServices.ts"
import { Line } from "./Line.ts"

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
  /** The latest return comes first. Among messages of one age it has those that had left the queue first. */
  private returned: Array<Line>
  /** The lines to which a member is still adding. */
  private readonly open = new Set<Line>()
  private readonly makeLine: (stored?: StoredSession) => Line

  /** `stored` has the lines from before a restart, in the order of their numbers. */
  constructor(key: string, services: SessionServices, owner: Waiter, stored: ReadonlyArray<StoredSession>) {
    this.makeLine = (row) => new Line(key, services, owner, row)
    this.main = this.makeLine(stored[0])
    this.returned = stored.slice(1).map(this.makeLine).reverse()
  }

  get all(): ReadonlyArray<Line> {
    return [this.main, ...this.returned]
  }

  get size(): number {
    return this.returned.reduce((sum, { size }) => sum + size, this.main.size)
  }

  get bytes(): number {
    return this.returned.reduce((sum, { bytes }) => sum + bytes, this.main.bytes)
  }

  get isEmpty(): boolean {
    return this.main.size === 0 && this.open.size === 0 && this.returned.every(({ size }) => size === 0)
  }

  get hasQos0(): boolean {
    return this.main.hasQos0 || this.returned.some(({ hasQos0 }) => hasQos0)
  }

  /** True if the main line is full, and members have given back fewer messages than it holds. */
  get mayBeOvertaken(): boolean {
    return this.main.filling >= 1 && this.main.fillingBy(this) < 2
  }

  /** True if `tidy` has work, now or when some messages are acknowledged. */
  get isUntidy(): boolean {
    return this.main.hasLoans || this.returned.some(({ hasLoans, size }) => size === 0 || hasLoans)
  }

  /** The line has no limits, because its messages were within those of the member. */
  beginReturn(isStored: boolean): Return {
    const line = this.makeLine()
    line.allow(Infinity, Infinity)
    this.returned.unshift(line)
    this.open.add(line)
    return {
      add: (message, record) => {
        if (record !== null && !formerNumbers.has(message)) formerNumbers.set(message, record.recorded.number)
        if (!line.add(message, isStored || record !== null)) return false
        if (line.isSaved) this.main.save()
        return true
      },
      close: () => {
        this.open.delete(line)
        line.wake()
      }
    }
  }

  read(isWanted: boolean): void {
    this.main.read(isWanted)
    for (const line of this.returned) line.read(isWanted)
  }

  /** Returns the line whose first message is next. Undefined: that is not known before the store has answered. */
  next(): Line | undefined {
    // A member may still find older messages on disk. The others wait for that, but not until the main line overflows.
    if (this.open.size > 0 && this.main.filling < 0.5) return undefined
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

  /** Ends the returned lines that are used up. Returns true if nothing is left of any line. */
  tidy(): boolean {
    const spent = new Set(this.returned.filter((line) => line.settle() && !this.open.has(line)))
    for (const line of spent) line.end()
    this.returned = this.returned.filter((line) => !spent.has(line))
    return this.main.settle() && this.returned.length === 0
  }

  end(): void {
    for (const line of [this.main, ...this.returned]) line.end()
  }
}
