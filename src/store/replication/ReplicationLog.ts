// Numbers the commits of a store that can have a replica, and hands them to its followers (cluster/storeReplicas/). The
// store's writer commits through this. A commit goes to the own disk first, so a replica is a prefix of the commits.
// Invariant: `commit` finishes only when each awaited follower has the batch, or is no longer awaited.
import { Effect, Semaphore } from "effect"
import { randomInt } from "node:crypto"
import { SetOnce } from "../../base/std/hooks.ts"
import { type Changes, type Engine, noChanges, type StoredHighest, type StoreFailure } from "../Engine.ts"
import { Backlog, type NumberedBatch } from "./Backlog.ts"
import {
  type History,
  maxStarts,
  type Position,
  positionRecord,
  readReplication,
  startsRecord,
  termRecord
} from "./records.ts"

export type PackingEngine = Engine & { readonly packed: NonNullable<Engine["packed"]> }

export const isPacking = (engine: Engine | undefined): engine is PackingEngine => engine?.packed !== undefined

export interface Followers {
  /** The backlog has to keep the commits after this one. Infinity: none. */
  readonly needsAfter: number
  /** True if commits wait for a follower. */
  readonly isAwaited: boolean
  /** The own disk has the batch. `changes` lack its position. */
  send(batch: NumberedBatch, changes: Changes, now: number): void
  /** Waits for the awaited followers. Its result is false if the wait was given up. */
  confirm(commit: number): Effect.Effect<boolean>
}

type Stored = Effect.Success<ReturnType<typeof readReplication>>

export class ReplicationLog {
  readonly engine: PackingEngine
  readonly backlog: Backlog
  readonly followers = new SetOnce<Followers>()
  /** The last commit on the own disk, and what it has made of `Engine.highest`. */
  position: Position
  highest: StoredHighest
  /** The member that has the replica, or "". The next commit stores a change. */
  holder: string
  private storedHolder: string | undefined
  private readonly start: Position
  private readonly starts: History["starts"]
  private readonly lock = Semaphore.makeUnsafe(1)

  private constructor(engine: PackingEngine, { backlog, committedAt, holder, position, starts }: Stored) {
    // A program that does not know these records leaves another time.
    const isUnbroken = holder !== undefined && Math.abs(committedAt - engine.highest.committedAt) < 1
    // The number that is left out stands for the unknown changes. No backlog has it.
    const newest = position.commit + (isUnbroken ? 0 : 1)
    this.engine = engine
    this.backlog = new Backlog(engine, backlog, newest, isUnbroken ? engine.packed.last : undefined)
    this.position = position
    this.highest = engine.highest
    this.holder = holder ?? ""
    this.start = { run: randomInt(1, 2 ** 48), commit: newest + 1 }
    this.starts = [...starts, this.start].slice(-maxStarts)
  }

  static open(engine: PackingEngine): Effect.Effect<ReplicationLog, StoreFailure> {
    return Effect.map(readReplication(engine), (stored) => new ReplicationLog(engine, stored))
  }

  /** Until the first commit of this run, the position may not describe the store. */
  get hasCommitted(): boolean {
    return this.position.run === this.start.run
  }

  get history(): History {
    return { starts: this.starts, commit: this.position.commit }
  }

  /** True if a commit would store something even without changes. */
  get wantsCommit(): boolean {
    return this.holder !== this.storedHolder || this.backlog.hasGarbage
  }

  /** `read` sees the store at `position`. */
  betweenCommits<A>(read: Effect.Effect<A, StoreFailure>): Effect.Effect<A, StoreFailure> {
    return this.lock.withPermit(read)
  }

  commit(changes: Changes, now: number): Effect.Effect<void, StoreFailure> {
    return Effect.flatMap(this.commitHere(changes, now), (commit) =>
      Effect.flatMap(
        this.followers.value?.confirm(commit) ?? Effect.succeed(true),
        // The further commit stores the batch in the backlog. If it fails, the next one does that, and reports it.
        (isConfirmed) => isConfirmed ? Effect.void : Effect.ignore(this.commitHere(noChanges, now))
      ))
  }

  private commitHere(changes: Changes, now: number): Effect.Effect<number, StoreFailure> {
    return this.lock.withPermit(Effect.suspend(() => {
      const { backlog, engine, followers: { value: followers }, holder, start } = this
      const position = { run: start.run, commit: Math.max(start.commit, this.position.commit + 1) }
      const numbered = [...changes.records, positionRecord(position, now)]
      const batch = { commit: position.commit, bytes: engine.packed.pack({ ...changes, records: numbered }, now) }
      const needsAfter = followers?.needsAfter ?? (holder === "" ? Infinity : backlog.after)
      backlog.release(Math.min(needsAfter, position.commit - 1))
      const kept = backlog.add(batch, needsAfter !== Infinity, followers?.isAwaited === true)
      const records = [
        ...numbered,
        ...kept.records,
        ...this.hasCommitted ? [] : [startsRecord(this.starts)],
        ...holder === this.storedHolder ? [] : [termRecord(holder)]
      ]
      return Effect.map(engine.commit({ ...changes, records }, now), () => {
        kept.committed()
        this.storedHolder = holder
        this.position = position
        this.highest = {
          session: changes.sessions.reduce((most, { session }) => Math.max(most, session), this.highest.session),
          message: changes.messages.reduce((most, { message }) => Math.max(most, message), this.highest.message),
          committedAt: now
        }
        this.followers.value?.send(batch, changes, now)
        return position.commit
      })
    }))
  }
}
