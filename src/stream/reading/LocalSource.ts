// Answers the questions of readers about the logs of this node. The readers may be on any node.
// Invariant: one answer reads about one segment's worth of blocks, and lets other work run between its steps.
import { Effect } from "effect"
import type { EventLog } from "../../metrics/EventLog.ts"
import { type StoreFailure, storeFailure } from "../../store/Engine.ts"
import type { Journal } from "../../store/Journal.ts"
import { firstIndex, firstWhere } from "../../store/log/SortedMap.ts"
import { RecordWriter } from "../../store/records/RecordWriter.ts"
import { whenCommitted, whenCommittedOrStalled } from "../../store/whenCommitted.ts"
import type { Head } from "../log/Head.ts"
import type { Selection } from "../log/items.ts"
import type { Segment } from "../log/records.ts"
import type { BlockRange, SegmentReader } from "../log/SegmentReader.ts"
import type { StreamLog } from "../log/StreamLog.ts"
import { TopicChoice } from "../log/TopicChoice.ts"
import type { Stream } from "../Stream.ts"
import type { Absence, Answers, LogSource, LossReason, Question, Questions, Subject } from "./LogSource.ts"
import { Pacer } from "./Pacer.ts"

export interface LocalSourceParts {
  readonly streamOf: (name: string) => Stream | undefined
  readonly segments: SegmentReader
  readonly journal: Journal
  readonly log: EventLog
  readonly now: () => number
}

/** The blocks that one answer reads, unless its first segment needs more. */
const blocksPerAnswer = 256
/** A filter for a few topics needs one block of each segment. So several segments are read at the same time. */
const segmentsPerAnswer = 64
/** The smallest item has about this size. */
const leastItemBytes = 20
const usualItemBytes = 256

/** The matching messages of a segment or the head, whose offsets are from `first` to below `end`. */
interface Part {
  readonly first: number
  readonly end: number
  readonly selection: Selection
  readonly isComplete: boolean
}

type Answering = { readonly [Kind in Question]: (asked: Questions[Kind]) => Effect.Effect<Answers[Kind], Failure> }
type Failure = Absence | StoreFailure

export class LocalSource implements LogSource {
  private readonly parts: LocalSourceParts
  private readonly pacer = new Pacer()
  private readonly answering: Answering = {
    seek: (asked) => Effect.gen(() => this.seek(asked)),
    read: (asked) => Effect.gen(() => this.read(asked)),
    last: (asked) => Effect.gen(() => this.last(asked)),
    watch: (asked) => Effect.gen(() => this.watch(asked))
  }

  constructor(parts: LocalSourceParts) {
    this.parts = parts
  }

  ask<Kind extends Question>(kind: Kind, question: Questions[Kind]): Effect.Effect<Answers[Kind], Absence> {
    return Effect.andThen(this.pacer.turn, this.answering[kind](question)).pipe(
      Effect.catchDefect((defect) => Effect.fail(storeFailure("other", String(defect)))),
      Effect.mapError((failure) => {
        if ("reason" in failure) return failure
        this.parts.log.warning("stream: cannot be read", { stream: question.stream, reason: failure.message })
        return { reason: `its store cannot be read: ${failure.message}` }
      })
    )
  }

  private *seek({ filter, known, since, stream: name }: Questions["seek"]) {
    const stream = this.parts.streamOf(name)
    // An empty closed log concerns only its former readers. They learn from it whether they have missed messages.
    const all = [...stream?.logs.values() ?? []].filter((log) => !log.isSpent || known.includes(log.id))
    // A new reader gets everything that was published before it, also with QoS 0.
    for (const log of all) if (log.readableEnd < log.head.end) yield* this.committed(log)
    const from = Math.max(since, stream?.oldestAllowed ?? 0)
    const logs: Array<Answers["seek"]["logs"][number]> = []
    for (const log of all) {
      logs.push({ log: log.id, start: known.includes(log.id) ? 0 : yield* this.offsetAt(log, filter, from) })
    }
    return { logs }
  }

  /** Each matching message below the result is older than `time`. */
  private *offsetAt(log: StreamLog, filter: string, time: number) {
    const choice = new TopicChoice(filter)
    const segment = log.segments.find(({ lastTime }) => lastTime >= time)
    if (segment !== undefined && segment.firstTime >= time) return segment.first
    if (segment === undefined && log.head.lastTime < time) return log.readableEnd
    const [part] = segment === undefined
      ? [headPart(log.head, choice, 0, log.readableEnd)]
      : yield* this.readSegments(log, [segment], choice)
    if (part === undefined) return log.readableEnd
    const nth = firstIndex(part.selection.count, (one) => part.selection.time(one) >= time)
    return nth < part.selection.count ? part.selection.offset(nth) : part.end
  }

  private *read(asked: Questions["read"]) {
    const { log } = yield* this.find(asked)
    const { bytes, until } = asked
    const { head, readableEnd } = log
    const isOver = (log.row.state !== "open" || this.parts.now() > until) && log.uncommittedSince > until
    const choice = new TopicChoice(asked.filter)
    let loss: LossReason | undefined = asked.from < log.row.expiredBefore ? "expired" : undefined
    let next = Math.max(asked.from, log.row.expiredBefore)
    const start = firstWhere(log.segments, ({ end }) => end > next)
    const segments = log.segments.slice(start, start + segmentsPerAnswer)
    const beyond = segments.findIndex(({ firstTime }) => firstTime > until)
    const most = Math.ceil(bytes / leastItemBytes)
    const inMemory = segments.length === 0 ? head : segments[0]?.first === log.formerHead?.first && log.formerHead
    const parts = inMemory
      ? [headPart(inMemory, choice, next, readableEnd, most)]
      : yield* this.readSegments(log, beyond < 0 ? segments : segments.slice(0, beyond), choice)

    const count = parts.reduce((sum, { selection }) => sum + selection.count, 0)
    const to = new RecordWriter(Math.min(bytes + usualItemBytes, count * usualItemBytes))
    const page = (isAtEnd: boolean, isFinal: boolean) => ({ items: to.written(), next, isAtEnd, isFinal, loss })
    for (const { end, first, isComplete, selection } of parts) {
      if (!isComplete) loss = this.lossOf(log, first)
      for (
        let nth = firstIndex(selection.count, (one) => selection.offset(one) >= next);
        nth < selection.count;
        nth++
      ) {
        next = selection.offset(nth)
        if (next >= readableEnd) return { ...page(true, false), next: Math.max(asked.from, readableEnd) }
        if (selection.time(nth) > until) return page(true, true)
        if (to.length >= bytes) return page(false, false)
        to.float64(next++)
        selection.copy(nth, to)
      }
      next = Math.max(next, Math.min(end, readableEnd))
    }
    if (!inMemory && parts.length === beyond) return page(true, true)
    return page(next >= readableEnd, next >= readableEnd && isOver)
  }

  private *last(asked: Questions["last"]) {
    const { log, stream } = yield* this.find(asked)
    const { count, until } = asked
    const choice = new TopicChoice(asked.filter)
    const before = Math.min(asked.before, log.readableEnd)
    const earlier = log.segments.filter(({ first, firstTime }) => first < before && firstTime <= until)
    const parts = before > log.head.first
      ? [headPart(log.head, choice, 0, before)]
      : yield* this.readSegments(log, earlier.slice(-segmentsPerAnswer).reverse(), choice)
    const found: Array<readonly [offset: number, time: number]> = []
    const { oldestAllowed } = stream
    for (const { selection } of parts) {
      for (let nth = selection.count - 1; nth >= 0; nth--) {
        const [offset, time] = [selection.offset(nth), selection.time(nth)]
        if (time < oldestAllowed) return { found, before: 0 }
        if (offset < before && time <= until && found.push([offset, time]) === count) return { found, before: offset }
      }
    }
    return { found, before: parts.at(-1)?.first ?? 0 }
  }

  private *watch(asked: Questions["watch"]) {
    const { log, stream } = yield* this.find(asked)
    const { filter, from, millis } = asked
    const there = log.head.select(new TopicChoice(filter), from, Infinity, 1)
    const offset = yield* Effect.callback<number>((resume) => {
      /** Runs in the turn of a publisher, so the rest has to wait. */
      const end = (found = Infinity) => {
        stop()
        const batch = found === Infinity || found < log.readableEnd ? 0 : log.hurry()
        whenCommitted(this.parts.journal, batch, () => this.pacer.soon(() => resume(Effect.succeed(found))))
      }
      const timer = setTimeout(end, millis)
      const unwatch = stream.watch(filter, (found, ofLog) => ofLog === log && end(found))
      const stop = () => {
        clearTimeout(timer)
        unwatch()
      }
      // The reader has to search a segment itself.
      if (from < log.head.first) end(from)
      else if (there.count > 0) end(there.offset(0))
      return Effect.sync(stop)
    })
    return { next: Math.min(offset, log.readableEnd) }
  }

  /** Reads the first of these segments, as many as the bound of one answer allows. */
  private *readSegments(log: StreamLog, segments: ReadonlyArray<Segment>, choice: TopicChoice) {
    const reader = this.parts.segments
    const rangesOf = (some: ReadonlyArray<Segment>) =>
      Effect.forEach(some, (segment) => reader.range(log, segment, choice), { concurrency: "unbounded" })
    const first = yield* rangesOf(segments.slice(0, 1))
    const fitting = Math.floor(blocksPerAnswer / Math.max(1, first[0]?.count ?? 1))
    const ranges = [...first, ...yield* rangesOf(segments.slice(1, Math.max(1, fitting)))]
    const chosen: Array<readonly [Segment, BlockRange]> = []
    let blocks = 0
    for (const [index, segment] of segments.entries()) {
      const range = ranges[index]
      if (range === undefined || ((blocks += range.count) > blocksPerAnswer && index > 0)) break
      chosen.push([segment, range])
    }
    return yield* Effect.forEach(chosen, ([segment, range]) =>
      Effect.map(
        reader.select(log, segment, choice, range),
        (selection): Part => ({ first: segment.first, end: segment.end, selection, isComplete: selection.isComplete })
      ), { concurrency: "unbounded" })
  }

  private lossOf(log: StreamLog, first: number): LossReason {
    if (first < log.row.expiredBefore) return "expired"
    this.parts.log.warning("stream: a block is damaged, and readers go on without its messages", {
      stream: log.row.stream,
      segment: first
    })
    return "damaged"
  }

  private find(asked: Subject & { readonly log: string }) {
    const stream = this.parts.streamOf(asked.stream)
    const log = stream?.logs.get(asked.log)
    return stream === undefined || log === undefined
      ? Effect.fail<Absence>({ reason: "its messages have moved or are deleted" })
      : Effect.succeed({ stream, log })
  }

  /** Waits for the messages so far, but not for a store that stalls. */
  private committed(log: StreamLog): Effect.Effect<void> {
    return Effect.callback((resume) =>
      whenCommittedOrStalled(this.parts.journal, log.hurry(), () => resume(Effect.void))
    )
  }
}

/** If `most` messages match, the part ends behind them. */
const headPart = (head: Head, choice: TopicChoice, from: number, before: number, most = Infinity): Part => {
  const selection = head.select(choice, from, before, most)
  const end = selection.count === most ? selection.offset(most - 1) + 1 : Math.min(head.end, before)
  return { first: head.first, end, selection, isComplete: true }
}
