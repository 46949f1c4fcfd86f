// The messages of one stream that one node has received: segments in the store, and the head. New messages join the
// journal's batch as a run. When the head becomes a segment, the same batch deletes its runs. Plain code on the packet
// path, owned by a Stream.
// Invariants: readers see only committed messages. An offset is never used twice, not even after a backup was restored,
// because each start continues at the present time in microseconds.
import type { Message } from "../../mqtt/Message.ts"
import type { Journal } from "../../store/Journal.ts"
import type { BlockStore } from "./BlockStore.ts"
import { Head } from "./Head.ts"
import {
  logKind,
  type LogRow,
  partKey,
  runKind,
  type Segment,
  segmentKey,
  segmentKind,
  writeLog,
  writeSegment,
  writeTopics
} from "./records.ts"

/** A shorter run is written again with the next messages. So slow traffic does not make a record for each message. */
const shortRunBytes = 1024
/** Messages with QoS 0 that nobody reads wait this long for their run. Under load they are in a segment by then. */
const gatherMillis = 1_000
const formerHeadMillis = 2_000
/** The room that a block takes in the store beside its items. */
const blockOverhead = 256
/** Times ascend within a segment. If the system's clock goes back by more than this, a new segment begins. */
const clockStepMillis = 1_000

export class StreamLog {
  readonly id: string
  row: LogRow
  /** Oldest first. */
  readonly segments: Array<Segment> = []
  head: Head
  /** The head of the newest segment, for readers that were about to reach its end. */
  formerHead: Head | undefined = undefined
  /** The batch that has the newest segment. */
  sealedIn = 0
  private readonly journal: Journal
  private readonly blocks: BlockStore
  private segmentBytes = 0
  private segmentMessages = 0
  private runKeys = new Set<string>()
  /** The offset at which the next run begins. */
  private runFrom: number
  /** When the next run has to be recorded, by `performance.now`. Infinity: all messages are recorded. */
  private runDueAt = Infinity
  /** The end of the log in each batch that may not be committed yet. */
  private readonly pending: Array<{ readonly batch: number; readonly end: number }> = []
  private committedEnd: number

  constructor(id: string, row: LogRow, journal: Journal, blocks: BlockStore) {
    this.id = id
    this.row = row
    this.journal = journal
    this.blocks = blocks
    this.runFrom = this.committedEnd = row.expiredBefore
    this.head = new Head(row.expiredBefore)
  }

  get messages(): number {
    return this.segmentMessages + this.head.count
  }

  get bytes(): number {
    return this.segmentBytes + this.head.bytes
  }

  get oldest(): Segment | Head {
    return this.segments[0] ?? this.head
  }

  /** Readers get the messages below this offset. */
  get readableEnd(): number {
    const { journal, pending } = this
    if (!journal.enabled) return this.head.end
    for (let next = pending[0]; next !== undefined && next.batch <= journal.committed; next = pending[0]) {
      this.committedEnd = next.end
      pending.shift()
    }
    return this.committedEnd
  }

  /** The time of the oldest message that readers do not get yet. Infinity if there is none. */
  get uncommittedSince(): number {
    const { head, readableEnd } = this
    return readableEnd < head.first ? 0 : head.timeAt(readableEnd)
  }

  /** True if the log has no messages, and gets none any more. */
  get isSpent(): boolean {
    return this.row.state !== "open" && this.messages === 0
  }

  change(changed: Partial<LogRow>): void {
    this.row = { ...this.row, ...changed }
    this.journal.putRecord(logKind, this.id, writeLog(this.row))
  }

  // --- the start ---------------------------------------------------------------------------------------------------

  /** Takes a segment that the store has, or that another store gives away. They come in their order. */
  addSegment(segment: Segment): void {
    this.segments.push(segment)
    this.segmentBytes += segment.bytes
    this.segmentMessages += segment.end - segment.first
    this.head = new Head(segment.end)
  }

  restoreRun(key: string, first: number, items: Uint8Array): void {
    if (this.head.count === 0) this.head = new Head(first)
    this.head.restore(items)
    this.runKeys.add(key)
  }

  /** Called when the log is complete. `now` is in ms since 1970. */
  begin(now: number): void {
    this.seal()
    this.formerHead = undefined
    this.pending.length = 0
    this.head = new Head(Math.max(this.head.end, now * 1000))
    this.runFrom = this.committedEnd = this.head.first
  }

  // --- new messages ------------------------------------------------------------------------------------------------

  /** Returns the offset of the message. `now` is in ms since 1970. */
  append(message: Message, now: number): number {
    if (now < this.head.lastTime - clockStepMillis) this.seal()
    const { head } = this
    head.append(message, Math.max(now, head.lastTime))
    if (this.runDueAt === Infinity) {
      this.runDueAt = performance.now() + gatherMillis
      this.journal.announce(false)
    }
    if (message.qos > 0) this.hurry()
    return head.end - 1
  }

  /** Returns a batch that has all messages so far, and that is committed soon. */
  hurry(): number {
    if (this.runDueAt !== Infinity) this.runDueAt = 0
    return this.journal.announce(true)
  }

  /** See `Journal.beforeBatch`. */
  recordRun(needsAll: boolean): boolean {
    if (this.runDueAt === Infinity) return false
    if (!needsAll && performance.now() < this.runDueAt) return true
    const { head, runFrom } = this
    const key = partKey(this.id, head.first, runFrom - head.first)
    const items = head.bytesFrom(runFrom)
    this.journal.putRecordLazily(runKind, key, items)
    this.runKeys.add(key)
    if (items.length >= shortRunBytes) this.runFrom = head.end
    this.recorded()
    return false
  }

  /** Frees the former head if no segment has been made for a while. Called every second. */
  rest(now: number): void {
    if (now - (this.formerHead?.lastTime ?? 0) > formerHeadMillis) this.formerHead = undefined
  }

  /** Turns the head into a segment. */
  seal(): void {
    const { head, id, journal } = this
    if (head.count === 0) return
    const { end, first, firstTime, lastTime } = head
    const blocks = head.toBlocks()
    const topics = writeTopics(blocks.map(({ lastTopic }) => lastTopic))
    this.blocks.put(id, first, 0, topics)
    for (const [index, { bytes }] of blocks.entries()) this.blocks.put(id, first, index + 1, bytes)
    const bytes = head.bytes + topics.length + blocks.length * blockOverhead
    const segment = { first, end, blocks: blocks.length, bytes, firstTime, lastTime }
    this.sealedIn = journal.putRecord(segmentKind, segmentKey(id, first), writeSegment(segment))
    for (const key of this.runKeys) journal.deleteRecordLazily(runKind, key)
    this.runKeys = new Set()
    this.runFrom = end
    this.addSegment(segment)
    this.head = new Head(end, this.formerHead)
    this.formerHead = head
    this.recorded()
  }

  private recorded(): void {
    this.runDueAt = Infinity
    if (this.readableEnd < this.head.end) this.pending.push({ batch: this.journal.batch, end: this.head.end })
  }

  // --- the end -----------------------------------------------------------------------------------------------------

  /** Deletes the oldest segment. Returns the number of its messages. */
  deleteOldest(): number {
    const segment = this.segments.shift()
    if (segment === undefined) return 0
    const { blocks, bytes, end, first } = segment
    for (let block = 0; block <= blocks; block++) this.blocks.delete(this.id, first, block)
    this.journal.deleteRecordLazily(segmentKind, segmentKey(this.id, first))
    this.change({ expiredBefore: end })
    if (this.formerHead?.first === first) this.formerHead = undefined
    this.segmentBytes -= bytes
    this.segmentMessages -= end - first
    return end - first
  }

  /** Deletes the log with its segments. Its head is empty. */
  delete(): void {
    while (this.segments.length > 0) this.deleteOldest()
    this.journal.deleteRecord(logKind, this.id)
  }
}
