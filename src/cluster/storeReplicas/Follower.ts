// The owner's side of one replica. It sends a snapshot if the holder needs one, then the backlog, and then each commit.
// When the holder is nearly level, commits begin to wait for it. They stop waiting when it is silent for a second.
// Invariant: while `isComplete`, the holder has each commit that the journal counts as committed.
import { Effect } from "effect"
import type { Counters } from "../../metrics/Counters.ts"
import type { Changes, StoreFailure } from "../../store/Engine.ts"
import type { NumberedBatch } from "../../store/replication/Backlog.ts"
import type { ReplicationLog } from "../../store/replication/ReplicationLog.ts"
import { Snapshot } from "../../store/replication/Snapshot.ts"
import { storeVersion } from "../../store/storeVersion.ts"
import { caught } from "../../store/StoreWriter.ts"
import { type Bus, FrameKind } from "../Bus.ts"
import { type Accept, type Ack, End, Offer } from "./frames.ts"
import { Outflow } from "./Outflow.ts"

export interface FollowerContext {
  readonly bus: Bus
  readonly replication: ReplicationLog
  readonly counters: Counters
  readonly now: () => number
  readonly fork: (work: Effect.Effect<void>) => void
  readonly nextStream: () => number
  /** The state has changed, or a commit may have to wait no longer. */
  readonly onChange: () => void
  readonly onFailure: (holder: string, reason: string) => void
}

/** Commits wait for a silent holder this long, in ms. */
const patienceMillis = 1_000
/** Commits begin to wait if the holder has needed less than this for a batch. */
const levelMillis = patienceMillis / 2
/** A stream ends after this silence. Opening a replica can take long after a crash. */
const silenceMillis = 30_000
/** The commits that may wait in memory behind a snapshot. */
const maxQueuedBytes = 64 * 1024 * 1024

export class Follower {
  readonly name: string
  /** The last commit that the holder has. Undefined before its snapshot is read, and after the backlog has ended. */
  confirmed: number | undefined
  isAwaited = false
  isComplete = false
  /** How long it has had no stream, in ms. */
  absentMillis = 0
  private readonly context: FollowerContext
  /** 0 while there is no stream. */
  private stream = 0
  /** Undefined until the holder has accepted the stream. */
  private outflow: Outflow | undefined
  private snapshot: Snapshot | undefined
  /** True until the holder has confirmed the whole snapshot. */
  private isCopying = false
  /** The last commit that `outflow` has got. */
  private queued = 0
  private isReading = false
  private silentMillis = 0
  private waitedMillis = 0

  /** The holder of the last run is awaited from the start, so that a restart acknowledges nothing with one copy. */
  constructor(name: string, context: FollowerContext, isOfLastRun = false) {
    this.name = name
    this.context = context
    this.isAwaited = isOfLastRun
    if (isOfLastRun) this.confirmed = context.replication.backlog.after
  }

  get state(): "current" | "catching_up" | "copying" | "absent" {
    if (this.outflow === undefined) return "absent"
    return this.isCopying ? "copying" : this.isComplete && this.isAwaited ? "current" : "catching_up"
  }

  get hasStream(): boolean {
    return this.stream !== 0
  }

  get needsAfter(): number {
    const { confirmed = -1, context: { replication: { backlog } } } = this
    return confirmed < backlog.after ? Infinity : confirmed
  }

  has(commit: number): boolean {
    return !this.isCopying && (this.confirmed ?? 0) >= commit
  }

  owns(stream: number): boolean {
    return stream === this.stream
  }

  offer(): void {
    const { bus, nextStream, replication: { backlog, engine, history } } = this.context
    const stream = nextStream()
    const bytes = Math.max(0, Math.round((engine.usedBytes ?? 0) - backlog.bytes))
    const offer = Offer.write({ stream, storeVersion, history, backlogAfter: backlog.after, bytes })
    if (!bus.send(this.name, FrameKind.ReplicaOffer, offer)) return
    this.stream = stream
    this.silentMillis = 0
  }

  accepted({ commit, needsSnapshot }: Accept, released: number): void {
    const { bus, counters, now, replication } = this.context
    this.outflow = new Outflow(this.stream, (body) => bus.send(this.name, FrameKind.ReplicaPiece, body), now)
    this.absentMillis = this.silentMillis = 0
    this.isCopying = needsSnapshot
    this.confirmed = needsSnapshot ? undefined : commit
    this.queued = commit
    this.isComplete = false
    if (needsSnapshot) {
      counters.cluster_replica_snapshots_total++
      this.snapshot = new Snapshot(replication)
    } else this.awaitIfLevel(commit === replication.position.commit, released)
    this.pump()
  }

  /** `released` is the last commit that waits no more. */
  acknowledged(ack: Ack, released: number): void {
    const { context: { now, replication }, outflow } = this
    if (outflow === undefined) return
    const last = outflow.acknowledge(ack)
    this.silentMillis = 0
    // A holder that still catches up has only one second in all.
    if (this.isComplete) this.waitedMillis = 0
    if (last !== undefined && last.commit > 0) {
      this.isCopying = false
      this.confirmed = last.commit
      const isLevel = this.queued === replication.position.commit && now() - last.queuedAt < levelMillis
      this.awaitIfLevel(isLevel || last.commit === replication.position.commit, released)
    }
    this.pump()
  }

  /** The own disk has this commit. */
  follow(batch: NumberedBatch, changes: Changes, now: number): void {
    const { outflow, snapshot } = this
    this.waitedMillis = 0
    if (outflow === undefined) return
    if (snapshot !== undefined) {
      if (outflow.bytes > maxQueuedBytes) return this.fail("the store changes faster than its snapshot is copied")
      outflow.push({ commit: 0, bytes: snapshot.follow(changes, now) })
    } else if (batch.commit === this.queued + 1 && outflow.hasRoom) this.queue([batch])
    this.pump()
  }

  /** `isHoldingUp`: a commit waits for this follower. */
  tick(millis: number, isHoldingUp: boolean): void {
    if (this.outflow === undefined) this.absentMillis += millis
    if (isHoldingUp && (this.waitedMillis += millis) > patienceMillis) {
      this.context.counters.cluster_replica_timeouts_total++
      this.isAwaited = false
      this.context.onChange()
    }
    const isDue = this.hasStream && this.outflow?.bytes !== 0
    this.silentMillis = isDue ? this.silentMillis + millis : 0
    if (this.silentMillis > silenceMillis) this.fail("it does not respond")
    else this.pump()
  }

  /** Ends the stream, and tells the holder. */
  end(reason: string): void {
    const { context: { bus }, stream } = this
    if (stream !== 0) bus.send(this.name, FrameKind.ReplicaEnd, End.write({ stream, isOfOwner: true, reason }))
    this.ended()
  }

  /** The holder or the link has ended the stream. */
  ended(): void {
    if (this.isCopying) this.confirmed = undefined
    this.stream = 0
    this.outflow = this.snapshot = undefined
    this.isAwaited = this.isCopying = false
  }

  private fail(reason: string): void {
    this.end(reason)
    this.context.onFailure(this.name, reason)
  }

  private awaitIfLevel(isLevel: boolean, released: number): void {
    if (isLevel && !this.isAwaited) {
      this.isAwaited = true
      this.waitedMillis = 0
    }
    this.isComplete ||= this.isAwaited && this.has(released)
  }

  private queue(batches: ReadonlyArray<NumberedBatch>): void {
    for (const batch of batches) {
      if (batch.commit <= this.queued) continue
      this.outflow?.push(batch)
      this.queued = batch.commit
    }
  }

  private pump(): void {
    const { context: { fork, replication }, outflow, snapshot } = this
    outflow?.flush()
    if (outflow === undefined || this.isReading || !outflow.hasRoom) return
    if (snapshot === undefined && this.queued >= replication.position.commit) return
    this.isReading = true
    const read = () => snapshot === undefined ? this.readBacklog(outflow) : this.readSnapshot(outflow, snapshot)
    fork(
      replication.betweenCommits(caught("reader", read)).pipe(
        Effect.catch(({ message }) => Effect.sync(() => outflow === this.outflow && this.fail(message))),
        // Reading an empty or a recent page takes no time, so this would not leave the event loop.
        Effect.andThen(Effect.yieldNow),
        Effect.map(() => {
          this.isReading = false
          this.pump()
        })
      )
    )
  }

  private readBacklog(outflow: Outflow): Effect.Effect<void, StoreFailure> {
    const { context: { replication: { backlog, position } }, queued } = this
    if (queued >= position.commit) return Effect.void
    return Effect.map(backlog.read(queued), (batches) => {
      if (outflow !== this.outflow) return
      if (batches.length > 0) return this.queue(batches)
      // The next offer asks for a snapshot.
      backlog.release(position.commit)
      this.fail("it is too far behind")
    })
  }

  private readSnapshot(outflow: Outflow, snapshot: Snapshot): Effect.Effect<void, StoreFailure> {
    return Effect.map(snapshot.next(), (bytes) => {
      if (outflow !== this.outflow) return
      const { commit } = this.context.replication.position
      outflow.push({ commit: snapshot.isComplete ? commit : 0, bytes })
      if (!snapshot.isComplete) return
      this.snapshot = undefined
      this.confirmed = this.queued = commit
    })
  }
}
