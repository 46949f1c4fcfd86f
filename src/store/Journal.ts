// Group commit: collects the changes of durable sessions and the retainer until the store has committed them. It is
// plain code on the packet path. Each change joins the open batch. When the writer is idle, the batch goes to it at
// the end of the scheduler's turn. So batches grow under load, and a single message does not wait for a timer.
// CommitPolicy.ts decides how long the changes wait that nobody awaits.
// Paced commits: a change is committed at once, unless its caller lets it wait for `store.commit_delay`. A publisher
// does that with `pace`. A feature calls `putRecordPaced`, or `announcePaced` if it records in `beforeBatch`. It waits
// for the returned batch with `waitPaced`, because `wait`, `hurry` and `barrier` end the delay.
// Invariants: batches are committed in the order of their numbers, each as a whole. A batch has only the last change of
// each row. A delivery that finishes before its batch is written is never written.
import { untilBeat } from "../base/otp/beats.ts"
import type { Scheduler, Task } from "../base/otp/Scheduler.ts"
import { invariant } from "../base/std/invariant.ts"
import type { Counters } from "../metrics/Counters.ts"
import type { Message, Recorded } from "../mqtt/Message.ts"
import { CommitPolicy, type Gather, type LazyChange, lingerMillis } from "./CommitPolicy.ts"
import { Deferral, Deferrals, promptMillis } from "./Deferrals.ts"
import { DurableDelivery } from "./DurableDelivery.ts"
import {
  type Changes,
  DeliveryState,
  noChanges,
  type SessionRow,
  type StoreFailure,
  type SubscriptionRow
} from "./Engine.ts"
import type { RecordedWithId } from "./messageId.ts"
import { GatheredRetained, OpenBatch } from "./OpenBatch.ts"
import { Outage, tickMillis } from "./Outage.ts"

/**
 * An actor that waits for a batch, such as a connection with delayed acknowledgements. It is woken at every commit and
 * failure.
 */
export interface Waiter {
  wake(): void
}

/** The value is null if the record was deleted. */
type RecordListener = (kind: string, key: string, value: Uint8Array | null) => void

/** Returns true if changes that nobody waits for are held back. With `needsAll` it holds none back. */
type BatchListener = (needsAll: boolean) => boolean

export interface JournalOptions {
  readonly scheduler: Scheduler
  readonly counters: Counters
  /** If false, nothing is recorded and nobody waits. */
  readonly enabled: boolean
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
  /** Returns how much longer no other node can take this store over, in ms. Default: Infinity. */
  readonly leaseMillis?: (() => number) | undefined
  /** Called at the first failure of a batch, if clients still wait for it. */
  readonly onDelay?: (failure: StoreFailure) => void
  /** Called when the store counts as down, and with undefined when it accepts changes after a delay or an alarm. */
  readonly onAlarm?: (failure: StoreFailure | undefined) => void
  /** Called if a message cannot be turned into a row because of a defect. The message is not stored. */
  readonly onUnstorable?: (topic: string, defect: unknown) => void
}

/** Limit of ended sessions in one batch, so that a mass expiry does not make one long commit. */
const endingsAtOnce = 256

export class Journal implements Task {
  readonly enabled: boolean
  /** The batch to which a change made now belongs. */
  batch = 1
  /** The batch of the latest change that is not lazy. Unlike a barrier, waiting for it causes no commit. */
  awaitedBatch = 0
  /** The highest committed batch; Infinity if nothing is recorded. */
  committed: number
  /**
   * Counts the changes that an acknowledgement has to wait for. `publish` and the cluster read it before and after they
   * deliver a message. If it is the same, the message needs no commit.
   */
  changes = 0
  /** Why the store counts as down, so that clients are refused (Outage.ts). Null while they wait for it. */
  failing: StoreFailure | null = null
  /** True while the store is full (SpaceBudget.ts). New messages must not be stored then. */
  isOverQuota = false
  /** True while a full disk has room only for changes that help to empty the store. */
  isReserveLow = false
  /** On a tight budget, a batch or a segment of a stream should not be larger than this. */
  maxWriteBytes = Infinity
  private readonly recordListeners: Array<RecordListener> = []
  private readonly batchListeners: Array<BatchListener> = []
  private readonly counters: Counters
  private readonly scheduler: Scheduler
  private readonly outage: Outage
  private readonly options: JournalOptions
  private leasedUntil = Infinity
  private readonly onUnstorable: (topic: string, defect: unknown) => void
  private readonly maxPendingBytes: number
  private readonly policy: CommitPolicy
  private readonly gathered = new GatheredRetained()
  private openBatch = new OpenBatch()
  private lingering: ReturnType<typeof setTimeout> | undefined
  private paceTimer: ReturnType<typeof setTimeout> | undefined
  private paceTimerAt = Infinity
  /** `changes` after the last barrier. The changes up to it are never paced. */
  private barrierAt = 0
  /** Collects the deliveries until the next call of `defer`. */
  private deferral: Deferral | null = null
  /** The deferred writes of the open batch and of the batch in flight. Null: that batch has none. */
  private deferrals: Deferrals | null = null
  private deferralsBefore: Deferrals | null = null
  /** Until this batch is committed, a crash may bring back a delivery that has ended. */
  private endedIn = 0
  /** The same without the deferred deliveries of the batch in flight. A crash brings back all of these or none. */
  private olderEndedIn = 0
  private flushing = false
  /** True if the next flush also commits a batch that nobody awaits. */
  private flushesLazy = false
  /** See `whenDue`. */
  private onDue: (() => void) | null = null
  private timer: ReturnType<typeof setTimeout> | undefined
  private timerAt = Infinity
  private tickedAt = -Infinity
  /** True if the batch is committed even if it is empty. */
  private isCommitForced = false
  private lastSession: number
  private lastMessage: number
  private waiters = new Set<Waiter>()
  /** The batch that the writer has and has not committed yet. */
  private batchInFlight: { readonly batch: number; changes: Changes } | null = null
  /** Messages of that batch whose publisher has got an error in the meantime. */
  private withdrawn = new Set<number>()
  /**
   * Expired sessions that are in no batch yet, oldest first. If the broker stops first, the next start finds them
   * expired.
   */
  private readonly ending: Array<number> = []
  private takeBatch: ((changes: Changes) => void) | null = null
  private onIdle: Array<() => void> = []

  constructor(options: JournalOptions) {
    this.scheduler = options.scheduler
    this.counters = options.counters
    this.enabled = options.enabled
    this.committed = options.enabled ? 0 : Infinity
    this.maxPendingBytes = options.maxPendingBytes ?? Infinity
    this.policy = new CommitPolicy(options.gather ?? 0, options.scheduler.now, options.commitDelayMillis)
    this.lastSession = options.session ?? 0
    this.lastMessage = options.message ?? 0
    this.outage = new Outage(options.refuseAfterMillis ?? Infinity)
    this.options = options
    this.onUnstorable = options.onUnstorable ?? (() => {})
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
    this.openBatch.session(row)
    return this.changed()
  }

  /** Like `session`, but nobody waits for it. */
  sessionLazily(row: SessionRow): void {
    this.openBatch.session(row)
    this.changedLazily()
  }

  /**
   * Like `sessionExpired`, but it does not start a commit. The session has only one row, which joined `batch`. If that
   * batch is still being collected, the row is never written.
   */
  sessionLeft(session: number, batch: number): void {
    if (batch === this.batch) this.openBatch.forget(session)
    else if (this.openBatch.endings < endingsAtOnce) {
      this.openBatch.end(session)
      this.changedLazily()
    } else this.ending.push(session)
  }

  /** Deletes the session with everything that belongs to it. Do not record changes of this session after this. */
  sessionEnded(session: number): number {
    this.openBatch.end(session)
    return this.changed()
  }

  /**
   * Like `sessionEnded`, for sessions that nobody waits for. If very many end at once, they are spread over several
   * batches.
   */
  sessionExpired(session: number): void {
    if (this.openBatch.endings < endingsAtOnce) this.sessionEnded(session)
    else this.ending.push(session)
  }

  /** All sessions that have ended so far are deleted with this batch at the latest. */
  get batchOfEndings(): number {
    return this.batch + Math.ceil(this.ending.length / endingsAtOnce)
  }

  subscription(row: SubscriptionRow): number {
    this.openBatch.subscribe(row)
    return this.changed()
  }

  unsubscription(session: number, topicFilter: string): number {
    this.openBatch.unsubscribe(session, topicFilter)
    return this.changed()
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
      this.openBatch.message(recorded, message)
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
    this.openBatch.deliver(delivery)
    this.counters.store_deliveries_total++
    this.changed()
    return delivery
  }

  /** The last change is a QoS 1 delivery to a connected client. */
  expectPuback(delivery: DurableDelivery): void {
    delivery.deferral = this.deferral ??= new Deferral(this.changes - 1, this.scheduler.now)
    delivery.deferral.unacknowledged++
    delivery.deferral.notPrompt++
  }

  /**
   * Lets the commit of the changes since the count `from` wait for up to `millis` (Deferrals.ts). If PUBACKs cannot
   * take the place of all these changes, it paces them for up to `delayMillis`, and returns null.
   */
  defer(from: number, millis: number, waiter: Waiter, delayMillis = 0): Deferral | null {
    const { deferral } = this
    this.deferral = null
    if (deferral?.from !== from || deferral.unacknowledged !== this.changes - from) {
      this.pace(from, delayMillis)
      return null
    }
    deferral.waiter = waiter
    this.deferrals ??= new Deferrals(this.scheduler, () => this.changed())
    this.deferrals.add(deferral)
    if (millis === 0 || this.isHalfFull) return deferral
    this.policy.defer(deferral.unacknowledged)
    this.commitWithin(millis, deferral)
    this.tickAt(this.scheduler.now)
    return deferral
  }

  /** Shortens the wait of a deferral of the open batch. Returns false if it was short enough. */
  commitWithin(millis: number, deferral: Deferral): boolean {
    const dueAt = this.scheduler.idleMillis + millis
    if (deferral.dueAt <= dueAt) return false
    deferral.dueAt = dueAt
    if (deferral.unacknowledged > 0) this.deferrals?.watch(dueAt)
    return true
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
      this.openBatch.exchange(delivery)
    }
    return delivery.qos === 2 ? this.changed() : this.changedLazily(this.progressOf(delivery.deferral))
  }

  /**
   * The client has acknowledged the message, or will never get it. Nobody waits for this change: after a crash the
   * client gets the message again. `isPuback` may release the publisher of a deferred message.
   */
  done(delivery: DurableDelivery, isPuback = false): void {
    if (delivery.done) return
    delivery.done = true
    const { deferral } = delivery
    // [MQTT-4.6.0-6] [MQTT5-4.6.0-6] After a crash, no message is repeated without the later ones.
    const counts = isPuback && (delivery.batch === this.batch ? this.endedIn : this.olderEndedIn) <= this.committed
    if (counts) deferral?.acknowledged()
    // A message that is not deferred is stored here, or at its source, such as the queue of a shared group.
    const isDeferred = deferral !== null && deferral.waiter !== null && delivery.batch > this.committed
    if (!isDeferred) this.endedIn = this.olderEndedIn = this.batch
    else if (isPuback && this.scheduler.now - deferral.madeAt <= promptMillis) deferral.notPrompt--
    if (delivery.batch !== this.batch) return this.finish(delivery, deferral)
    this.openBatch.cancel(delivery)
    this.counters.store_deliveries_struck_total++
    if (isDeferred) this.deferrals?.ended(!counts)
  }

  private finish(delivery: Pick<DurableDelivery, "sequence" | "session">, deferral: Deferral | null): void {
    this.openBatch.finish(delivery)
    this.endedIn = this.changedLazily(this.progressOf(deferral))
  }

  /** A full store needs the space that the ends of deliveries free. */
  private progressOf(deferral: Deferral | null): LazyChange {
    if (deferral !== null && this.deferrals !== null) return "deferred"
    return this.isOverQuota ? "record" : "progress"
  }

  /**
   * The store fails, and the publisher gets an error for this message. So it is not delivered any more. Connected
   * subscribers may have received it already.
   */
  withdraw(recorded: Recorded): void {
    if (recorded.withdrawn || recorded.batch <= this.committed) return
    recorded.withdrawn = true
    if (recorded.batch === this.batchInFlight?.batch) this.withdrawn.add(recorded.number)
  }

  /** `since` 0 = the PUBREL has arrived. */
  awaitingPubrel(session: number, packetIdentifier: number, digest: number | null): number {
    this.openBatch.awaiting(session, packetIdentifier, digest)
    return this.changed()
  }

  /** Null deletes the retained message. */
  retain(topic: string, message: Message | null): number {
    if (!this.enabled) return 0
    message?.detach()
    if (!this.gathered.isEmpty) this.release(topic)
    this.openBatch.retain(topic, message)
    return this.changed()
  }

  /** Like `retain`, but nobody waits for it, so it may gather with others. `known` has the earlier retained messages. */
  retainLazily(topic: string, message: Message | null, known: { get(topic: string): unknown }): void {
    const { openBatch, gathered, policy } = this
    if (policy.gatherMillis === 0 || !this.enabled) return void this.retain(topic, message)
    message?.detach()
    const gathers = policy.gathersTopics ||
      (message !== null && (gathered.has(topic) || (!openBatch.hasRetained(topic) && known.get(topic) !== undefined)))
    if (!gathers) {
      this.release(topic)
      openBatch.retain(topic, message)
      return void this.changedLazily("topic")
    }
    if (gathered.isEmpty) {
      policy.beginGathering(this.scheduler.now)
      this.planTick()
    }
    gathered.set(topic, message)
    if (gathered.bytes * 2 >= this.batchBytes) this.barrier()
  }

  /** Ends the gathering of a retained message that has to be in the same batch as another change. */
  hurryRetained(topic: string): void {
    if (this.release(topic)) this.changedLazily("record")
  }

  /** Stores a record that must be committed together with the last change of this retained topic. */
  putRecordOfRetained(kind: string, topic: string, value: Uint8Array): void {
    if (this.gathered.timestamp({ kind, key: topic, value })) return
    if (this.openBatch.hasRetained(topic)) this.record(kind, topic, value)
    else this.putRecord(kind, topic, value)
  }

  private release(topic: string): boolean {
    const wasGathered = this.gathered.release(topic, this.openBatch)
    if (this.gathered.isEmpty) this.policy.endGathering()
    return wasGathered
  }

  private releaseAll(): void {
    this.gathered.releaseAll(this.openBatch)
    this.policy.endGathering()
  }

  /** `value` belongs to the store from now on: the caller must not write to it. */
  putRecord(kind: string, key: string, value: Uint8Array): number {
    return this.record(kind, key, value) ? this.changed() : 0
  }

  deleteRecord(kind: string, key: string): number {
    return this.record(kind, key, null) ? this.changed() : 0
  }

  /**
   * Like `putRecord`, but nobody waits for it. It is committed with the next batch, or at the next tick. With a
   * `deferral`, it waits as long as those deliveries do.
   */
  putRecordLazily(kind: string, key: string, value: Uint8Array, deferral: Deferral | null = null): number {
    return this.record(kind, key, value) ? this.changedLazily(deferral === null ? "record" : "deferred") : 0
  }

  /** Like `deleteRecord`, but nobody waits for it. */
  deleteRecordLazily(kind: string, key: string): number {
    return this.record(kind, key, null) ? this.changedLazily() : 0
  }

  /** Counts a change that its owner records in `beforeBatch`. So many messages of a stream make one record. */
  announce(isAwaited: boolean): number {
    if (!this.enabled) return 0
    return isAwaited ? this.changed() : this.changedLazily()
  }

  /** Like `putRecord`, but its commit may wait for the pace. It does not hold back the PUBACK of a current publish. */
  putRecordPaced(kind: string, key: string, value: Uint8Array): number {
    return this.record(kind, key, value) ? this.announcePaced() : 0
  }

  /** Like `putRecordPaced`, for a change that its owner records in `beforeBatch`. */
  announcePaced(): number {
    if (!this.enabled) return 0
    this.policy.addAwaited()
    if (!this.isHalfFull) this.policy.pace(1, Infinity, this.scheduler.now)
    this.followPace()
    return this.batch
  }

  /** Within `run`, a full store takes messages, as long as its reserve lasts. For messages that were accepted earlier. */
  withoutQuota<A>(run: () => A): A {
    if (!this.isOverQuota || this.isReserveLow) return run()
    this.isOverQuota = false
    try {
      return run()
    } finally {
      this.isOverQuota = true
    }
  }

  private record(kind: string, key: string, value: Uint8Array | null): boolean {
    for (const listener of this.recordListeners) listener(kind, key, value)
    if (this.enabled) this.openBatch.record(kind, key, value)
    return this.enabled
  }

  // --- which writes it takes ---------------------------------------------------------------------------------------
  // The journal records every change that it gets. So a caller that can refuse or postpone a write asks here first.

  /** A full store still takes a change that frees space. */
  get takesDeletions(): boolean {
    return this.failing === null
  }

  get takesMessages(): boolean {
    return this.failing === null && !this.isOverQuota
  }

  /** New sessions, and what another node hands over, may use the reserve of a full store. */
  get takesReserveWrites(): boolean {
    return this.failing === null && !this.isReserveLow
  }

  /** Delayed messages that are due have their space already. But they must not overfill the batch. */
  get takesDueMessages(): boolean {
    return this.failing === null && !this.isFull && !this.lacksLease
  }

  /** Small records that their owner can write later must not pile up behind a slow commit. A full store takes them. */
  get takesLazyRecords(): boolean {
    return this.failing === null && !this.isStalled && !this.lacksLease
  }

  /** Like `takesLazyRecords`, but false without a store. */
  get storesLazyRecords(): boolean {
    return this.enabled && this.takesLazyRecords
  }

  /** Like `takesLazyRecords`, for records that are not worth the space in a full store. */
  get takesOptionalRecords(): boolean {
    return this.takesLazyRecords && !this.isOverQuota
  }

  /** Records that come in large numbers leave the last space to messages. A slow commit does not stop them. */
  get takesBulkRecords(): boolean {
    return this.takesMessages && !this.isReserveLow && !this.lacksLease
  }

  /** True if publishers have to wait for the commit that makes room in the batch. */
  get pausesPublishers(): boolean {
    return this.isFull && this.failing === null
  }

  /** True if the batch is full, and no commit will make room soon. */
  get isOverflowing(): boolean {
    return this.failing !== null && this.isFull
  }

  /** True if a commit is late, but clients still wait for it. */
  get delaysWrites(): boolean {
    return this.isStalled && this.failing === null
  }

  // --- waiting -----------------------------------------------------------------------------------------------------

  get isFull(): boolean {
    return this.openBatch.bytes >= this.batchBytes
  }

  /** Only a commit makes room in a full batch. So from here on, no change waits. */
  private get isHalfFull(): boolean {
    return this.openBatch.bytes * 2 >= this.batchBytes
  }

  private get batchBytes(): number {
    return Math.min(this.maxPendingBytes, this.maxWriteBytes)
  }

  /** True if a commit has failed or takes unusually long. Work that needs no store must not wait behind it then. */
  get isStalled(): boolean {
    return this.outage.isStalled
  }

  /**
   * True if another node may have taken the durable sessions over. They get no messages and no acknowledgements then.
   * Waiters are woken when the node has its lease again.
   */
  get lacksLease(): boolean {
    return this.scheduler.now >= this.leasedUntil
  }

  /** Approximate size in bytes of the changes that the writer has not got yet. */
  get pendingBytes(): number {
    return this.openBatch.bytes
  }

  /** How long the oldest batch waits for its commit, in ms. 0 if none waits. */
  get oldestBatchMillis(): number {
    return this.batchInFlight === null ? 0 : Math.max(0, this.scheduler.refresh() - this.policy.beganAt)
  }

  /** Returns a batch whose commit includes all changes so far. It is committed soon, even if it is empty. */
  barrier(): number {
    if (!this.gathered.isEmpty) this.releaseAll()
    this.barrierAt = this.changes + 1
    return this.changed()
  }

  /** True if only the pace keeps the open batch from its commit. */
  get isPacing(): boolean {
    return this.policy.pacedUntil !== Infinity && !this.policy.isAwaited
  }

  get commitDelayMillis(): number {
    return this.policy.delayMillis
  }

  /**
   * Lets the changes since the count `from` wait for the pace, but for `millis` at most. Call it once, in the task that
   * has made them.
   */
  pace(from: number, millis = Infinity): void {
    if (millis === 0 || from === this.changes || from < this.barrierAt || this.isHalfFull) return
    this.policy.pace(this.changes - from, millis, this.scheduler.now)
    this.followPace()
  }

  /** The paced changes wait for `millis` at most. Without such changes it causes no commit. */
  hurry(millis = 0): void {
    if (this.policy.pacedUntil === Infinity) return
    const { now } = this.scheduler
    this.policy.hurry(now + millis, now)
    this.followPace()
  }

  private followPace(): void {
    const { isReady, pacedUntil } = this.policy
    if (isReady && this.takeBatch !== null) this.flushSoon()
    if (pacedUntil >= this.paceTimerAt) return
    clearTimeout(this.paceTimer)
    this.paceTimerAt = pacedUntil
    this.paceTimer = setTimeout(this.endDelay, Math.ceil(pacedUntil - this.scheduler.now))
  }

  private readonly endDelay = (): void => {
    this.paceTimerAt = Infinity
    this.hurry()
  }

  /** Makes the engine commit soon, even without a change. */
  forceCommit(): void {
    if (!this.enabled) return
    this.isCommitForced = true
    this.changed()
  }

  /** The waiter is woken once, at the next commit, stall or failure. Paced changes do not keep it waiting. */
  wait(waiter: Waiter): void {
    this.waiters.add(waiter)
    this.hurry()
  }

  /** Like `wait`, but paced changes keep their delay. */
  waitPaced(waiter: Waiter): void {
    this.waiters.add(waiter)
  }

  /** Calls back once, when it is time for `tick`. An idle journal sets no timer. Null cancels the call. */
  whenDue(callback: (() => void) | null): void {
    clearTimeout(this.timer)
    this.timerAt = Infinity
    this.onDue = callback
    this.planTick()
  }

  /** Watches the commit and the lease, and starts a commit of the changes that nobody waits for if they are due. */
  tick(): void {
    const now = this.tickedAt = this.scheduler.refresh()
    this.followLease()
    if (this.batchInFlight !== null && this.failing === null) {
      const { isStalled } = this
      this.outage.tick()
      this.checkOutage()
      if (isStalled !== this.isStalled) this.wakeAll()
    }
    const isOverdue = this.deferrals?.tick() === true
    if (isOverdue || this.policy.dueAt(now) <= now) this.flushAll()
  }

  private planTick(): void {
    const { now } = this.scheduler
    const needsEachTick = this.batchInFlight !== null || this.deferrals?.isInFlight === true ||
      this.options.leaseMillis !== undefined
    this.tickAt(needsEachTick ? now : this.policy.dueAt(now))
  }

  /** Ticks are on beats, and at least half a period apart. */
  private tickAt(dueAt: number): void {
    if (this.onDue === null || dueAt >= this.timerAt) return
    const period = this.batchInFlight === null ? this.options.quietTickMillis ?? tickMillis : tickMillis
    const from = Math.max(dueAt, this.scheduler.now, this.tickedAt + period / 2)
    const at = from + untilBeat(from, period)
    if (at >= this.timerAt) return
    clearTimeout(this.timer)
    this.timerAt = at
    this.timer = setTimeout(this.onDue, at - this.scheduler.now)
  }

  /** Calls back when all changes so far are committed. */
  whenIdle(callback: () => void): void {
    if (this.batchInFlight === null && this.policy.isEmpty) return callback()
    this.onIdle.push(callback)
    this.flushAll()
  }

  // --- the writer --------------------------------------------------------------------------------------------------

  /**
   * The writer is idle and wants the next batch through `take`. If the writer crashed, it gets the same batch again.
   */
  park(take: (changes: Changes) => void): void {
    if (this.batchInFlight !== null) return take(this.underWay)
    this.takeBatch = take
    if (this.policy.isReady) this.flushSoon()
  }

  /** The changes for the next attempt: the batch in flight without messages that were withdrawn in the meantime. */
  get underWay(): Changes {
    const { batchInFlight, withdrawn } = this
    if (batchInFlight === null) return noChanges
    if (withdrawn.size > 0) {
      const { deliveries, deliveriesDone, messages } = batchInFlight.changes
      batchInFlight.changes = {
        ...batchInFlight.changes,
        messages: messages.filter(({ message }) => !withdrawn.has(message)),
        deliveries: deliveries.filter(({ message }) => !withdrawn.has(message)),
        // The failed attempt may have succeeded without a response, so these deliveries are also deleted.
        deliveriesDone: [...deliveriesDone, ...deliveries.filter(({ message }) => withdrawn.has(message))]
      }
      this.withdrawn = new Set()
    }
    return batchInFlight.changes
  }

  unpark(): void {
    this.takeBatch = null
  }

  batchCommitted(): void {
    const batchInFlight = this.batchInFlight
    if (batchInFlight === null) return
    // These messages were withdrawn while the commit ran. The store has them now, so the next batch deletes their
    // deliveries.
    for (const delivery of this.withdrawn.size === 0 ? [] : batchInFlight.changes.deliveries) {
      if (this.withdrawn.has(delivery.message)) this.finish(delivery, null)
    }
    this.withdrawn.clear()
    this.batchInFlight = null
    if (this.policy.linger()) this.lingering = setTimeout(this.endLingering, lingerMillis)
    this.advance(batchInFlight.batch)
    const wasReported = this.failing !== null || this.outage.failure !== null
    this.outage.end()
    this.failing = null
    if (wasReported) this.options.onAlarm?.(undefined)
  }

  /** The writer will try the same batch again. */
  batchFailed(failure: StoreFailure): void {
    this.counters.store_failures_total++
    const isFirst = this.outage.failure === null
    this.outage.failure = failure
    if (this.failing !== null) this.failing = failure
    else this.checkOutage()
    if (isFirst && this.failing === null) this.options.onDelay?.(failure)
    this.wakeAll()
  }

  private followLease(): void {
    const millis = this.options.leaseMillis?.() ?? Infinity
    if (millis === Infinity) return
    const now = this.scheduler.refresh()
    const hadLapsed = this.lacksLease
    this.leasedUntil = now + millis
    if (hadLapsed && !this.lacksLease) this.wakeAll()
  }

  private checkOutage(): void {
    this.failing = this.outage.verdict
    if (this.failing === null) return
    this.options.onAlarm?.(this.failing)
    this.wakeAll()
  }

  run(): void {
    const { policy, scheduler: { now }, takeBatch: take } = this
    const isDue = policy.isAwaited || (this.flushesLazy && !policy.isEmpty)
    this.flushing = this.flushesLazy = false
    if (take === null || !isDue) return
    invariant(this.batchInFlight === null, "the writer gets a batch only when it has committed the one before")
    const needsAll = this.onIdle.length > 0
    let isHeldBack = false
    for (const listener of this.batchListeners) if (listener(needsAll)) isHeldBack = true
    if (policy.take(now) || needsAll) this.releaseAll()
    const batch = this.batch++
    const changes = this.openBatch.take(this.onUnstorable) ?? (this.isCommitForced ? noChanges : undefined)
    this.isCommitForced = false
    this.openBatch = new OpenBatch()
    this.deferrals?.stopTimer()
    this.olderEndedIn = this.endedIn
    this.deferralsBefore = this.deferrals
    this.deferrals = this.deferral = null
    clearTimeout(this.lingering)
    clearTimeout(this.paceTimer)
    this.paceTimerAt = Infinity
    if (changes !== undefined) {
      policy.beganAt = now
      this.batchInFlight = { batch, changes }
      this.takeBatch = null
    }
    if (isHeldBack || this.ending.length > 0) policy.addLazy("record")
    for (const session of this.ending.splice(0, endingsAtOnce)) this.openBatch.end(session)
    this.planTick()
    // If all changes of this batch were cancelled, there is nothing to write.
    if (changes === undefined) this.advance(batch)
    else take(changes)
  }

  private readonly endLingering = (): void => {
    this.policy.endLingering()
    if (this.policy.isReady) this.flushSoon()
  }

  private advance(batch: number): void {
    invariant(batch === this.committed + 1, "batches are committed in the order of their numbers")
    this.counters.store_groups_total++
    this.committed = batch
    this.deferralsBefore?.committed()
    this.deferralsBefore = null
    this.wakeAll()
    if (this.onIdle.length === 0) return
    if (!this.policy.isEmpty) return this.flushAll()
    const callbacks = this.onIdle
    this.onIdle = []
    for (const callback of callbacks) callback()
  }

  private wakeAll(): void {
    if (this.waiters.size === 0) return
    const woken = this.waiters
    this.waiters = new Set()
    for (const waiter of woken) waiter.wake()
  }

  private changed(): number {
    this.changes++
    this.policy.addAwaited()
    if (this.takeBatch !== null && this.policy.isReady) this.flushSoon()
    return this.awaitedBatch = this.batch
  }

  private changedLazily(change: LazyChange = "record"): number {
    const { policy } = this
    if (policy.addLazy(change)) this.planTick()
    if (this.isHalfFull) {
      policy.addAwaited()
      this.flushSoon()
    } else if (policy.hasManyLazy && this.takeBatch !== null) this.flushAll()
    return this.batch
  }

  private flushAll(): void {
    this.flushesLazy = true
    this.flushSoon()
  }

  private flushSoon(): void {
    if (this.flushing) return
    this.flushing = true
    this.scheduler.enqueueFlush(this)
  }
}
