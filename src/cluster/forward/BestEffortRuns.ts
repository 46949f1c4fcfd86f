// The best-effort messages for one peer. They may get lost, because no subscriber there needs more than QoS 0. They are
// sent with the next flush, in order with the entries of the stream, or dropped and counted. Plain code, part of a
// PeerStream. If the entries have to wait, a message passes them unless one of them has its topic.
// Invariant: after each flush, only messages that wait behind their topic are left, and at most `maxHeldBytes` of them.
import type { Counters } from "../../metrics/Counters.ts"
import type { Message } from "../../mqtt/Message.ts"
import type { TopicTable } from "../../mqtt/TopicTable.ts"
import type { BodyWriter } from "../frameBody.ts"
import { type Entry, isAfter, nowhere, type Position, Run, type Target } from "./Entry.ts"
import { messagesOf, writeRun } from "./forwardFrames.ts"

export type BestEffortCounts = Pick<Counters, "forward_dropped_qos0_total" | "forward_sent_total">

const maxHeldBytes = 4 * 1024 * 1024
/** The memory of a run without its bytes. */
const runBytes = 200
/** A longer outbox is not searched for topics, because that would block the node. So all messages pass it. */
export const maxSearchedEntries = 10_000

class BestEffortRun extends Run {
  /** The last entry of the stream that was not sent when the run came. */
  readonly after: Position

  constructor(message: Message, target: Target, after: Position) {
    super(message, target)
    this.after = after
  }
}

export class BestEffortRuns {
  /** In the order in which they came. The first `held` ones have been found to wait behind their topics. */
  private runs: Array<BestEffortRun> = []
  private held = 0
  private heldBytes = 0
  private last: Run | undefined
  /** The topics of the waiting entries up to `indexedTo`. */
  private readonly waitingTopics = new Set<string>()
  private indexedTo: Position = nowhere
  private readonly counts: BestEffortCounts
  private readonly onDropped: (count: number) => void

  constructor(counts: BestEffortCounts, onDropped: (count: number) => void) {
    this.onDropped = onDropped
    this.counts = counts
  }

  get isEmpty(): boolean {
    return this.runs.length === 0
  }

  /** Appends the message to the last run. Returns false if its bytes do not directly follow that run. */
  extend(message: Message, target: Target): boolean {
    const { last } = this
    return last !== undefined && last.extend(message, target)
  }

  push(message: Message, target: Target, after: Position): void {
    this.runs.push(this.last = new BestEffortRun(message, target, after))
  }

  /** True if the first run came before this entry. Undefined stands for the end of the stream. */
  hasBefore(entry: Position | undefined): boolean {
    const [first] = this.runs
    return first !== undefined && (entry === undefined || isAfter(entry, first.after))
  }

  /** Writes the runs that came before this entry, until the frame has `most` bytes, but at least one. */
  write(writer: BodyWriter, now: number, most: number, entry: Position | undefined): void {
    const { runs } = this
    let count = 0
    for (const run of runs) {
      if ((count > 0 && writer.length >= most) || (entry !== undefined && !isAfter(entry, run.after))) break
      writeRun(writer, run, -1, now)
      this.counts.forward_sent_total += run.count
      if (count++ < this.held) this.heldBytes -= run.size + runBytes
    }
    this.held = Math.max(0, this.held - count)
    if (count < runs.length) return void runs.splice(0, count)
    this.runs = []
    this.last = undefined
  }

  /**
   * The entries have to wait. The new messages of other topics move to the front, from where they leave at once.
   * `unsentAfter` returns the waiting entries after a position.
   */
  passEntries(unsentAfter: (position: Position) => ReadonlyArray<Entry>, topics: TopicTable): void {
    const { waitingTopics } = this
    if (this.held === this.runs.length) return
    if (this.held === 0 && waitingTopics.size > maxSearchedEntries) this.forgetTopics()
    for (const entry of unsentAfter(this.indexedTo)) {
      for (const { topic } of messagesOf(entry, topics)) waitingTopics.add(topic)
      // The last entry may still grow, so it is read again.
      this.indexedTo = { epoch: entry.epoch, sequence: entry.sequence - 1 }
    }
    const passing: Array<BestEffortRun> = []
    for (const run of this.runs.splice(this.held)) {
      for (const message of messagesOf(run, topics)) {
        const waits = waitingTopics.has(message.topic)
        const single = new BestEffortRun(message, run.target, waits ? run.after : nowhere)
        single.birthOwner = run.birthOwner
        if (waits) this.hold(single)
        else passing.push(single)
      }
    }
    for (const run of passing) this.heldBytes += run.size + runBytes
    this.runs = passing.concat(this.runs)
    this.held = this.runs.length
    this.last = undefined
  }

  private hold(run: BestEffortRun): void {
    if (this.heldBytes + run.size > maxHeldBytes) return this.countDropped(run)
    run.detach()
    this.heldBytes += run.size + runBytes
    this.runs.push(run)
  }

  /** No entry waits any more. */
  forgetTopics(): void {
    if (this.waitingTopics.size > 0) this.waitingTopics.clear()
    this.indexedTo = nowhere
  }

  drop(): void {
    for (const run of this.runs) this.countDropped(run)
    this.forget()
  }

  private countDropped({ count, publisher }: Run): void {
    this.counts.forward_dropped_qos0_total += count
    // A run does not know its topics. The broker itself publishes those under `$SYS`.
    if (publisher !== "") this.onDropped(count)
  }

  forget(): void {
    this.runs = []
    this.held = this.heldBytes = 0
    this.last = undefined
  }
}
