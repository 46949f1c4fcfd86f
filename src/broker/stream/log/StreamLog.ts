// A segmented append-only log with the messages of one stream that one node has received: segments in the store, and
// the head. New messages join the journal's batch as a run. When the head becomes a segment, the same batch deletes its
// runs. Plain code on the packet path, owned by a Stream.
// Invariants: readers see only committed messages. An offset is never used twice, not even after a backup was restored,
// because each start continues at the present time in microseconds.
// Timestamps ascend within a segment, and a step of the system clock begins a new one.
import { isCalendarSet } from "../../../base/otp/SteadyClock.ts"
import type { Message } from "../../../mqtt/Message.ts"
import type { Journal } from "../../../store/Journal.ts"
import type { BlockStore } from "./BlockStore.ts"
import { Head } from "./Head.ts"
import {
  indexKind,
  logKind,
  type LogRow,
  nameKind,
  partKey,
  runKind,
  type Segment,
  segmentKey,
  segmentKind,
  type Timing,
  type TopicIndex,
  writeIndex,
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
/** A smaller change of the system clock against the broker's is no step. */
export const clockStepMillis = 250
/** Offsets stay exact numbers, even after a start with a clock that is centuries ahead. */
const highestStart = 8e15
/** Readers may have got messages that the store has lost since. Later offsets lie at least this far behind the rest. */
const lostOffsets = 2 ** 24

export interface LogParts {
  readonly journal: Journal
  readonly blocks: BlockStore
  /** The time for timestamps, in ms since 1970: the system's, or that of the cluster. */
  readonly now: () => number
  /** The broker's clock, for retention and expiry. */
  readonly steadyNow: () => number
  /** The next batch has to record the log's run. */
  readonly onHurry?: (log: StreamLog) => void
}

/** A segment or the head. */
export type Span = Pick<Segment, "first" | "end" | "bytes" | "firstTime" | "lastTime"> & Timing

/** The time of the last message on the broker's clock. */
export const keptAt = ({ behind, lastTime }: Span): number => lastTime - behind

const isSameTiming = (one: Timing, other: Timing): boolean =>
  Math.abs(one.behind - other.behind) < clockStepMillis && one.isDated === other.isDated

export const messagesIn = ({ blocks, end, first }: Segment): number => blocks === 0 ? 0 : end - first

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
  /** An operator has deleted the messages below this offset. It is not stored. */
  clearedBefore = 0
  index: TopicIndex | undefined = undefined
  /** Called with the last offset of a new gap, and when the log is closed. */
  readonly gapWatchers = new Set<(offset: number) => void>()
  private readonly parts: LogParts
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
  /** The offsets that this start has skipped. */
  private jump = { from: 0, to: 0 }
  /** The time of the last message that was not kept, until the gap covers it. */
  private notKeptAt: number | undefined = undefined

  constructor(id: string, row: LogRow, parts: LogParts) {
    this.id = id
    this.row = row
    this.parts = parts
    this.journal = parts.journal
    this.blocks = parts.blocks
    this.runFrom = this.committedEnd = row.expiredBefore
    this.head = new Head(row.expiredBefore)
  }

  get messages(): number {
    return this.segmentMessages + this.head.count
  }

  get bytes(): number {
    return this.segmentBytes + this.head.bytes
  }

  get headSpan(): Span {
    const { head: { bytes, end, first, firstTime, lastTime }, row: { behind, isDated } } = this
    return { first, end, bytes, firstTime, lastTime, behind, isDated }
  }

  get oldest(): Span {
    return this.segments[0] ?? this.headSpan
  }

  get segmentsEnd(): number {
    return this.segments.at(-1)?.end ?? this.row.expiredBefore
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

  /**
   * The offset that a reader may keep instead of this one. Until a message follows the jump, the store does not know it.
   * A start with an earlier clock, as after a recovery broker, then continues below it.
   */
  positionOf(offset: number): number {
    const { from, to } = this.jump
    return offset === to && this.readableEnd === to ? from : offset
  }

  /** The time of the oldest message that readers do not get yet. Infinity if there is none. */
  get uncommittedSince(): number {
    const { head, readableEnd } = this
    return readableEnd < head.first ? 0 : head.timeAt(readableEnd)
  }

  /** True if the log has no messages or gaps, and gets none any more. */
  get isSpent(): boolean {
    return this.row.state !== "open" && this.bytes === 0
  }

  change(changed: Partial<LogRow>): void {
    this.row = { ...this.row, ...changed }
    this.journal.putRecord(logKind, this.id, writeLog(this.row))
  }

  recordName(): void {
    this.journal.putRecordLazily(nameKind, this.id, Buffer.from(this.row.stream))
  }

  recordIndex(index: TopicIndex): void {
    this.index = index
    this.journal.putRecordLazily(indexKind, this.id, writeIndex(index))
  }

  // --- the start ---------------------------------------------------------------------------------------------------

  /** Takes a segment that the store has, or that another store gives away. They come in their order. */
  addSegment(segment: Segment): void {
    this.segments.push(segment)
    this.segmentBytes += segment.bytes
    this.segmentMessages += messagesIn(segment)
    this.head = new Head(segment.end)
  }

  /** Like `addSegment`, for one that the store does not have in this form. */
  putSegment(segment: Segment): void {
    this.sealedIn = this.journal.putRecord(segmentKind, segmentKey(this.id, segment.first), writeSegment(segment))
    this.addSegment(segment)
  }

  /** Adds a gap that ends at this offset. Its messages came after those of the last segment, and before `next`. */
  putDamage(
    end: number,
    next: Timing & { readonly firstTime: number },
    since = this.segments.at(-1)?.lastTime ?? 0
  ): void {
    const lastTime = Math.max(since, next.firstTime)
    const times = { firstTime: since > next.firstTime ? 0 : since, lastTime }
    this.putGap(end, {
      ...times,
      behind: next.behind + lastTime - next.firstTime,
      isDated: next.isDated,
      gap: "damaged"
    })
  }

  /** Adds a gap that lasts until now. */
  appendDamage(since?: number): void {
    this.seal()
    const now = this.parts.now()
    this.putDamage(this.head.end + lostOffsets, { ...this.timingAt(now), firstTime: now }, since)
    this.appended()
  }

  private putGap(end: number, fields: Pick<Segment, "firstTime" | "lastTime" | "gap"> & Timing): void {
    this.putSegment({ ...fields, first: end - 1, end, blocks: 0, bytes: blockOverhead, previousEnd: this.segmentsEnd })
  }

  /** Turns the runs of an earlier head into a segment. */
  restoreHead(head: Head, runKeys: Iterable<string>, timing: Timing): void {
    this.head = head
    this.runKeys = new Set(runKeys)
    this.row = { ...this.row, ...timing }
    this.seal()
  }

  /** Called when the log is complete. */
  begin(): void {
    const { now, steadyNow } = this.parts
    const { row, segmentsEnd } = this
    if (Number.isNaN(row.behind) || row.segmentsEnd !== segmentsEnd) {
      this.change({ ...this.timingAt(now()), segmentsEnd })
    }
    this.formerHead = undefined
    this.pending.length = 0
    const start = row.state === "open" ? Math.min(highestStart, Math.max(now(), steadyNow()) * 1000) : 0
    this.jump = { from: this.head.end, to: Math.max(this.head.end, start) }
    this.head = new Head(this.jump.to)
    this.runFrom = this.committedEnd = this.head.first
  }

  // --- new messages ------------------------------------------------------------------------------------------------

  /** Returns the offset of the message. `now` is in ms since 1970. */
  append(message: Message, now: number): number {
    if (now !== this.head.lastTime) this.followClock(now)
    const { head } = this
    head.append(message, Math.max(now, head.lastTime))
    if (this.runDueAt === Infinity) {
      this.runDueAt = performance.now() + gatherMillis
      this.journal.announce(false)
    }
    if (message.qos > 0) this.hurry()
    return head.end - 1
  }

  private timingAt(now: number): Timing {
    return { behind: now - this.parts.steadyNow(), isDated: isCalendarSet(now) }
  }

  /** Runs for the first message of each head and of each millisecond. */
  private followClock(now: number): void {
    this.extendGap()
    const timing = this.timingAt(now)
    if (isSameTiming(timing, this.row)) return
    this.seal()
    this.change(timing)
  }

  /** Notes a message that is not kept. A series of them makes one gap. */
  skip(now: number): void {
    this.seal()
    const [last, timing] = [this.segments.at(-1), this.timingAt(now)]
    if (last?.gap === "not_kept" && last.end === this.head.end && isSameTiming(timing, last)) {
      if (this.notKeptAt === undefined) this.journal.announce(false)
      this.notKeptAt = now
      return
    }
    this.extendGap()
    this.putGap(this.head.end + 1, { ...timing, firstTime: now, lastTime: now, gap: "not_kept" })
    this.appended()
  }

  /** Records what `skip` has noted. The gap gets a further offset, so readers that have passed it are told again. */
  extendGap(): void {
    const { notKeptAt } = this
    if (notKeptAt === undefined) return
    this.notKeptAt = undefined
    const gap = this.segments.pop()
    if (gap === undefined) return this.skip(notKeptAt)
    this.segmentBytes -= gap.bytes
    this.putSegment({ ...gap, end: gap.end + 1, lastTime: Math.max(gap.lastTime, notKeptAt) })
    this.appended()
  }

  /** Returns a batch that has all messages so far, and that is committed soon. */
  hurry(): number {
    if (this.runDueAt !== Infinity && this.runDueAt !== 0) {
      this.runDueAt = 0
      this.parts.onHurry?.(this)
    }
    return this.journal.announce(true)
  }

  /** See `Journal.beforeBatch`. */
  recordRun(needsAll: boolean): boolean {
    if (needsAll) this.extendGap()
    if (this.runDueAt === Infinity) return this.notKeptAt !== undefined
    if (!needsAll && performance.now() < this.runDueAt) return true
    const { head, runFrom } = this
    const key = partKey(this.id, head.first, runFrom - head.first)
    const items = head.bytesFrom(runFrom)
    this.journal.putRecordLazily(runKind, key, items)
    if (!this.runKeys.has(key)) {
      this.row = { ...this.row, runsEnd: head.end }
      this.journal.putRecordLazily(logKind, this.id, writeLog(this.row))
    }
    this.runKeys.add(key)
    if (items.length >= shortRunBytes) this.runFrom = head.end
    this.recorded()
    return false
  }

  /** Frees the former head if no segment has been made for a while. Called every second. */
  rest(now: number): void {
    if (Math.abs(now - (this.formerHead?.lastTime ?? 0)) > formerHeadMillis) this.formerHead = undefined
  }

  /** Turns the head into a segment, and frees its buffers. */
  freeHead(): void {
    this.seal()
    this.head = new Head(this.head.end)
    this.formerHead = undefined
  }

  /** Turns the head into a segment. */
  seal(): void {
    const { head, id, journal } = this
    if (head.count === 0) return
    const { end, first } = head
    const blocks = head.toBlocks()
    const topics = writeTopics(blocks.map(({ lastTopic }) => lastTopic))
    this.blocks.put(id, first, 0, topics)
    for (const [index, { bytes }] of blocks.entries()) this.blocks.put(id, first, index + 1, bytes)
    const bytes = head.bytes + topics.length + blocks.length * blockOverhead
    const gap = head.count < end - first ? "damaged" : undefined
    this.putSegment({ ...this.headSpan, blocks: blocks.length, bytes, previousEnd: this.segmentsEnd, gap })
    for (const key of this.runKeys) journal.deleteRecordLazily(runKind, key)
    this.runKeys = new Set()
    this.head = new Head(end, this.formerHead)
    this.formerHead = head
    this.appended()
  }

  /** The log ends with a new segment. */
  private appended(): void {
    this.runFrom = this.head.end
    this.change({ segmentsEnd: this.head.end })
    this.recorded()
    if (this.segments.at(-1)?.gap !== undefined) { for (const watcher of this.gapWatchers) watcher(this.head.end - 1) }
  }

  private recorded(): void {
    this.runDueAt = Infinity
    if (this.pending.at(-1)?.batch === this.journal.batch) this.pending.pop()
    if (this.readableEnd < this.head.end) this.pending.push({ batch: this.journal.batch, end: this.head.end })
  }

  // --- the end -----------------------------------------------------------------------------------------------------

  close(): void {
    this.extendGap()
    this.seal()
    this.change({ state: "closed" })
    for (const watcher of this.gapWatchers) watcher(this.head.end)
  }

  /** Deletes the oldest segment. Returns the number of its messages. */
  deleteOldest(): number {
    const segment = this.segments.shift()
    if (segment === undefined) return 0
    const { blocks, bytes, end, first, lastTime } = segment
    for (let block = 0; block <= blocks; block++) this.blocks.delete(this.id, first, block)
    this.journal.deleteRecordLazily(segmentKind, segmentKey(this.id, first))
    const deletedUntil = Math.min(this.parts.now(), lastTime)
    this.change({ expiredBefore: end, deletedUntil, deletedBehind: deletedUntil - keptAt(segment) })
    if (this.formerHead?.first === first) this.formerHead = undefined
    this.segmentBytes -= bytes
    this.segmentMessages -= messagesIn(segment)
    return messagesIn(segment)
  }

  /** Deletes the log with its segments. Its head is empty. */
  delete(): void {
    while (this.segments.length > 0) this.deleteOldest()
    for (const kind of [nameKind, indexKind]) this.journal.deleteRecordLazily(kind, this.id)
    this.journal.deleteRecord(logKind, this.id)
  }
}
