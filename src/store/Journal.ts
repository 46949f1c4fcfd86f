// Group commit: records the changes of durable state in numbered batches, and tells who waits when a batch is committed.
// It is plain code on the packet path. Each change joins the open batch. When the writer is idle, the batch goes to it
// at the end of the scheduler's turn. So batches grow under load, and a single message does not wait for a timer.
// CommitPolicy.ts decides how long the changes wait that nobody awaits. Every other job has its own part, which callers
// use directly, as in `journal.admission.takesMessages`.
// Invariants: batches are committed in the order of their numbers, each as a whole. A batch has only the last change of
// each row. A delivery that finishes before its batch is written is never written.
import type { Scheduler } from "../base/otp/Scheduler.ts"
import type { Counters } from "../metrics/Counters.ts"
import type { Message, Recorded } from "../mqtt/Message.ts"
import { Batches, type Span, type Waiter } from "./Batches.ts"
import { CommitPolicy, type Gather, type LazyChange } from "./CommitPolicy.ts"
import { Commits, type CommitsOptions } from "./Commits.ts"
import type { Deferral } from "./Deferrals.ts"
import { DeferredWrites } from "./DeferredWrites.ts"
import { DurableDelivery } from "./DurableDelivery.ts"
import type { Changes, DeliveryState, SessionRow, StoreFailure, SubscriptionRow } from "./Engine.ts"
import { JournalLease, type LeaseMillis } from "./JournalLease.ts"
import { JournalTicks } from "./JournalTicks.ts"
import type { RecordedWithId } from "./messageId.ts"
import { OpenBatch } from "./OpenBatch.ts"
import { Outage } from "./Outage.ts"
import { Pacing } from "./Pacing.ts"
import { RetainedWrites } from "./RetainedWrites.ts"
import { WriteAdmission } from "./WriteAdmission.ts"

export type { Span, Waiter }

/** The value is null if the record was deleted. */
type RecordListener = (kind: string, key: string, value: Uint8Array | null) => void

/** Returns true if changes that nobody waits for are held back. With `needsAll` it holds none back. */
type BatchListener = (needsAll: boolean) => boolean

export interface JournalOptions extends CommitsOptions {
  readonly scheduler: Scheduler
  /** Size of the open batch in bytes above which publishers have to wait. Default: Infinity. */
  readonly maxPendingBytes?: number
  /** Default: 0. */
  readonly gather?: Gather
  /** The least time between two commits of paced changes, in ms. Default: 0. */
  readonly commitDelayMillis?: number
  /** Crowded workers tick less often, unless a time limit depends on it. In ms. */
  readonly quietTickMillis?: number
  /** The highest numbers in the store. New sessions and messages continue above them. */
  readonly session?: number
  readonly message?: number
  /** How long clients wait for a store that restarts or hangs, in ms. Then they are refused. Default: Infinity. */
  readonly refuseAfterMillis?: number
  /** Default: the store needs no lease. */
  readonly leaseMillis?: LeaseMillis | undefined
  /** Called if a message cannot be turned into a row because of a defect. The message is not stored. */
  readonly onUnstorable?: (topic: string, defect: unknown) => void
}

/** Limit of ended sessions in one batch, so that a mass expiry does not make one long commit. */
const endingsAtOnce = 256

export class Journal {
  readonly enabled: boolean
  readonly admission: WriteAdmission
  readonly lease: JournalLease
  readonly pacing: Pacing
  readonly deferred: DeferredWrites
  readonly retained: RetainedWrites
  readonly commits: Commits
  readonly ticks: JournalTicks
  private readonly batches: Batches
  private readonly outage: Outage
  private readonly recordListeners: Array<RecordListener> = []
  private readonly batchListeners: Array<BatchListener> = []
  private readonly counters: Counters
  private readonly onUnstorable: (topic: string, defect: unknown) => void
  private lastSession: number
  private lastingChange = 0
  private lastMessage: number
  /**
   * Expired sessions that are in no batch yet, oldest first. If the broker stops first, the next start finds them
   * expired.
   */
  private readonly ending: Array<number> = []

  constructor(options: JournalOptions) {
    const { enabled, maxPendingBytes = Infinity, scheduler } = options
    this.enabled = enabled
    this.counters = options.counters
    this.lastSession = options.session ?? 0
    this.lastMessage = options.message ?? 0
    this.onUnstorable = options.onUnstorable ?? (() => {})
    const policy = new CommitPolicy(options.gather ?? 0, scheduler.now, options.commitDelayMillis)
    const batches = this.batches = new Batches(scheduler, policy, enabled ? 0 : Infinity, {
      run: () => this.commits.run(),
      planTick: () => this.ticks.plan()
    })
    const outage = this.outage = new Outage(options.refuseAfterMillis ?? Infinity)
    const lease = this.lease = new JournalLease(batches, options.leaseMillis)
    this.admission = new WriteAdmission({ batches, outage, lease, enabled, maxPendingBytes })
    this.pacing = new Pacing(batches, enabled)
    const deferred = this.deferred = new DeferredWrites(batches, this.pacing, () => this.ticks.tickAt(scheduler.now))
    this.retained = new RetainedWrites(batches, {
      enabled,
      record: (kind, key, value) => this.record(kind, key, value),
      barrier: () => this.barrier()
    })
    const commits = this.commits = new Commits(batches, outage, options, {
      seal: (needsAll, now) => this.seal(needsAll, now),
      finish: (delivery) => this.finish(delivery, null),
      committed: () => deferred.batchCommitted()
    })
    this.ticks = new JournalTicks({ batches, commits, deferred, lease }, options.quietTickMillis)
  }

  /** Calls the listener for every changed record, even if nothing is stored. */
  onRecord(listener: RecordListener): void {
    this.recordListeners.push(listener)
  }

  /**
   * Calls the listener before a batch goes to the writer, so that announced changes can still join it. If it holds
   * changes back, a further batch follows.
   */
  beforeBatch(listener: BatchListener): void {
    this.batchListeners.push(listener)
  }

  // --- changes: each returns its batch -------------------------------------------------------------------------------

  nextSession(): number {
    return ++this.lastSession
  }

  session(row: SessionRow): number {
    this.batches.open.session(row)
    return this.batches.changed()
  }

  /** Like `session`, but nobody waits for it. */
  sessionLazily(row: SessionRow): void {
    this.batches.open.session(row)
    this.batches.changedLazily()
  }

  /**
   * Like `sessionExpired`, but it does not start a commit. The session has only one row, which joined `batch`. If that
   * batch is still being collected, the row is never written.
   */
  sessionLeft(session: number, batch: number): void {
    if (batch === this.batch) this.batches.open.forget(session)
    else if (this.batches.open.endings < endingsAtOnce) {
      this.batches.open.end(session)
      this.batches.changedLazily()
    } else this.ending.push(session)
  }

  /** Deletes the session with everything that belongs to it. Do not record changes of this session after this. */
  sessionEnded(session: number): number {
    this.batches.open.end(session)
    return this.batches.changed()
  }

  /**
   * Like `sessionEnded`, for sessions that nobody waits for. If very many end at once, they are spread over several
   * batches.
   */
  sessionExpired(session: number): void {
    if (this.batches.open.endings < endingsAtOnce) this.sessionEnded(session)
    else this.ending.push(session)
  }

  /** All sessions that have ended so far are deleted with this batch at the latest. */
  get batchOfEndings(): number {
    return this.batch + Math.ceil(this.ending.length / endingsAtOnce)
  }

  subscription(row: SubscriptionRow): number {
    this.batches.open.subscribe(row)
    return this.batches.changed()
  }

  /** Like `subscription`, but nobody waits for it. A crash before its commit may only repeat messages. */
  subscriptionLazily(row: SubscriptionRow): void {
    this.batches.open.subscribe(row)
    this.batches.changedLazily("progress")
  }

  unsubscription(session: number, topicFilter: string): number {
    this.batches.open.unsubscribe(session, topicFilter)
    return this.batches.changed()
  }

  /** Deliveries of the same message in one batch share one stored message. */
  deliver(
    session: number,
    sequence: number,
    message: Message,
    qos: 1 | 2,
    retain: boolean,
    topicFilter: string,
    subscriptionIdentifiers: ReadonlyArray<number> | undefined
  ): DurableDelivery {
    let recorded: RecordedWithId | undefined = message.recorded
    if (recorded === undefined || recorded.batch !== this.batch) {
      // The message is kept until the commit, so it must not keep the received chunk in memory.
      message.detach()
      recorded = { batch: this.batch, number: ++this.lastMessage, users: 0, withdrawn: false, id: recorded?.id }
      message.recorded = recorded
      this.batches.open.message(recorded, message)
    }
    recorded.users++
    const delivery = new DurableDelivery(
      session,
      sequence,
      recorded,
      qos,
      retain,
      topicFilter,
      subscriptionIdentifiers,
      this.batch
    )
    this.batches.open.deliver(delivery)
    this.counters.store_deliveries_total++
    this.batches.changed()
    return delivery
  }

  /**
   * For QoS 1 nobody waits, because a crash only costs a DUP flag. For QoS 2 the next packet to the client waits for
   * this batch.
   */
  exchange(delivery: DurableDelivery, state: DeliveryState, packetIdentifier: number): number {
    delivery.state = state
    delivery.packetIdentifier = packetIdentifier
    if (delivery.batch !== this.batch && delivery.notedIn !== this.batch) {
      delivery.notedIn = this.batch
      this.batches.open.exchange(delivery)
    }
    return delivery.qos === 2 ? this.batches.changed() : this.batches.changedLazily(this.progressOf(delivery.deferral))
  }

  /**
   * The client has acknowledged the message, or will never get it. Nobody waits for this change: after a crash the
   * client gets the message again. `isPuback` may release the publisher of a deferred message.
   */
  done(delivery: DurableDelivery, isPuback = false): void {
    if (delivery.done) return
    delivery.done = true
    this.deferred.deliveryDone(delivery, isPuback)
    if (delivery.batch !== this.batch) return this.finish(delivery, delivery.deferral)
    this.batches.open.cancel(delivery)
    this.counters.store_deliveries_struck_total++
  }

  private finish(delivery: Pick<DurableDelivery, "sequence" | "session">, deferral: Deferral | null): void {
    this.batches.open.finish(delivery)
    this.batches.changedLazily(this.progressOf(deferral))
    this.deferred.endRecorded()
  }

  /** A full store needs the space that the ends of deliveries free. */
  private progressOf(deferral: Deferral | null): LazyChange {
    if (deferral !== null && this.deferred.isInOpenBatch) return "deferred"
    return this.admission.isOverQuota ? "record" : "progress"
  }

  /**
   * The store fails, and the publisher gets an error for this message. So it is not delivered any more. Connected
   * subscribers may have received it already.
   */
  withdraw(recorded: Recorded): void {
    if (recorded.withdrawn || recorded.batch <= this.committed) return
    recorded.withdrawn = true
    this.commits.withdraw(recorded.batch, recorded.number)
  }

  /** `digest` is null if the PUBREL has arrived. */
  awaitingPubrel(session: number, packetIdentifier: number, digest: number | null): number {
    this.batches.open.awaiting(session, packetIdentifier, digest)
    return this.batches.changed()
  }

  /** `value` belongs to the store from now on: the caller must not write to it. */
  putRecord(kind: string, key: string, value: Uint8Array): number {
    return this.record(kind, key, value) ? this.batches.changed() : 0
  }

  deleteRecord(kind: string, key: string): number {
    return this.record(kind, key, null) ? this.batches.changed() : 0
  }

  /**
   * Like `putRecord`, but nobody waits for it. It is committed with the next batch, or at the next tick. With a
   * `deferral`, it waits as long as those deliveries do.
   */
  putRecordLazily(kind: string, key: string, value: Uint8Array, deferral: Deferral | null = null): number {
    return this.record(kind, key, value) ? this.batches.changedLazily(deferral === null ? "record" : "deferred") : 0
  }

  /** Like `deleteRecord`, but nobody waits for it. */
  deleteRecordLazily(kind: string, key: string): number {
    return this.record(kind, key, null) ? this.batches.changedLazily() : 0
  }

  /** Counts a change that its owner records in `beforeBatch`. So many messages of a stream make one record. */
  announce(isAwaited: boolean): number {
    if (!this.enabled) return 0
    return isAwaited ? this.batches.changed() : this.batches.changedLazily()
  }

  private record(kind: string, key: string, value: Uint8Array | null): boolean {
    for (const listener of this.recordListeners) listener(kind, key, value)
    if (this.enabled) this.batches.open.record(kind, key, value)
    return this.enabled
  }

  // --- batches -------------------------------------------------------------------------------------------------------

  /** The batch to which a change made now belongs. */
  get batch(): number {
    return this.batches.number
  }

  /** The batch of the latest change that is not lazy. Unlike a barrier, waiting for it causes no commit. */
  get awaitedBatch(): number {
    return this.batches.awaited
  }

  /** The highest committed batch; Infinity if nothing is recorded. */
  get committed(): number {
    return this.batches.committed
  }

  /** Why the store counts as down, so that clients are refused (Outage.ts). Null while they wait for it. */
  get failing(): StoreFailure | null {
    return this.outage.failing
  }

  /** True if a commit has failed or takes unusually long. Work that needs no store must not wait behind it then. */
  get isStalled(): boolean {
    return this.outage.isStalled
  }

  /** Call this before the steps that record for one acknowledgement. */
  beginSpan(): Span {
    return this.batches.changes as Span
  }

  /** The batch with the changes of the span. 0 if the span has none that an acknowledgement has to wait for. */
  batchOf(span: Span): number {
    return this.batches.changes === span ? 0 : this.batches.number
  }

  /** The last change has stored a message in a way that `withdraw` cannot undo. */
  markLasting(): void {
    this.lastingChange = this.batches.changes
  }

  isLasting(span: Span): boolean {
    return this.lastingChange > span
  }

  /** Returns a batch whose commit includes all changes so far. It is committed soon, even if it is empty. */
  barrier(): number {
    this.retained.releaseAll()
    this.pacing.beforeBarrier()
    return this.batches.changed()
  }

  /** The waiter is woken once, at the next commit, stall or failure. Paced changes do not keep it waiting. */
  wait(waiter: Waiter): void {
    this.batches.wait(waiter)
    this.pacing.hurry()
  }

  private seal(needsAll: boolean, now: number): Changes | undefined {
    const { batches, batches: { policy } } = this
    let isHeldBack = false
    for (const listener of this.batchListeners) if (listener(needsAll)) isHeldBack = true
    if (policy.take(now) || needsAll) this.retained.releaseAll()
    batches.number++
    const changes = batches.open.take(this.onUnstorable)
    batches.open = new OpenBatch()
    this.deferred.batchSealed()
    this.pacing.batchSealed()
    if (isHeldBack || this.ending.length > 0) policy.addLazy("record")
    for (const session of this.ending.splice(0, endingsAtOnce)) batches.open.end(session)
    return changes
  }
}
