// One replica or unfinished snapshot on its holder: its folder, its open store, and how far it has come. The Holder runs
// one operation on it at a time.
import { Effect, Exit, Latch, Scope } from "effect"
import { invariant } from "../../base/std/invariant.ts"
import { eachSession } from "../../store/eachRecord.ts"
import type { Engine, StoreFailure } from "../../store/Engine.ts"
import { type Position, readReplication } from "../../store/replication/records.ts"
import type { Mark, ReplicaFiles } from "../../store/replication/ReplicaFiles.ts"
import { isPacking, type PackingEngine } from "../../store/replication/ReplicationLog.ts"
import { readStoredMember } from "../../store/workers/storedMember.ts"
import type { Held } from "./frames.ts"

export interface ReplicaContext {
  readonly files: ReplicaFiles
  /** Runs the maintenance of a store after its commits. */
  readonly upkeep: (engine: Engine, hasCommitted: Latch.Latch) => Effect.Effect<never>
}

export class HeldReplica {
  readonly folder: string
  mark: Mark
  /** `position.commit` is 0 if the store cannot be read. */
  contents = { epoch: 0, since: 0, position: { run: 0, commit: 0 } as Position, committedAt: 0, bytes: 0 }
  /** Undefined until `count` has ended, and after a commit. */
  waiting: Held["waiting"]
  /** True if the store has found damaged rows since it was opened. */
  hasLostRows = false
  private readonly context: ReplicaContext
  private opened: { readonly engine: PackingEngine; readonly scope: Scope.Closeable } | undefined
  private readonly hasCommitted = Latch.makeUnsafe(false)

  constructor(folder: string, mark: Mark, context: ReplicaContext) {
    this.folder = folder
    this.mark = mark
    this.context = context
  }

  get held(): Omit<Held, "isExact"> {
    const { isDamaged, isSealed, owner } = this.mark
    return { owner, ...this.contents, waiting: this.waiting, isSealed, isDamaged }
  }

  readonly open = Effect.gen({ self: this }, function* () {
    if (this.opened !== undefined) return this.opened.engine
    const { files, upkeep } = this.context
    const scope = Scope.makeUnsafe()
    const engine = yield* Effect.onError(
      Scope.provide(files.open(this.folder), scope),
      () => Scope.close(scope, Exit.void)
    )
    invariant(isPacking(engine), "the store of a replica commits packed batches")
    this.opened = { engine, scope }
    engine.losses?.follow(() => this.hasLostRows = true)
    yield* Effect.forkIn(upkeep(engine, this.hasCommitted), scope)
    return engine
  })

  readonly close = Effect.suspend(() => {
    const { opened } = this
    this.opened = undefined
    return opened === undefined ? Effect.void : Scope.close(opened.scope, Exit.void)
  })

  /** Reads `contents`. */
  readonly refresh: Effect.Effect<void, StoreFailure> = Effect.gen({ self: this }, function* () {
    const engine = yield* this.open
    const { committedAt, position } = yield* readReplication(engine)
    const { epoch = 0, since = 0 } = (yield* readStoredMember(engine)) ?? {}
    const bytes = Math.round(engine.usedBytes ?? 0)
    this.contents = { epoch, since: since === "restored" ? 0 : since, position, committedAt, bytes }
    if (this.hasLostRows && !this.mark.isDamaged) yield* this.setMark({ isDamaged: true })
  })

  /** It gives up when `isWanted` turns false, because the owner's commits would wait for a long count. */
  count(isWanted: () => boolean): Effect.Effect<void, StoreFailure> {
    return Effect.gen({ self: this }, function* () {
      const [engine, waiting] = [yield* this.open, { sessions: 0, messages: 0 }]
      const readSessions: Engine["readSessions"] = (...page) =>
        isWanted() ? engine.readSessions(...page) : Effect.succeed([])
      yield* eachSession({ readSessions }, ({ pending }) => {
        waiting.sessions++
        waiting.messages += pending
      })
      if (isWanted()) this.waiting = waiting
    })
  }

  commit(batches: ReadonlyArray<Uint8Array>): Effect.Effect<void, StoreFailure> {
    invariant(this.opened !== undefined && !this.mark.isSealed, "only an open replica without a seal takes commits")
    this.waiting = undefined
    return Effect.map(this.opened.engine.packed.commit(batches), () => void this.hasCommitted.openUnsafe())
  }

  setMark(changed: Partial<Mark>): Effect.Effect<void, StoreFailure> {
    const mark = { ...this.mark, ...changed }
    return Effect.map(this.context.files.mark(this.folder, mark), () => void (this.mark = mark))
  }

  get remove(): Effect.Effect<void, StoreFailure> {
    return Effect.andThen(this.close, this.context.files.remove(this.folder))
  }
}
