// Responds to the questions of readers about the logs of this node. The readers may be on any node. One response reads
// about one segment's worth of blocks, and lets other work run between its steps.
import { Effect, Schedule } from "effect"
import { setImmediate } from "node:timers"
import { isCalendarSet } from "../../../base/otp/SteadyClock.ts"
import { sumOf } from "../../../base/std/collections.ts"
import { firstIndex, firstWhere } from "../../../base/std/SortedMap.ts"
import { storeTrouble } from "../../../store/alerts.ts"
import { type StoreFailure, storeFailure } from "../../../store/Engine.ts"
import { RecordWriter } from "../../../store/records/RecordWriter.ts"
import { whenCommitted, whenCommittedOrStalled } from "../../../store/whenCommitted.ts"
import { historyDamaged } from "../alerts.ts"
import type { Head } from "../log/Head.ts"
import { type Selection, TopicChoice } from "../log/items.ts"
import { type Segment, tombstoneOf } from "../log/records.ts"
import type { BlockRange, SegmentReader } from "../log/SegmentReader.ts"
import { clockStepMillis, keptAt, type Span, type StreamLog } from "../log/StreamLog.ts"
import type { Stream, StreamParts } from "../Stream.ts"
import { forever } from "../streamFilter.ts"
import { shownStream } from "../tenantStreamNames.ts"
import type { Absence, ListedLog, LogRequestName, LogRequests, LogSource, Responses, Subject } from "./LogSource.ts"

export interface LocalSourceParts extends Omit<StreamParts, "blocks"> {
  readonly streamOf: (name: string) => Stream | undefined
  readonly segments: SegmentReader
}

/** The blocks that one response reads, unless its first segment needs more. */
const blocksPerResponse = 256
/** A filter for a few topics needs one block of each segment. So several segments are read at the same time. */
const segmentsPerResponse = 64
/** The smallest item has about this size. */
const minItemBytes = 20
const usualItemBytes = 256

/** The matching messages of a span, below the offset `end`. */
interface Part {
  readonly span: Span
  readonly end: number
  readonly selection: Selection
  readonly gap: Segment["gap"]
}

type PageLoss = Pick<Responses["read"], "loss" | "cause" | "isCleared" | "origin">

type Handlers = {
  readonly [Kind in LogRequestName]: (asked: LogRequests[Kind]) => Effect.Effect<Responses[Kind], Failure>
}
type Failure = Absence | StoreFailure

/**
 * Readers go on without a node whose store cannot be read, and a publisher's messages may then change their order. So a
 * read is repeated for a time below the limit of a request.
 */
const afterBrokenConnection = {
  while: (failure: Failure) => "kind" in failure && failure.kind === "unreachable",
  schedule: Schedule.spaced(100),
  times: 30
}

export class LocalSource implements LogSource {
  /** See `RangeOptions`. */
  hasClusterTime = false
  private readonly parts: LocalSourceParts
  private readonly pacer = new Pacer()
  private readonly handlers: Handlers = {
    seek: (asked) => Effect.gen(() => this.seek(asked)),
    read: (asked) => Effect.gen(() => this.read(asked)),
    last: (asked) => Effect.gen(() => this.last(asked)),
    watch: (asked) => Effect.gen(() => this.watch(asked))
  }

  constructor(parts: LocalSourceParts) {
    this.parts = parts
  }

  now(): number {
    return this.parts.now()
  }

  ask<Kind extends LogRequestName>(kind: Kind, question: LogRequests[Kind]): Effect.Effect<Responses[Kind], Absence> {
    const revision = () => this.parts.streamOf(question.stream)?.revision
    // A log that is handed over during a read loses its blocks here, which would look like a gap.
    const consistent: Effect.Effect<Responses[Kind], Failure> = Effect.suspend(() => {
      const before = revision()
      return Effect.flatMap(
        this.handlers[kind](question),
        (response) => kind === "watch" || revision() === before ? Effect.succeed(response) : consistent
      )
    })
    return Effect.andThen(this.pacer.turn, consistent).pipe(
      Effect.retry(afterBrokenConnection),
      Effect.catchDefect((defect) => Effect.fail(storeFailure("other", String(defect)))),
      Effect.mapError((failure) => {
        if ("reason" in failure) return failure
        this.parts.log.warning(
          "stream: cannot be read",
          { stream: shownStream(question.stream), reason: failure.message },
          storeTrouble
        )
        return { reason: `its store cannot be read: ${failure.message}` }
      })
    )
  }

  private rangeOf(
    log: StreamLog,
    { since = 0, skew = 0, until = forever }: Subject & { since?: number; until?: number }
  ) {
    const { hasClusterTime, parts: { now, steadyNow } } = this
    return new TimeRange(log, { since, until, skew, hasClusterTime, now: now() + skew, steadyNow: steadyNow() })
  }

  private *seek(asked: LogRequests["seek"]) {
    const { filter, known } = asked
    const stream = this.parts.streamOf(asked.stream)
    if (stream === undefined) return { logs: [], isKept: false }
    const isKept = stream.keeps(filter)
    const isKnown = ({ id, row }: StreamLog) =>
      known.includes(id) || (row.isTombstone && known.includes(tombstoneOf(id)))
    // An empty closed log concerns only its former readers. They learn from it whether they have missed messages.
    const all = stream.readableLogs.filter((log) => !log.isSpent || isKnown(log) || this.isCutShort(log, asked))
    // A new reader gets everything that was published before it, also with QoS 0.
    for (const log of all) {
      if (!known.includes(log.id)) log.extendGap()
      if (log.readableEnd < log.head.end) yield* this.committed(log)
    }
    const logs: Array<ListedLog> = []
    const oldestAllowed = Math.min(stream.oldestAllowed, this.toSteady(asked.beganAt || Infinity, asked))
    for (const log of all) {
      logs.push({
        log: log.id,
        start: isKnown(log) ? 0 : log.positionOf(yield* this.startOf(log, asked, oldestAllowed)),
        origin: log.row.origin,
        isExpendable: log.row.isTombstone || stream.isSpare(log)
      })
    }
    return { logs, isKept, revision: stream.revision, bytes: stream.bytes }
  }

  /** Converts a time of the reader to the broker's clock. In doubt the result is early, so the reader misses nothing. */
  private toSteady(time: number, { skew = 0 }: Subject): number {
    return time - Math.max(0, skew) - this.parts.now() + this.parts.steadyNow()
  }

  /**
   * True if messages of the range were deleted for lack of space, or have come and gone since the reader began.
   * Otherwise "earliest" asks only for what is left.
   */
  private isCutShort(log: StreamLog, asked: LogRequests["seek"]): boolean {
    const { deletedBehind: behind, deletedUntil, droppedUntil } = log.row
    const owed = owedSince(asked)
    // A node that starts without its links may stamp messages far behind the cluster's time. So their age counts too.
    if (deletedUntil > owed || deletedUntil - behind > this.toSteady(owed, asked)) return true
    if (asked.since === 0 || droppedUntil === 0) return false
    const dropped = { ...log.oldest, first: 0, lastTime: droppedUntil, behind, isDated: isCalendarSet(droppedUntil) }
    return this.rangeOf(log, asked).of(dropped).has(-Infinity, droppedUntil)
  }

  /** No matching message below the result is in the range and within `max_age`. */
  private *startOf(log: StreamLog, asked: LogRequests["seek"], oldestAllowed: number) {
    if (asked.since === forever) return log.readableEnd
    if (this.isCutShort(log, asked)) return log.row.expiredBefore - 1
    const choice = new TopicChoice(asked.filter)
    const range = this.rangeOf(log, asked)
    const { end } = range
    const owed = this.toSteady(owedSince(asked), asked)
    // The reader of an empty range stands before the later messages.
    const isStart = (span: Span) =>
      keptAt(span) >= oldestAllowed && (span.first >= end || range.overlaps(span) || keptAt(span) > owed)
    const segment = log.segments.find(isStart)
    const span = segment ?? log.headSpan
    if (log.readableEnd <= span.first || !isStart(span)) return log.readableEnd
    const { has, latest } = range.of(span)
    const hasBegun = (time: number) =>
      time - span.behind >= oldestAllowed && (time > latest || has(span.firstTime, time) || time - span.behind > owed)
    if (hasBegun(span.firstTime)) return span.first
    const [part] = segment === undefined
      ? [headPart(log.head, span, choice, { before: log.readableEnd })]
      : yield* this.readSegments(log, [segment], choice)
    if (part === undefined) return log.readableEnd
    const nth = firstIndex(part.selection.count, (one) => hasBegun(part.selection.time(one)))
    // The reader stays within a segment that lacks messages, so that it is told.
    return nth < part.selection.count ? part.selection.offset(nth) : part.end - Number(part.gap !== undefined)
  }

  private *read(asked: LogRequests["read"]): Effect.fn.Return<Responses["read"], Failure> {
    const { log, stream: { revision } } = yield* this.find(asked)
    const { bytes, skew = 0, until } = asked
    const { headSpan, readableEnd } = log
    const range = this.rangeOf(log, asked)
    const rangeEnd = range.end
    const isOver = (log.row.state !== "open" || this.parts.now() + skew > until) &&
      log.uncommittedSince > range.of(headSpan).latest
    let lost: PageLoss = asked.from < log.row.expiredBefore ? expiryOf(log) : { loss: undefined }
    let next = Math.max(asked.from, log.row.expiredBefore)
    let start = firstWhere(log.segments, ({ end }) => end > next)
    // After a step of the clock, the range may go on behind segments that are outside it.
    for (let one = log.segments[start]; one !== undefined && !range.overlaps(one); one = log.segments[++start]) {
      if (one.end > Math.min(rangeEnd, readableEnd)) break
      next = one.end
    }
    const span = log.segments[start] ?? headSpan
    const isBeyond = span.end > span.first && span.first >= rangeEnd
    const hasLateGap = log.segments.slice(firstWhere(log.segments, ({ end }) => end > readableEnd))
      .some((one) => one.gap === "not_kept" && range.overlaps(one))
    const parts = isBeyond || next >= readableEnd
      ? []
      : yield* this.partsOfPage(log, start, range, { ...asked, from: next })

    const count = sumOf(parts, ({ selection }) => selection.count)
    const to = new RecordWriter(Math.min(bytes + usualItemBytes, count * usualItemBytes))
    const clock = { now: this.nowOf(span), correction: range.of(span).correction }
    const page = (isAtEnd: boolean, isFinal: boolean) => {
      // A store that fails cannot commit its gap, but the range must not look complete.
      if (isAtEnd && hasLateGap && until !== forever) lost = notKept
      return { items: to.written(), next: log.positionOf(next), isAtEnd, isFinal, revision, ...lost, ...clock }
    }
    for (const part of parts) {
      const { end, selection } = part
      const { has, latest } = range.of(part.span)
      if (part.gap !== undefined && part.span.first < readableEnd) {
        // The notice comes before the messages of its page.
        if (to.length > 0 || lost.loss !== undefined) return page(false, false)
        lost = this.lossOf(log, part)
      }
      for (
        let nth = firstIndex(selection.count, (one) => selection.offset(one) >= next);
        nth < selection.count;
        nth++
      ) {
        next = selection.offset(nth)
        const time = selection.time(nth)
        if (next >= readableEnd) {
          return { ...page(true, false), next: Math.max(asked.from, log.positionOf(readableEnd)) }
        }
        if (time > latest && part.span.end >= rangeEnd) return page(true, true)
        if (!has(time)) continue
        if (to.length >= bytes) return page(false, false)
        to.float64(next++)
        selection.copy(nth, to)
      }
      next = Math.max(next, Math.min(end, readableEnd))
    }
    return isBeyond ? page(true, true) : page(next >= readableEnd, next >= readableEnd && isOver)
  }

  /** Reads from the segment with the index `start` on. All parts of a page have the same timing. */
  private *partsOfPage(log: StreamLog, start: number, range: TimeRange, { bytes, filter, from }: LogRequests["read"]) {
    const choice = new TopicChoice(filter)
    const segments = log.segments.slice(start, start + segmentsPerResponse)
    const [first] = segments
    const bounds = { from, before: log.readableEnd, most: Math.ceil(bytes / minItemBytes) }
    if (first === undefined) return [headPart(log.head, log.headSpan, choice, bounds)]
    if (first.first === log.formerHead?.first) return [headPart(log.formerHead, first, choice, bounds)]
    const { correction } = range.of(first)
    const isAlike = (one: Segment) =>
      Math.abs(one.behind - first.behind) < clockStepMillis && range.overlaps(one) &&
      range.of(one).correction === correction
    const other = segments.findIndex((one) => one !== first && !isAlike(one))
    return yield* this.readSegments(log, other < 0 ? segments : segments.slice(0, other), choice)
  }

  /** The present time on the clock that has timestamped the span. */
  private nowOf({ behind }: Span): number {
    const [now, continued] = [this.parts.now(), this.parts.steadyNow() + behind]
    return Math.abs(now - continued) < clockStepMillis ? now : continued
  }

  private *last(asked: LogRequests["last"]) {
    const { log, stream: { oldestAllowed } } = yield* this.find(asked)
    const choice = new TopicChoice(asked.filter)
    const range = this.rangeOf(log, asked)
    const before = Math.min(asked.before, log.readableEnd)
    const earlier = () =>
      log.segments.filter((one) => one.first < before && keptAt(one) >= oldestAllowed && range.overlaps(one))
    const parts = before > log.head.first
      ? [headPart(log.head, log.headSpan, choice, { before })]
      : yield* this.readSegments(log, earlier().slice(-segmentsPerResponse).reverse(), choice)
    const found: Array<readonly [offset: number, time: number]> = []
    const gaps: typeof found = []
    for (const { end, gap, selection, span } of parts) {
      const { correction, has } = range.of(span)
      if (gap !== undefined) gaps.push([end - 1, span.lastTime + correction])
      for (let nth = selection.count - 1; nth >= 0; nth--) {
        const [offset, time] = [selection.offset(nth), selection.time(nth)]
        if (time - span.behind < oldestAllowed) return { found, gaps, before: 0 }
        if (offset >= before || !has(time)) continue
        if (found.push([offset, time + correction]) === asked.count) return { found, gaps, before: offset }
      }
    }
    return { found, gaps, before: parts.at(-1)?.span.first ?? 0 }
  }

  private *watch(asked: LogRequests["watch"]) {
    const { log, stream } = yield* this.find(asked)
    const { filter, from, millis } = asked
    const there = log.head.select(new TopicChoice(filter), from, Infinity, 1)
    const offset = yield* Effect.callback<number>((resume) => {
      /** Runs in the turn of a publisher, so the rest has to wait. */
      const end = (found = Infinity) => {
        stop()
        const batch = found === Infinity || found < log.positionOf(log.readableEnd) ? 0 : log.hurry()
        whenCommitted(this.parts.journal, batch, () => this.pacer.soon(() => resume(Effect.succeed(found))))
      }
      const timer = setTimeout(end, millis)
      const unwatch = stream.watch(filter, (found, ofLog) => ofLog === log && end(found))
      log.gapWatchers.add(end)
      const stop = () => {
        clearTimeout(timer)
        unwatch()
        log.gapWatchers.delete(end)
      }
      // The reader has to search a segment itself.
      if (from < log.segmentsEnd || log.row.state !== "open") end(from)
      else if (there.count > 0) end(there.offset(0))
      return Effect.sync(stop)
    })
    return { next: log.positionOf(Math.min(offset, log.readableEnd)) }
  }

  /** Reads the first of these segments, as many as the bound of one response allows. */
  private *readSegments(log: StreamLog, segments: ReadonlyArray<Segment>, choice: TopicChoice) {
    const reader = this.parts.segments
    const rangesOf = (some: ReadonlyArray<Segment>) =>
      Effect.forEach(some, (segment) => reader.range(log, segment, choice), { concurrency: "unbounded" })
    const first = yield* rangesOf(segments.slice(0, 1))
    const fitting = Math.floor(blocksPerResponse / Math.max(1, first[0]?.count ?? 1))
    const ranges = [...first, ...yield* rangesOf(segments.slice(1, Math.max(1, fitting)))]
    const chosen: Array<readonly [Segment, BlockRange]> = []
    let blocks = 0
    for (const [index, segment] of segments.entries()) {
      const range = ranges[index]
      if (range === undefined || ((blocks += range.count) > blocksPerResponse && index > 0)) break
      chosen.push([segment, range])
    }
    return yield* Effect.forEach(chosen, ([segment, range]) =>
      Effect.map(
        reader.select(log, segment, choice, range),
        (selection): Part => ({
          span: segment,
          end: segment.end,
          selection,
          gap: selection.isComplete ? segment.gap : "damaged"
        })
      ), { concurrency: "unbounded" })
  }

  private lossOf(log: StreamLog, { gap, span: { first } }: Part): PageLoss {
    if (first < log.row.expiredBefore) return expiryOf(log)
    if (log.row.isTombstone) return { loss: "damaged", cause: "gone", origin: log.row.origin }
    if (gap === "not_kept") return notKept
    this.parts.log.warning("stream: a block is damaged, and readers go on without its messages", {
      stream: shownStream(log.row.stream),
      segment: first
    }, historyDamaged)
    return { loss: "damaged" }
  }

  private find(asked: Subject & { readonly log: string }) {
    const stream = this.parts.streamOf(asked.stream)
    const log = stream?.logs.get(asked.log) ?? stream?.readableLogs.find(({ id }) => id === asked.log)
    return stream === undefined || log === undefined
      ? Effect.fail<Absence>({ reason: "its messages have moved or are deleted", lacksLog: true })
      : Effect.succeed({ stream, log })
  }

  /** Waits for the messages so far, but not for a store that stalls. */
  private committed(log: StreamLog): Effect.Effect<void> {
    return Effect.callback((resume) =>
      whenCommittedOrStalled(this.parts.journal, log.hurry(), () => resume(Effect.void))
    )
  }
}

const expiryOf = ({ clearedBefore, row }: StreamLog): PageLoss =>
  clearedBefore === row.expiredBefore ? { loss: "expired", isCleared: true } : { loss: "expired" }

const notKept: PageLoss = { loss: "damaged", cause: "not_kept" }

/** The reader is owed each message that came after this time, whatever its timestamp is. */
const owedSince = ({ beganAt = 0, since, until = forever }: LogRequests["seek"]): number =>
  beganAt > 0 && beganAt < until ? Math.max(beganAt, since) : Infinity

/** If `most` messages match, the part ends behind them. */
const headPart = (
  head: Head,
  span: Span,
  choice: TopicChoice,
  { before = Infinity, from = 0, most = Infinity }
): Part => {
  const selection = head.select(choice, from, before, most)
  const end = selection.count === most ? selection.offset(most - 1) + 1 : Math.min(head.end, before)
  return { span, end, selection, gap: undefined }
}

const stepsAtOnce = 64

/**
 * Lets many readers go on a few at a time, with a look at the sockets in between. One message may wake thousands of
 * them.
 */
class Pacer {
  private readonly waiting = new Set<() => void>()

  /** Never runs `step` within this call. */
  soon(step: () => void): void {
    if (this.waiting.size === 0) setImmediate(() => this.run())
    this.waiting.add(step)
  }

  readonly turn = Effect.callback<void>((resume) => this.soon(() => resume(Effect.void)))

  private run(): void {
    const steps: Array<() => void> = []
    for (const step of this.waiting) if (this.waiting.delete(step) && steps.push(step) === stepsAtOnce) break
    if (this.waiting.size > 0) setImmediate(() => this.run())
    for (const step of steps) step()
  }
}

/** A timestamp from the future stays in doubt this long after its time has come, so a long read sees one range. */
const doubtMillis = 3_600_000
/** Both clocks show whole ms, and tick at different moments. So a corrected time can be this much too late. */
const roundingMillis = 2

interface RangeOptions {
  readonly since: number
  readonly until: number
  /** The time of the reader's node, and how far that is ahead of this node's. */
  readonly now: number
  readonly skew: number
  readonly steadyNow: number
  /** The cluster's time jumps to its fastest clock. Recent messages from before a jump keep their age. */
  readonly hasClusterTime: boolean
}

/** The range in the timestamps of one span. */
interface SpanRange {
  /** True if the range has some time from `first` to `last`. */
  readonly has: (first: number, last?: number) => boolean
  /** No later timestamp is in the range. */
  readonly latest: number
  /** Corrects a timestamp that cannot be right. Otherwise 0. */
  readonly correction: number
}

/**
 * Decides which messages of one log are in a reader's range of time. A message is in the range if its timestamp is. If
 * the timestamp comes from a wrong clock, the message is also in the range that has its corrected time.
 */
class TimeRange {
  private readonly log: StreamLog
  private readonly options: RangeOptions

  constructor(log: StreamLog, options: RangeOptions) {
    this.log = log
    this.options = options
  }

  of(span: Span): SpanRange {
    const { now, skew, until } = this.options
    const since = this.options.since || -Infinity
    const shift = this.shiftOf(span)
    // Otherwise each reader without an end would begin at a timestamp from the future.
    const end = until === forever && shift < 0 ? now : until
    const shiftedEnd = shift === 0 ? until : until - shift + roundingMillis
    return {
      has: (first, last = first) => (last >= since && first <= end) || (last + shift >= since && first <= shiftedEnd),
      latest: Math.max(until, shiftedEnd),
      correction: !span.isDated || skew !== 0 || span.lastTime > now ? shift : 0
    }
  }

  overlaps(span: Span): boolean {
    return span.end > span.first && this.of(span).has(span.firstTime, span.lastTime)
  }

  /** The messages from this offset on are all too late. */
  get end(): number {
    const { headSpan, segments } = this.log
    const isInTime = (span: Span) => span.end > span.first && span.firstTime <= this.of(span).latest
    return isInTime(headSpan) ? headSpan.end : segments.findLast(isInTime)?.end ?? 0
  }

  private shiftOf({ behind, first, isDated, lastTime }: Span): number {
    const { hasClusterTime, now, skew, steadyNow } = this.options
    const shift = now - steadyNow - behind
    if (Math.abs(shift) < 2 * clockStepMillis) return 0
    if (isDated) return skew !== 0 || ((shift < 0 || hasClusterTime) && lastTime > now - doubtMillis) ? shift : 0
    // The broker's clock may have missed downtime since. So the next clock that was set is the better one.
    const next = this.log.segments.find((one) => one.isDated && one.first > first)
    return Math.min(shift, (next?.behind ?? Infinity) - behind)
  }
}
