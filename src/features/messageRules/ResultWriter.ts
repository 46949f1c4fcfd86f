// Brings the results of one message rule to its sink, in batches. Results of one client stay in their order, because
// they go through the same partition. While the target fails, the writer is a circuit breaker with exponential
// back-off: one batch probes it now and then, and the others wait. If the target refuses a batch because of its data,
// the batch is halved until the bad result stands alone and becomes a dead letter. If a refusal may also mean wrong
// settings, the result is held until the target has taken another one.
// Invariant: each result is reported once, as written, refused or expired.
import { Effect, type Fiber } from "effect"
import { fnv1a } from "../../base/std/hash.ts"
import type { Taken } from "./RuleReaders.ts"
import type { SinkSettings } from "./settings/sinks.ts"
import { failureOfDefect, fullReason, SinkFailed, type SinkRefusal, type Writer } from "./Sink.ts"

export interface WriterOwner {
  written(taken: ReadonlyArray<Taken>): void
  /** `reason` may quote values. `logged` does not. */
  refused(taken: Taken, reason: string, logged: string): void
  /** These results are older than `max_age` of their rule. */
  expired(taken: ReadonlyArray<Taken>): void
  /**
   * Reports that the target accepts no results at the moment. `undefined` means that it works again. `response` has the
   * words of the target, which may quote values.
   */
  failing(reason: string | undefined, retryMillis: number, response?: string): void
}

export type RunWrite = (
  effect: Effect.Effect<void, SinkFailed>,
  done: (result: void | SinkFailed) => void
) => Fiber.Fiber<unknown, unknown>

interface WriterSettings
  extends
    Pick<SinkSettings, "batchBytes" | "batchMillis" | "batchSize" | "poolSize" | "retryMaxMillis" | "retryMinMillis"> {
  /** The writer never has more results than this at a time. Default: no limit. */
  readonly window?: number
}

type Refusals = ReadonlyMap<number, SinkRefusal>

/** After this many refusals in a row, the rule shows `adviceIfAllRefused`. */
const manyRefusals = 10

interface Attempt {
  readonly batch: ReadonlyArray<Taken>
  /** `ResultWriter.writes` when the attempt began. */
  readonly writes: number
  /** True if the batch is the oldest held result. */
  readonly isHeld: boolean
}

/** Divides a failed batch into the results that are done and those to try again. `refused` has positions in `done`. */
const divided = (batch: ReadonlyArray<Taken>, failure: SinkFailed) => {
  const [done, again, refused] = [new Array<Taken>(), new Array<Taken>(), new Map<number, SinkRefusal>()]
  batch.forEach((taken, index) => {
    if (failure.left?.has(index) ?? index >= (failure.done ?? 0)) return again.push(taken)
    const refusal = failure.refused?.get(index)
    if (refusal !== undefined) refused.set(done.length, refusal)
    return done.push(taken)
  })
  return { done, again, refused }
}

/** One batch at a time, in order. */
class Partition {
  private readonly parent: ResultWriter
  /** Results whose refusal is doubtful. They are older than all others. */
  private held: Array<Taken> = []
  /** The oldest held result is tried before newer ones, so the order stays if the target has been repaired. */
  private isHeldDue = false
  /** The parts of split batches. They are written before the waiting results. */
  private cut: Array<ReadonlyArray<Taken>> = []
  private waiting: Array<Taken> = []
  /** This many of the waiting results do not wait for a full batch any longer. */
  private overdue = 0
  private timer: ReturnType<typeof setTimeout> | undefined
  private fiber: Fiber.Fiber<unknown, unknown> | undefined

  constructor(parent: ResultWriter) {
    this.parent = parent
  }

  get isIdle(): boolean {
    return this.fiber === undefined && this.cut.length === 0 && this.waiting.length === 0 && !this.hasDue
  }

  private get hasDue(): boolean {
    return this.isHeldDue && this.held.length > 0
  }

  push(taken: Taken): void {
    this.waiting.push(taken)
    this.isHeldDue = true
    if (this.parent.settings.batchMillis === 0) this.go()
    else if (this.waiting.length >= this.parent.fullBatch) this.resume()
    else this.startTimer()
  }

  /** The results that are here now stop waiting for others. */
  go(): void {
    this.stopTimer()
    this.overdue = this.waiting.length
    this.resume()
  }

  private startTimer(): void {
    this.timer ??= setTimeout(() => this.go(), this.parent.settings.batchMillis)
  }

  private stopTimer(): void {
    clearTimeout(this.timer)
    this.timer = undefined
  }

  /** Writes the next batch that is due, unless one is under way or the writer backs off after a failure. */
  private resume(): void {
    while (this.fiber === undefined && this.parent.mayWrite(this)) {
      const isHeld = this.hasDue
      const next = isHeld ? this.held.splice(0, 1) : this.cut.shift() ?? this.nextBatch()
      if (next.length === 0) return this.parent.emptied(this)
      const now = performance.now()
      const batch = next.filter(({ expiresAt }) => expiresAt > now)
      if (batch.length < next.length) this.parent.owner.expired(next.filter(({ expiresAt }) => expiresAt <= now))
      if (batch.length > 0) return this.start({ batch, writes: this.parent.writes, isHeld })
    }
  }

  private start(attempt: Attempt): void {
    const { run, writer } = this.parent
    const write = Effect.suspend(() => writer.write(attempt.batch.map(({ result }) => result)))
    let isDone = false
    const fiber = run(Effect.catchDefect(write, (defect) => Effect.fail(failureOfDefect(defect))), (result) => {
      isDone = true
      this.fiber = undefined
      this.finished(attempt, result)
    })
    if (!isDone) this.fiber = fiber
  }

  private nextBatch(): ReadonlyArray<Taken> {
    const { fullBatch, settings: { batchBytes, batchSize }, writer } = this.parent
    if (this.overdue === 0 && this.waiting.length < fullBatch) return []
    let count = 0
    let bytes = 0
    for (const taken of this.waiting) {
      bytes += taken.bytes
      if (count === batchSize || (count > 0 && bytes > batchBytes)) break
      count++
    }
    const batch = this.waiting.splice(0, writer.fitting?.(count) ?? count)
    this.overdue = Math.max(0, this.overdue - batch.length)
    this.stopTimer()
    if (this.waiting.length > this.overdue) this.startTimer()
    return batch
  }

  private finished(attempt: Attempt, result: void | SinkFailed): void {
    const { batch, isHeld } = attempt
    if (!(result instanceof SinkFailed)) this.settle(attempt)
    else if (result.kind !== "data") {
      const { again, done, refused } = divided(batch, result)
      if (isHeld) this.held.unshift(...again)
      else this.cut.unshift(again)
      if (done.length > 0) this.settle({ ...attempt, batch: done }, refused)
      return this.parent.failed(this, result, done.length > 0)
    } else if (result.refused === undefined && batch.length > 1) {
      const middle = Math.ceil(batch.length / 2)
      this.cut.unshift(batch.slice(0, middle), batch.slice(middle))
    } else this.settle(attempt, result.refused ?? new Map([[0, result]]))
    this.parent.responded()
    this.resume()
  }

  private settle(attempt: Attempt, refused: Refusals = new Map()): void {
    const doubted = this.parent.report(attempt, refused)
    if (doubted.length === 0) return
    if (attempt.isHeld) this.held.unshift(...doubted)
    else this.held.push(...doubted)
    // Held and newer results take turns, so neither keeps the other from being tried.
    this.isHeldDue = !attempt.isHeld && (this.cut.length > 0 || this.waiting.length > 0)
    if (this.parent.writes > attempt.writes) this.releaseHeld()
  }

  /** All held results are tried again, before the others. */
  releaseHeld(): void {
    if (this.held.length === 0) return
    this.waiting = [...this.held, ...this.cut.flat(), ...this.waiting]
    this.overdue = this.waiting.length
    this.held = []
    this.cut = []
  }

  tryOldestHeld(): void {
    this.isHeldDue = true
    this.go()
  }

  stop(): void {
    this.stopTimer()
    this.held = []
    this.cut = []
    this.waiting = []
    this.overdue = 0
    this.fiber?.interruptUnsafe()
  }
}

export class ResultWriter {
  readonly settings: WriterSettings
  readonly writer: Writer
  readonly run: RunWrite
  readonly owner: WriterOwner
  /** A partition with this many results does not wait for more. With a small window, more might never come. */
  readonly fullBatch: number
  /** The number of attempts in which the target has taken a result. */
  writes = 0
  private readonly partitions: ReadonlyArray<Partition>
  private backoffMillis = 0
  /** While the target fails, only this partition sends requests. */
  private probing: Partition | undefined
  private retry: ReturnType<typeof setTimeout> | undefined
  /** For each held result: `writes` before the attempt in which it was refused first. */
  private readonly heldSince = new WeakMap<Taken, number>()
  private retryHeld: ReturnType<typeof setTimeout> | undefined
  private refusedInARow = 0
  /** The target responds, but its refusals point to wrong settings. The next written result ends this. */
  private suspicion: SinkFailed | undefined
  private isFailing = false
  /** A written result has ended the suspicion, so held results have to be tried again. */
  private hasReleased = false
  private isStopped = false

  constructor(settings: WriterSettings, writer: Writer, run: RunWrite, owner: WriterOwner) {
    this.settings = settings
    this.writer = writer
    this.run = run
    this.owner = owner
    this.fullBatch = Math.min(settings.batchSize, Math.ceil((settings.window ?? Infinity) / settings.poolSize))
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

  /** Reports the outcome of these results. Returns those that have to be held. */
  report({ batch, writes }: Attempt, refused: Refusals): ReadonlyArray<Taken> {
    const written = refused.size === 0 ? batch : batch.filter((_, index) => !refused.has(index))
    const doubted: Array<Taken> = []
    for (const [index, refusal] of refused) {
      const taken = batch[index]
      if (taken === undefined) continue
      const since = this.heldSince.get(taken) ?? writes
      if (typeof refusal !== "string" && refusal.isDoubtful === true && since === writes) {
        this.heldSince.set(taken, since)
        doubted.push(taken)
        if (written.length === 0 && this.writes === writes) this.suspect(refusal)
      } else this.deadLetter(taken, refusal)
    }
    if (written.length > 0) this.wrote(written)
    return doubted
  }

  private wrote(written: ReadonlyArray<Taken>): void {
    this.writes++
    this.refusedInARow = 0
    this.owner.written(written)
    if (this.suspicion === undefined) return
    this.suspicion = undefined
    this.hasReleased = true
    for (const partition of this.partitions) partition.releaseHeld()
  }

  private deadLetter(taken: Taken, refusal: SinkRefusal): void {
    const logged = typeof refusal === "string" ? refusal : refusal.message
    this.owner.refused(taken, fullReason(refusal), logged)
    const advice = this.writer.adviceIfAllRefused
    if (++this.refusedInARow !== manyRefusals || advice === undefined) return
    const message = `${manyRefusals} results in a row were dead-lettered, so ${advice}. ${logged}`
    this.suspect(new SinkFailed({ kind: "data", message }))
  }

  private suspect(failure: SinkFailed): void {
    this.suspicion = failure
    this.retryHeld ??= setTimeout(() => {
      this.retryHeld = undefined
      for (const partition of this.partitions) partition.tryOldestHeld()
    }, this.settings.retryMaxMillis)
    this.failing(failure, this.settings.retryMaxMillis)
  }

  private failing({ response, message }: SinkFailed, retryMillis: number): void {
    this.isFailing = true
    this.owner.failing(message, retryMillis, response)
  }

  /** The target has responded, so it works again, even if it has refused all results. */
  responded(): void {
    const wakesAll = this.probing !== undefined || this.hasReleased
    clearTimeout(this.retry)
    this.retry = undefined
    this.probing = undefined
    this.backoffMillis = 0
    this.hasReleased = false
    if (this.isFailing && this.suspicion === undefined) {
      this.isFailing = false
      this.owner.failing(undefined, 0)
    }
    if (wakesAll) { for (const partition of this.partitions) partition.go() }
  }

  /** `hasProgress` is true if the target took some results before it failed. */
  failed(partition: Partition, failure: SinkFailed, hasProgress: boolean): void {
    // Batches that were under way when the outage began fail too. Their partitions wait.
    if (this.probing !== undefined && this.probing !== partition) return
    const { retryMaxMillis, retryMinMillis } = this.settings
    const next = this.backoffMillis === 0 || hasProgress ? retryMinMillis : this.backoffMillis * (2 + Math.random())
    this.backoffMillis = failure.kind === "setting" ? retryMaxMillis : Math.min(retryMaxMillis, next)
    const delay = Math.max(this.backoffMillis, Math.min(failure.retryAfterMillis ?? 0, 3_600_000))
    this.probing = partition
    this.failing(failure, delay)
    this.retry = setTimeout(() => this.endBackoff(), delay)
  }

  private endBackoff(): void {
    clearTimeout(this.retry)
    this.retry = undefined
    this.probing?.go()
  }

  /** Ends the back-off after a failure, and tries all held results again. */
  tryNow(): void {
    for (const partition of this.partitions) partition.releaseHeld()
    this.endBackoff()
    if (this.suspicion !== undefined) { for (const partition of this.partitions) partition.go() }
  }

  /** Unwritten results stay in the session of the rule. */
  stop(): void {
    this.isStopped = true
    clearTimeout(this.retry)
    clearTimeout(this.retryHeld)
    for (const partition of this.partitions) partition.stop()
  }
}
