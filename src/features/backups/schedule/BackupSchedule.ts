// Writes the backups of `[backup]`, deletes old ones, and retries after a failure. The first worker does this for its
// node. The backup directory may be on a network that hangs, so the event loop never waits for it.
// Invariant: an old backup is deleted only after a new one is verified and on disk.
import { Effect } from "effect"
import * as fs from "node:fs/promises"
import * as path from "node:path"
import type { SteadyClock } from "../../../base/otp/SteadyClock.ts"
import { backoffMillis } from "../../../base/std/backoff.ts"
import { errorCode, errorMessage } from "../../../base/std/errors.ts"
import type { LoadedSettings } from "../../../config/loadSettings.ts"
import type { Settings } from "../../../config/Settings.ts"
import type { NoAlert } from "../../../metrics/AlertKind.ts"
import type { EventLog } from "../../../metrics/EventLog.ts"
import { upkeepFailed } from "../../../metrics/generalAlerts.ts"
import { type Engine, type StoreFailure, storeFailure } from "../../../store/Engine.ts"
import type { Journal } from "../../../store/Journal.ts"
import { storeError } from "../../../store/sqlite/failures.ts"
import { filesOf } from "../../../store/sqlite/SqliteEngine.ts"
import { awaitBatch } from "../../../store/whenCommitted.ts"
import { findStores } from "../../../store/workers/workerStores.ts"
import { backupFailing } from "../alerts.ts"
import type { Schedule } from "../api.ts"
import { backUpInBackground } from "../copy/backUpInBackground.ts"
import { manifestOf } from "../Manifest.ts"
import type { BackupSettings } from "../settings.ts"
import { BackupCatalog } from "./BackupCatalog.ts"
import type { BackupStatus } from "./BackupStatus.ts"
import { scheduledName } from "./scheduledName.ts"

const firstRetryMillis = 60_000
const maxRetryMillis = 3_600_000
/** A backup that takes longer counts as failing, because its disk may hang. */
const overdueMillis = 3_600_000
const flushMillis = 5_000
const saveAgainMillis = 5_000
const listMillis = 1_000
const maxDescribed = 20
const writeAdvice = "the broker's user must own backup.directory, and with systemd it must be in ReadWritePaths"

const nothingAcknowledged: NoAlert = {
  because: "The backup has all that was acknowledged, and a store that keeps failing raises its own alert."
}

/** The files of an unfinished backup (features/backups/copy/backupFile.ts). */
const unfinishedEndings = [".unfinished", ".part"].flatMap((one) =>
  ["", "-journal", "-wal", "-shm"].map((by) => one + by)
)

const onFiles = <A>(work: () => Promise<A>) =>
  Effect.tryPromise({
    try: work,
    catch: (error) => storeFailure(storeError("", error).kind, errorMessage(error))
  })

const exists = (file: string) =>
  onFiles(() =>
    fs.stat(file).then(() => true, (error) => errorCode(error) === "ENOENT" ? false : Promise.reject(error))
  )

const remove = (file: string) => onFiles(() => fs.rm(file, { force: true }))

export class BackupSchedule {
  private readonly parts: {
    readonly clock: SteadyClock
    readonly log: EventLog
    readonly settings: Settings
    readonly loaded: () => LoadedSettings
  }
  private readonly store: { readonly engine: Engine | undefined; readonly journal: Journal }
  readonly catalog: BackupCatalog
  private failure: BackupStatus["failure"]
  /** Why the file of the catalog lacks a backup. */
  private unsaved: BackupStatus["failure"]
  /** The failures in a row. */
  private failures = 0
  private retryAt: number | undefined
  /** When the running backup began. Infinity if none runs. */
  private begunAt = Infinity
  /** True if an administrator has asked for a backup that has not begun. */
  private isOrdered = false
  /** The question to the disk which files exist. A disk that hangs gets no second one. */
  private asking: Promise<ReadonlySet<string> | undefined> | undefined

  constructor(parts: BackupSchedule["parts"], store: BackupSchedule["store"]) {
    this.parts = parts
    this.store = store
    this.catalog = new BackupCatalog(parts.settings.node.dataDir)
    try {
      if (!this.catalog.load()) this.catalog.series = crypto.randomUUID()
    } catch (error) {
      parts.log.warning("backup: the earlier backups are unknown, and will not be deleted", {
        reason: errorMessage(error)
      }, upkeepFailed)
    }
    // The backup may have caused the crash, and the node must not get into a loop.
    if (this.catalog.unfinished !== undefined) this.retryAt = parts.clock.now() + firstRetryMillis
  }

  status(settings: BackupSettings): BackupStatus {
    const isScheduled = settings.directory !== ""
    const last = (isScheduled ? this.catalog.within(this.directoryOf(settings)) : this.catalog.backups).at(-1)
    const { clock } = this.parts
    const failure = clock.now() - this.begunAt > overdueMillis
      ? { reason: "it has not ended within an hour", since: clock.toSystemTime(this.begunAt) }
      : this.failure ?? this.unsaved
    return { isScheduled, lastAt: last && clock.toSystemTime(last.at), failure: isScheduled ? failure : undefined }
  }

  describe(settings: BackupSettings): Effect.Effect<Schedule> {
    const { clock } = this.parts
    const directory = this.directoryOf(settings)
    const last = this.catalog.within(directory).slice(-maxDescribed).reverse()
    const { failure } = this.status(settings)
    const asking = this.asking ??= fs.readdir(directory)
      .then((names) => new Set(names), (error) => errorCode(error) === "ENOENT" ? new Set<string>() : undefined)
      .finally(() => this.asking = undefined)
    const found = Effect.timeoutOrElse(Effect.promise(() => asking), {
      duration: listMillis,
      orElse: () => Effect.undefined
    })
    return Effect.map(found, (names) => ({
      directory,
      interval_seconds: settings.intervalMillis / 1000,
      keep: settings.keep,
      is_running: this.isOrdered || this.begunAt < Infinity,
      next_at: Math.round(clock.toSystemTime(clock.now() + Math.max(0, this.waitMillis(settings))) / 1000) * 1000,
      ...failure && { failure: failure.reason },
      backups: last.map(({ at, file }) => ({
        file: path.basename(file),
        at: clock.toSystemTime(at),
        state: names === undefined ? "unknown" : names.has(path.basename(file)) ? "verified" : "missing"
      }))
    }))
  }

  takeNow(): void {
    this.isOrdered = this.begunAt === Infinity
  }

  /** The operator may have removed the cause of a failure. */
  retryNow(): void {
    this.retryAt = undefined
  }

  /** Writes a backup if one is due. Returns the time until the next step, in ms. */
  step(settings: BackupSettings): Effect.Effect<number> {
    const untilNext = () =>
      Math.max(0, Math.min(this.waitMillis(settings), this.unsaved === undefined ? Infinity : saveAgainMillis))
    return Effect.suspend(() => {
      if (this.unsaved !== undefined) this.save()
      if (this.waitMillis(settings) > 0) return Effect.sync(untilNext)
      this.isOrdered = false
      this.begunAt = this.parts.clock.now()
      return this.backUp(settings).pipe(
        Effect.ensuring(Effect.sync(() => this.begunAt = Infinity)),
        Effect.catchDefect((defect) => Effect.fail(storeFailure("other", errorMessage(defect)))),
        Effect.match({
          onFailure: (failure) => this.failed(failure, settings),
          onSuccess: () => {
            this.failure = this.retryAt = undefined
            this.failures = 0
          }
        }),
        Effect.map(untilNext)
      )
    })
  }

  private directoryOf({ directory }: BackupSettings): string {
    return path.resolve(this.parts.settings.node.dataDir, directory)
  }

  private waitMillis(settings: BackupSettings): number {
    const now = this.parts.clock.now()
    if (this.isOrdered) return 0
    if (this.failure !== undefined) return (this.retryAt ?? now) - now
    const age = now - (this.catalog.within(this.directoryOf(settings)).at(-1)?.at ?? -Infinity)
    // A time far in the future is from a wrong clock.
    const waitMillis = age < -settings.intervalMillis ? 0 : settings.intervalMillis - age
    return Math.max(waitMillis, Math.min((this.retryAt ?? now) - now, settings.intervalMillis))
  }

  private failed({ kind, message }: StoreFailure, { intervalMillis }: BackupSettings): void {
    const { clock, log } = this.parts
    const reason = kind === "read_only" ? `${message}; ${writeAdvice}` : message
    const pauseMillis = Math.min(intervalMillis, backoffMillis(firstRetryMillis, maxRetryMillis, this.failures++))
    this.retryAt = clock.now() + pauseMillis
    this.failure = { reason, since: this.failure?.since ?? clock.toSystemTime(clock.now()) }
    log.error(
      "backup: failed",
      { reason, attempts: this.failures, retry_in_seconds: Math.ceil(pauseMillis / 1000) },
      backupFailing
    )
  }

  private backUp(settings: BackupSettings) {
    return Effect.gen({ self: this }, function* () {
      const { catalog, parts: { clock, log, settings: ofNode }, store: { engine } } = this
      const directory = this.directoryOf(settings)
      yield* this.prepare(directory)
      // The backup opens the stores by their paths.
      yield* filesOf(engine)?.checkFiles ?? Effect.void
      yield* this.flush
      const stores = (yield* findStores(ofNode)).map(({ file, worker }) => ({ file, worker }))
      for (let worker = 1; worker <= ofNode.node.workers; worker++) {
        if (stores.some((store) => store.worker === worker)) continue
        return yield* Effect.fail(storeFailure("other", `the store of worker ${worker} is missing`))
      }
      const at = clock.now()
      const manifest = yield* Effect.try({
        try: () => ({ ...manifestOf(this.parts.loaded(), clock.toSystemTime(at), catalog.series), had_schedule: true }),
        catch: (error) => storeFailure("other", `the membership cannot be read: ${errorMessage(error)}`)
      })
      const to = path.join(directory, scheduledName(manifest))
      if (yield* exists(to)) return yield* Effect.fail(storeFailure("other", `${to}: this file exists already`))
      catalog.unfinished = to
      this.save()
      yield* Effect.onError(
        backUpInBackground({ stores, isSynced: ofNode.store.durability === "fsync", to, manifest, verifiesRows: true }),
        // The catalog keeps a file that cannot be removed, and the next attempt removes it.
        () => Effect.ignore(Effect.timeoutOption(Effect.interruptible(this.removeUnfinished), flushMillis))
      )
      catalog.backups = [...catalog.backups, { file: to, at }]
      catalog.unfinished = undefined
      log.info("backup: written and verified", { file: to, milliseconds: clock.now() - at })
      yield* Effect.ensuring(this.rotate(directory, settings.keep), Effect.sync(() => this.save()))
    })
  }

  /** Gathered changes belong into the backup. A store that takes no commits needs a backup all the more. */
  private get flush(): Effect.Effect<void> {
    const { parts: { log }, store: { journal } } = this
    const late = storeFailure("other", `the store has not committed within ${flushMillis / 1000} s`)
    return awaitBatch(journal, journal.barrier()).pipe(
      Effect.timeoutOrElse({ duration: flushMillis, orElse: () => Effect.fail(late) }),
      Effect.catch(({ message: reason }) =>
        Effect.sync(() => log.warning("backup: it may lack the latest changes", { reason }, nothingAcknowledged))
      )
    )
  }

  /** A directory that has vanished may be on a disk that is not mounted. Backups must not fill the disk below it. */
  private prepare(directory: string) {
    return Effect.gen({ self: this }, function* () {
      if (yield* exists(directory)) return yield* this.removeUnfinished
      if (this.catalog.within(directory).length === 0) {
        return yield* Effect.asVoid(onFiles(() => fs.mkdir(directory, { recursive: true, mode: 0o700 })))
      }
      return yield* Effect.fail(storeFailure("other", `${directory} is missing; mount its disk, or create it`))
    })
  }

  private get removeUnfinished() {
    return Effect.gen({ self: this }, function* () {
      const { catalog } = this
      const file = catalog.unfinished
      if (file === undefined) return
      yield* Effect.forEach(unfinishedEndings, (ending) => remove(file + ending))
      // A backup gets its name only when it is complete.
      if (yield* exists(file)) catalog.backups = [...catalog.backups, { file, at: this.parts.clock.now() }]
      catalog.unfinished = undefined
      this.save()
    })
  }

  /** A failure is no reason for a new backup. The next rotation tries again. */
  private rotate(directory: string, keep: number) {
    return Effect.gen({ self: this }, function* () {
      const { catalog } = this
      const present = yield* Effect.filter(catalog.within(directory), ({ file }) => exists(file))
      for (const old of present.slice(0, -keep)) {
        yield* remove(old.file)
        catalog.backups = catalog.backups.filter((one) => one !== old)
      }
    }).pipe(
      Effect.catch(({ message }) =>
        Effect.sync(() =>
          this.parts.log.error("backup: an old backup is not deleted", { reason: message }, upkeepFailed)
        )
      )
    )
  }

  /** A full or read-only data directory must not prevent a backup to another disk. */
  private save(): void {
    try {
      this.catalog.save()
      this.unsaved = undefined
    } catch (error) {
      if (this.catalog.unfinished !== undefined || this.unsaved !== undefined) return
      const { clock, log } = this.parts
      const reason = `it is written, but the data directory cannot list it for its later deletion (${
        errorMessage(error)
      })`
      this.unsaved = { reason, since: clock.toSystemTime(clock.now()) }
      log.warning("backup: not listed, trying again", { reason }, backupFailing)
    }
  }
}
