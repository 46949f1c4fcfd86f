// The migration of one open store to today's format, on the event loop. It says in which format the engine reads and
// writes, runs the steps of RowMigration.ts, and shows their progress. An engine finishes it when it opens the store,
// unless the store keeps its format for a cluster. Then app/store/finishMigration.ts does so later.
// Invariant: the store's version has changed on disk before the first row of today's format is written.
import { Context, Effect } from "effect"
import type { LogSink } from "../../metrics/EventLog.ts"
import type { Migration, StoreFailure } from "../Engine.ts"
import { type RowReaders, type RowWriters, rowWriters } from "../records/rows.ts"
import { storeVersion } from "../storeVersion.ts"
import { progressMillis, reportProgress } from "./progress.ts"
import type { MigrationProgress } from "./RowMigration.ts"
import { format3, readersFor, unfinishedVersion } from "./versions.ts"

/** Set for the store of a cluster's member. It writes the rows of format 3. */
export const KeptFormat = Context.Reference<RowWriters | undefined>("emqttd/KeptFormat", {
  defaultValue: () => undefined
})

interface MigratedStore {
  readonly name: string
  readonly version: number
  /** True if nothing was ever committed. Its migration is not worth a line in the log. */
  readonly isNew: boolean
  readonly log: LogSink
  readonly setVersion: (version: number) => Effect.Effect<void, StoreFailure>
  readonly step: Effect.Effect<MigrationProgress, StoreFailure>
  readonly size: Effect.Effect<number, StoreFailure>
}

export class EngineMigration implements Migration {
  private readonly store: MigratedStore
  private readonly kept: RowWriters | undefined
  private version: number

  private constructor(store: MigratedStore, kept: RowWriters | undefined) {
    this.store = store
    this.kept = kept
    this.version = store.version
  }

  /** Returns undefined for a store of today's format. On a full disk, the store opens before that is finished. */
  static open(store: MigratedStore): Effect.Effect<EngineMigration | undefined, StoreFailure> {
    return Effect.gen(function* () {
      if (store.version === storeVersion) return undefined
      const migration = new EngineMigration(store, yield* KeptFormat)
      if (migration.kept !== undefined) return migration
      const whole = Effect.andThen(migration.begin, migration.finish(Effect.void))
      yield* Effect.catchIf(
        whole,
        ({ kind }) => kind === "full",
        ({ message }) =>
          Effect.sync(() => store.log("warning", "store: the migration waits for free space", { reason: message }))
      )
      return migration
    })
  }

  get isFinished(): boolean {
    return this.version === storeVersion
  }

  get keepsFormat(): boolean {
    return this.writers !== rowWriters
  }

  get readers(): RowReaders {
    return readersFor(this.version)
  }

  get writers(): RowWriters {
    return this.version === format3 && this.kept !== undefined ? this.kept : rowWriters
  }

  /** A full disk may have had no room for the new version. Then each commit tries that first, and fails with it. */
  guarding(commit: Effect.Effect<void, StoreFailure>): Effect.Effect<void, StoreFailure> {
    return this.version === format3 && this.kept === undefined ? Effect.andThen(this.begin, commit) : commit
  }

  get begin(): Effect.Effect<void, StoreFailure> {
    return Effect.suspend(() => this.version === format3 ? this.setVersion(unfinishedVersion) : Effect.void)
  }

  finish(pause: Effect.Effect<void>): Effect.Effect<void, StoreFailure> {
    const { isNew, name, size, step } = this.store
    const log: LogSink = isNew ? () => {} : this.store.log
    return Effect.gen({ self: this }, function* () {
      const [began, totalBytes] = [performance.now(), yield* size]
      let reportedAt = -Infinity
      for (let progress = yield* step; !progress.isDone; progress = yield* Effect.andThen(pause, step)) {
        if (performance.now() - reportedAt < progressMillis) continue
        reportedAt = performance.now()
        reportProgress(log, "store: migrating", name, progress.readBytes / totalBytes)
      }
      yield* this.setVersion(storeVersion)
      const milliseconds = Math.round(performance.now() - began)
      log("info", "store: migrated", { store: name, to_version: storeVersion, milliseconds })
    })
  }

  private setVersion(version: number): Effect.Effect<void, StoreFailure> {
    return Effect.map(this.store.setVersion(version), () => void (this.version = version))
  }
}
