// Decides when the Journal commits its batch. Plain numbers without a timer; all times are in ms.
// - An awaited change is committed at once.
// - A paced change waits until `store.commit_delay` has passed since the last commit, so that many share one sync.
// - A lazy change may wait for seconds, because each commit costs a memory card at least two blocks.
// Invariant: while a change is not in a commit, the batch is awaited, or `pacedUntil` or `dueAt` is finite.
import { TokenBucket } from "../base/std/TokenBucket.ts"

/** `store.gather`. */
export type Gather = number | "auto"

/** The changes that nobody awaits. */
export type LazyChange =
  /** A will, or another record. */
  | "record"
  /** The state or the end of a stored QoS 1 delivery. A crash before its commit only repeats the message. */
  | "progress"
  /** A retained message with QoS 0 that adds or deletes a topic, or changes one that rarely changes. */
  | "topic"
  /** A part of a deferred write (Deferrals.ts). A commit also writes those in flight, so it should be rare. */
  | "deferred"

/** For each kind, the least time between the last commit and one that is made for it. */
type Intervals = Readonly<Record<LazyChange, number>>

const longestInterval = 10_000
const autoIntervals: Intervals = { record: 0, progress: longestInterval, topic: 2_000, deferred: 1_000 }
const autoGatherMillis = 5 * 60_000
/** With "auto", this many commits need not wait. So a quiet broker writes each change at once. */
const spareCommits = 10

const intervalsOf = (gather: Gather): Intervals => {
  if (gather === "auto") return autoIntervals
  const millis = Math.min(gather, longestInterval)
  return { record: millis, progress: millis, topic: millis, deferred: Math.max(millis, autoIntervals.deferred) }
}

/** Far above the window of a bridge, because each commit has to note the state of all messages in flight. */
const lazyAtMost = 16_384

/**
 * Publishers that get their acknowledgements send their next messages at once. If a commit began without them, they
 * would split into groups, each of which waits for the commit of the other. So after a commit the next batch lingers
 * until it has as many changes as were under way, for this long at most. It does not linger for a few changes.
 */
export const lingerMillis = 1
const lingerFrom = 32

/** With this many changes, the commit adds little to the cost of each. So they do not wait for more. */
const pacedAtMost = 512

export class CommitPolicy {
  /** How long retained messages with QoS 0 stay outside the batches. */
  readonly gatherMillis: number
  /** If false, only the values of topics that change often gather (ChangeRates.ts). */
  readonly gathersTopics: boolean
  /** When the last commit began. */
  beganAt = -Infinity
  /** `store.commit_delay`. */
  readonly delayMillis: number
  /** When the paced changes become awaited. Infinity: none waits. */
  pacedUntil = Infinity
  private paced = 0
  private readonly intervals: Intervals
  private readonly spare: TokenBucket | undefined
  /** The awaited changes of this batch and of the one before. This one lingers until it has `quorum` of them. */
  private awaited = 0
  private awaitedBefore = 0
  private quorum = 0
  private lazy = 0
  /** The shortest interval of the lazy changes. */
  private interval = Infinity
  /** True if a lazy change may use a spare commit. */
  private wantsSpare = false
  private gatheredAt = Infinity

  constructor(gather: Gather, now: number, delayMillis = 0) {
    this.delayMillis = delayMillis
    this.gatherMillis = gather === "auto" ? autoGatherMillis : gather
    this.gathersTopics = gather !== "auto"
    this.intervals = intervalsOf(gather)
    this.spare = gather === "auto" ? new TokenBucket(1000 / autoGatherMillis, spareCommits, now) : undefined
  }

  get isAwaited(): boolean {
    return this.awaited > 0
  }

  /** True if the batch should go as soon as the writer is idle. */
  get isReady(): boolean {
    return this.awaited > 0 && this.awaited >= this.quorum
  }

  get isEmpty(): boolean {
    return this.awaited === 0 && this.paced === 0 && this.interval === Infinity && this.gatheredAt === Infinity
  }

  get hasManyLazy(): boolean {
    return this.lazy >= lazyAtMost
  }

  /** When the batch should go although nobody awaits it. Infinity: it has no such change. */
  dueAt(now: number): number {
    const lazyAt = this.interval === Infinity ? Infinity : this.beganAt + this.interval
    const wantsSpare = this.wantsSpare || this.gatheredAt !== Infinity
    const spareAt = wantsSpare ? now + (this.spare?.waitMillis(now) ?? Infinity) : Infinity
    return Math.min(lazyAt, spareAt, this.gatheredAt + this.gatherMillis)
  }

  addAwaited(): void {
    this.awaited++
  }

  /** These awaited changes may wait for the pace, but for `millis` at most. */
  pace(changes: number, millis: number, now: number): void {
    const until = Math.min(this.beganAt + this.delayMillis, now + millis)
    if (until <= now || this.paced + changes > pacedAtMost) return
    this.awaited -= changes
    this.paced += changes
    this.pacedUntil = Math.min(this.pacedUntil, until)
  }

  /** The paced changes wait until this time at most. */
  hurry(until: number, now: number): void {
    if (this.pacedUntil === Infinity) return
    this.pacedUntil = until > now ? Math.min(this.pacedUntil, until) : Infinity
    if (until <= now) this.awaited++
  }

  /** Returns true if `dueAt` may be earlier now. */
  addLazy(change: LazyChange): boolean {
    const { interval, wantsSpare } = this
    this.lazy++
    this.interval = Math.min(interval, this.intervals[change])
    this.wantsSpare ||= change === "progress" || change === "topic"
    return this.interval < interval || this.wantsSpare !== wantsSpare
  }

  /** These awaited changes may wait after all. They do not count as many, because most are never written. */
  defer(changes: number): void {
    this.awaited -= changes
    this.interval = Math.min(this.interval, this.intervals.deferred)
  }

  /** The first retained message has begun to gather. */
  beginGathering(now: number): void {
    this.gatheredAt = now
  }

  /** No retained message gathers any more. */
  endGathering(): void {
    this.gatheredAt = Infinity
  }

  /** The batch is taken, and the next one begins. Returns true if the gathered messages go with it. */
  take(now: number): boolean {
    const isGathering = this.gatheredAt !== Infinity
    const isSpare = (isGathering || (this.wantsSpare && this.awaited + this.paced === 0)) &&
      this.spare?.take(1, now) === true
    this.awaitedBefore = this.awaited
    this.awaited =
      this.paced =
      this.quorum =
      this.lazy =
        0
    this.interval = this.pacedUntil = Infinity
    this.wantsSpare = false
    return isGathering && (isSpare || now >= this.gatheredAt + this.gatherMillis)
  }

  /** Call it after a commit. If it returns true, call `endLingering` after `lingerMillis`. */
  linger(): boolean {
    const changes = this.awaitedBefore + this.awaited
    if (changes >= lingerFrom) this.quorum = changes
    return changes >= lingerFrom
  }

  endLingering(): void {
    this.quorum = 0
  }
}
