// Brings the results of one rule to its sink, in batches. Results of one client stay in their order, because they go
// through the same partition. While the target does not answer, one batch is tried now and then, and the others wait.
// If the target refuses a batch because of its data, the batch is halved until the bad result stands alone. Invariant:
// each result is reported once, as written, refused or expired.
import type { SinkSettings } from "../config/Settings.ts"
import type { Effect, Fiber } from "effect"
import { fnv1a } from "../router/textHash.ts"
import type { Taken } from "./ResultReader.ts"
import { SinkFailed, type Writer } from "./Sink.ts"

export interface WriterOwner {
  written(taken: ReadonlyArray<Taken>): void
  refused(taken: Taken, reason: string): void
  /** These results are older than `max_age` of their rule. */
  expired(taken: ReadonlyArray<Taken>): void
  /** Reports that the target accepts no results at the moment. `undefined` means that it works again. */
  troubled(reason: string | undefined, retryMillis: number): void
}

export type RunWrite = (
  effect: Effect.Effect<void, SinkFailed>,
  done: (result: void | SinkFailed) => void
) => Fiber.Fiber<unknown, unknown>

type WriterSettings = Pick<
  SinkSettings,
  "batchBytes" | "batchMillis" | "batchSize" | "poolSize" | "retryMaxMillis" | "retryMinMillis"
>

/** One batch at a time, in order. */
class Partition {
  private readonly parent: ResultWriter
  /** The parts of split batches. They are written before all others. */
  private cut: Array<ReadonlyArray<Taken>> = []
  private waiting: Array<Taken> = []
  private timer: ReturnType<typeof setTimeout> | undefined
  private fiber: Fiber.Fiber<unknown, unknown> | undefined

  constructor(parent: ResultWriter) {
    this.parent = parent
  }

  get isIdle(): boolean {
    return this.fiber === undefined && this.cut.length === 0 && this.waiting.length === 0
  }

  push(taken: Taken): void {
    this.waiting.push(taken)
    const { batchMillis, batchSize } = this.parent.settings
    if (this.waiting.length >= batchSize || batchMillis === 0) this.go()
    else this.timer ??= setTimeout(() => this.go(), batchMillis)
  }

  /** Writes the next batch, unless one is under way or the writer pauses after a failure. */
  go(): void {
    clearTimeout(this.timer)
    this.timer = undefined
    if (this.fiber !== undefined || !this.parent.mayWrite(this)) return
    const next = this.cut.shift() ?? this.nextBatch()
    const now = performance.now()
    const batch = next.filter(({ expiresAt }) => expiresAt > now)
    if (batch.length < next.length) this.parent.owner.expired(next.filter(({ expiresAt }) => expiresAt <= now))
    if (batch.length === 0) return next.length === 0 ? this.parent.emptied(this) : this.go()
    const { run, writer } = this.parent
    let isDone = false
    const fiber = run(writer.write(batch.map(({ result }) => result)), (result) => {
      isDone = true
      this.fiber = undefined
      this.finished(batch, result)
    })
    if (!isDone) this.fiber = fiber
  }

  private nextBatch(): ReadonlyArray<Taken> {
    const { settings: { batchBytes, batchSize }, writer } = this.parent
    let count = 0
    let bytes = 0
    for (const taken of this.waiting) {
      bytes += taken.bytes
      if (count === batchSize || (count > 0 && bytes > batchBytes)) break
      count++
    }
    return count === 0 ? [] : this.waiting.splice(0, writer.fitting?.(count) ?? count)
  }

  private finished(batch: ReadonlyArray<Taken>, result: void | SinkFailed): void {
    if (!(result instanceof SinkFailed)) this.parent.succeeded(batch)
    else if (result.trouble !== "data") {
      const { done = 0, refused } = result
      this.cut.unshift(batch.slice(done))
      if (done > 0) this.parent.report(batch.slice(0, done), refused)
      return this.parent.failed(this, result, done > 0)
    } else if (result.refused === undefined && batch.length > 1) {
      const middle = Math.ceil(batch.length / 2)
      this.cut.unshift(batch.slice(0, middle), batch.slice(middle))
      this.parent.succeeded([])
    } else this.parent.succeeded(batch, result.refused ?? new Map([[0, result.message]]))
    this.go()
  }

  stop(): void {
    clearTimeout(this.timer)
    this.cut = []
    this.waiting = []
    this.fiber?.interruptUnsafe()
  }
}

export class ResultWriter {
  readonly settings: WriterSettings
  readonly writer: Writer
  readonly run: RunWrite
  readonly owner: WriterOwner
  private readonly partitions: ReadonlyArray<Partition>
  private pauseMillis = 0
  /** While the target fails, only this partition sends requests. */
  private probing: Partition | undefined
  private retry: ReturnType<typeof setTimeout> | undefined
  private isStopped = false

  constructor(settings: WriterSettings, writer: Writer, run: RunWrite, owner: WriterOwner) {
    this.settings = settings
    this.writer = writer
    this.run = run
    this.owner = owner
    this.partitions = Array.from({ length: settings.poolSize }, () => new Partition(this))
  }

  push(taken: ReadonlyArray<Taken>): void {
    if (this.isStopped) return
    for (const one of taken) this.partitions[(fnv1a(one.result.clientId) >>> 0) % this.partitions.length]?.push(one)
  }

  mayWrite(partition: Partition): boolean {
    if (this.probing === undefined) return true
    if (this.retry !== undefined) return false
    if (this.probing.isIdle) this.probing = partition
    return this.probing === partition
  }

  /** All results of the probing partition may have expired. Then another partition has to probe. */
  emptied(partition: Partition): void {
    if (this.probing === partition) this.partitions.find(({ isIdle }) => !isIdle)?.go()
  }

  /** Reports the outcome of these results. `refused` has the reasons by position. */
  report(batch: ReadonlyArray<Taken>, refused: ReadonlyMap<number, string> = new Map()): void {
    const written = batch.filter((_, index) => !refused.has(index))
    if (written.length > 0) this.owner.written(written)
    for (const [index, reason] of refused) {
      const taken = batch[index]
      if (taken !== undefined) this.owner.refused(taken, reason)
    }
  }

  /** The target has answered, so it works again, even if it has refused all results. */
  succeeded(batch: ReadonlyArray<Taken>, refused?: ReadonlyMap<number, string>): void {
    if (this.probing !== undefined) {
      clearTimeout(this.retry)
      this.retry = undefined
      this.probing = undefined
      this.pauseMillis = 0
      this.owner.troubled(undefined, 0)
      for (const partition of this.partitions) partition.go()
    }
    this.report(batch, refused)
  }

  /** `hasProgress` is true if the target took some results before it failed. */
  failed(partition: Partition, { message, retryAfterMillis, trouble }: SinkFailed, hasProgress: boolean): void {
    // Batches that were under way when the trouble began fail too. Their partitions wait.
    if (this.probing !== undefined && this.probing !== partition) return
    const { retryMaxMillis, retryMinMillis } = this.settings
    const next = this.pauseMillis === 0 || hasProgress ? retryMinMillis : this.pauseMillis * (2 + Math.random())
    this.pauseMillis = trouble === "setting" ? retryMaxMillis : Math.min(retryMaxMillis, next)
    const pause = Math.max(this.pauseMillis, Math.min(retryAfterMillis ?? 0, 3_600_000))
    this.probing = partition
    this.owner.troubled(message, pause)
    this.retry = setTimeout(() => this.tryNow(), pause)
  }

  /** Ends the pause after a failure. */
  tryNow(): void {
    clearTimeout(this.retry)
    this.retry = undefined
    this.probing?.go()
  }

  /** Unwritten results stay in the session of the rule. */
  stop(): void {
    this.isStopped = true
    clearTimeout(this.retry)
    for (const partition of this.partitions) partition.stop()
  }
}
