// The database of one node, in the writer's thread. It opens and locks the file, runs the LogStore on it, and decides
// when checkpoints of the LogStore, SQLite's own WAL checkpoints and compaction (incremental vacuum) take place. While
// it is open, no other process can open the same file for writing. The lock file beside it ensures that.
import * as fs from "node:fs"
import type { DatabaseSync } from "node:sqlite"
import { checkDataFile, createDataFile } from "../../base/platform/dataFiles.ts"
import type { LogSink } from "../../metrics/EventLog.ts"
import type { StoredHighest } from "../Engine.ts"
import type { LogLimits } from "../log/limits.ts"
import type { Read, ReadResult } from "../log/LogStore.ts"
import { runNow } from "../log/Tables.ts"
import type { Loss } from "../Loss.ts"
import { keepCopy } from "../migration/keepCopy.ts"
import type { MigrationProgress } from "../migration/RowMigration.ts"
import { highWatermarkOf, type Space } from "../Space.ts"
import { StoreError, storeError } from "./failures.ts"
import { GuardedDatabase, type Opened } from "./GuardedDatabase.ts"
import { OpenFiles } from "./OpenFiles.ts"
import type { OpenOptions } from "./protocol.ts"
import { Rescue, rescuesOf } from "./Rescue.ts"
import { Reserve } from "./Reserve.ts"
import type { Statements } from "./Statements.ts"
import { markUsed, requireNoRestore, requireNotEmptied, takeLock } from "./takeLock.ts"
import { exclusiveMode, keepWal, lacksSharedMemory, reuseWal } from "./walSpace.ts"

/**
 * A WAL checkpoint is due when SQLite's write-ahead log has this many pages, which is 4 MiB. It is then overwritten,
 * and that syncs faster than a file that grows.
 */
const walCheckpointPages = 1024
/** The first WAL checkpoint comes earlier, because a new write-ahead log has no room that it could use again. */
const firstWalCheckpointPages = 64
/** Number of free pages that one maintenance step returns to the file system. */
const vacuumPages = 256
/** A quiet store doubles its size up to this step, because each growth costs a WAL checkpoint. */
const maxSpareBytes = 256 * 1024
/** Steps in each second, if workers share a tight disk. */
const shrinkSteps = 8
const minWriteBytes = 64 * 1024
/** The work of a checkpoint step that has not fitted on the disk. */
const smallStepBytes = 8 * 1024
/** A busy store looks at the paths of its files this often. A rescue also saves the commits in between. */
const fileCheckMillis = 20

export class StoreFile {
  private readonly options: OpenOptions
  private readonly notice: LogSink
  private lock: DatabaseSync
  private lockFile: OpenFiles
  private readonly onLoss: (loss: Loss) => void
  private guard: GuardedDatabase
  /** True if the disk had no room for shared memory. Backups cannot open the database meanwhile. */
  private isExclusive = false
  private readonly reserve: Reserve
  /** The LogStore reads them. A checkpoint copies the tail, so the tail has to fit into the reserve. */
  private readonly limits: LogLimits & { tailBytes: number }
  /** The size after the last commit or step of maintenance, without the reserve. */
  usedBytes = 0
  /** Each measurement makes a new object. */
  space: Space
  /** While a batch fails, each attempt would release the reserve. Writing it again and again would wear the disk. */
  private isBatchPending = false
  private walCheckpointAt = firstWalCheckpointPages
  /** Only the first failure of maintenance is logged, until it succeeds again. */
  private isMaintenanceFailing = false
  /** Set while a file is not in its place. The store takes no commits then, and does no maintenance. */
  displacement: StoreError | undefined
  private rescue: Rescue | undefined
  private filesCheckedAt = -Infinity

  constructor(options: OpenOptions, notice: LogSink, onLoss: (loss: Loss) => void = () => {}) {
    this.options = options
    this.notice = notice
    this.onLoss = onLoss
    this.limits = { ...options.limits }
    this.space = { limitBytes: options.maxBytes, maxWriteBytes: Infinity, isReserveLow: false }
    this.lock = takeLock(options)
    this.lockFile = new OpenFiles([`${options.file}.lock`])
    try {
      requireNoRestore(options)
      requireNotEmptied(options)
      // SQLite would make a new file readable for everybody, and would follow another user's symbolic link. It takes an
      // empty file for a new database. Its write-ahead log gets the owner and permissions of that file.
      checkDataFile(options.file)
      createDataFile(options.file)
      keepCopy(options, notice)
      this.reserve = new Reserve(options.file, options.storesOnDisk)
      this.guard = this.connect()
      this.open()
    } catch (error) {
      this.lock.close()
      throw storeError(options.name, error)
    }
    this.maintain((opened) => {
      this.measure(opened)
      // The sessions are read next, which is quicker without a tail.
      this.checkpointAll(opened)
    })
    // The copy for a backup has no disk to watch, and needs no mark.
    if (options.storesOnDisk !== undefined) this.logFailure(() => markUsed(options.file))
    for (const copy of rescuesOf(options.file)) {
      const remedy = `stop the broker and run "emqttd store restore ${copy}"; if you have done that, delete the copy`
      notice("warning", `store ${options.name}: an earlier run has lost its file, and saved the data`, { remedy })
    }
    this.watchDisk()
  }

  highest(): StoredHighest {
    return this.guard.read(({ store }) => store.highest)
  }

  /** A copy of the last batch before a crash. */
  lastBatch(): Uint8Array | undefined {
    return this.guard.read(({ store: { replayed } }) => replayed && new Uint8Array(replayed))
  }

  get version(): number {
    return this.guard.read(({ statements }) => statements.pragma("user_version"))
  }

  /** Returns when the version is on disk. */
  setVersion(version: number): void {
    if (!this.isInPlace) throw this.displacement
    this.guard.use((opened) => {
      this.withRoom(opened, () => opened.statements.exec(`PRAGMA user_version = ${version}`))
      opened.tables.pagesWritten++
    })
    this.checkpointWal()
  }

  migrationStep(): MigrationProgress {
    if (!this.isInPlace) throw this.displacement
    return this.guard.use((opened) => {
      const step = (bytes: number) => runNow(opened.migration.step(bytes))
      if (this.isWalCheckpointDue(opened)) {
        this.checkpointWalNow(opened)
        this.measure(opened)
      }
      return this.withRoom(
        opened,
        () => step(Math.min(this.limits.stepBytes, this.reserve.stepBytes)),
        () => step(smallStepBytes)
      )
    })
  }

  /** Returns the size of the used pages in bytes. Call `afterCommit` when the response has been sent. */
  commit(batch: Uint8Array): number {
    if (!this.isInPlace) throw this.displacement
    this.isBatchPending = true
    this.guard.use((opened) => {
      while (opened.store.isFull) this.checkpointStep(opened)
      this.withRoom(opened, () => runNow(opened.store.append(batch)))
    })
    this.isBatchPending = false
    // Far from the limit an estimate is enough, and the acknowledgements need not wait for the exact size.
    this.usedBytes += batch.length
    if (this.isNearLimit) this.maintain((opened) => this.reclaim(opened))
    return this.usedBytes
  }

  /** Does the work that no acknowledgement has to wait for. */
  afterCommit(): void {
    this.maintain((opened) => {
      const { statements, store } = opened
      store.catchUp()
      this.usedBytes = statements.usedBytes - this.reserve.heldBytes
      if (this.isWalCheckpointDue(opened)) {
        this.walCheckpointAt = walCheckpointPages
        this.checkpointWalNow(opened)
        this.reclaim(opened)
      } else if (store.isCheckpointDue) this.checkpointStep(opened)
    })
  }

  /** True while the store waits for space or for its files, which can come back without a commit. */
  get needsWatching(): boolean {
    return this.isNearLimit || this.reserve.isLow || this.isExclusive || this.displacement !== undefined
  }

  /** Follows the free space, which other programs change too, and completes the reserve. */
  watchDisk(): void {
    if (!this.isInPlace) return
    const watch = (opened: Opened) => {
      this.reclaim(opened)
      while (!this.isBatchPending && this.reserve.grow(opened)) {
        this.checkpointWalNow(opened)
        this.measure(opened)
      }
      // Other workers cannot use the free pages of this store.
      for (let steps = 0; this.reserve.isContended && steps < shrinkSteps; steps++) {
        if (this.surplusPages(opened.statements) <= 0) break
        this.shrink(opened)
        this.checkpointWalNow(opened)
      }
    }
    this.logFailure(() => this.guard.use(watch))
    if (this.isExclusive && !this.reserve.isDiskFull) this.logFailure(() => this.reconnect())
  }

  read(request: Read): ReadResult {
    return this.guard.read(({ store }) => runNow(store.read(request)))
  }

  /** Does a checkpoint step, or returns free pages to the file system. Returns true if there is more to do. */
  tidy(): boolean {
    if (!this.isInPlace) return false
    return this.guard.use((opened) => {
      const { statements, store } = opened
      const hasWork = store.wantsCheckpoint
      if (hasWork) this.checkpointStep(opened)
      else if (this.surplusPages(statements) > 0) this.shrink(opened)
      else if (this.missingPages(statements) <= 0) return false
      // The steps of one checkpoint write many of the same pages, and the database needs only their last state.
      if (!store.wantsCheckpoint || this.isWalCheckpointDue(opened)) this.checkpointWalNow(opened)
      this.reclaim(opened)
      // A quiet broker does not need the pages of a checkpoint in its cache.
      if (hasWork) statements.exec("PRAGMA shrink_memory")
      return hasWork || this.surplusPages(statements) > 0
    })
  }

  checkpointWal(): void {
    this.maintain((opened) => this.checkpointWalNow(opened))
  }

  /**
   * Lets the file grow to the size of the database. If another program fills the disk before that, no WAL checkpoint is
   * possible, and so the write-ahead log has no room for connects and acknowledgements.
   * Returns true if a reader, such as a backup, has held the WAL checkpoint up.
   */
  claimSpace(): boolean {
    let isHeldUp = false
    this.maintain((opened) => {
      const { statements, tables } = opened
      if (this.missingPages(statements) > 0) {
        if (statements.pragma("freelist_count") === 0) this.ifDiskIsFull(() => this.addSparePages(opened), () => {})
        tables.pagesWritten ||= 1
        this.checkpointWalNow(opened)
        isHeldUp = this.missingPages(statements) > 0
      }
      this.reserve.padWal(statements.pragma("page_count") * statements.pageBytes)
    })
    return isHeldUp
  }

  /** Leaves an empty log, so the next start has nothing to replay. */
  close(): void {
    this.checkFiles()
    this.rescue?.save(this.guard.database, true)
    this.maintain((opened) => {
      this.checkpointAll(opened)
      const free = opened.statements.pragma("freelist_count")
      if (free <= 4 * vacuumPages && !this.reserve.isDiskFull) this.withRoom(opened, () => this.vacuum(opened, free))
    })
    try {
      if (this.displacement === undefined) this.disconnect()
      else this.guard.close()
    } finally {
      this.lock.close()
    }
  }

  /** Looks whether the paths still lead to the open files, and sets `displacement`. */
  checkFiles(): void {
    const wasInPlace = this.displacement === undefined
    try {
      this.requireDatabase()
      this.renewSideFiles()
      this.displacement = undefined
    } catch (error) {
      this.displacement = storeError(this.options.name, error)
      if (wasInPlace) this.notice("error", this.displacement.message, {})
    }
    this.filesCheckedAt = performance.now()
  }

  private get isInPlace(): boolean {
    if (performance.now() - this.filesCheckedAt >= fileCheckMillis) this.checkFiles()
    return this.displacement === undefined
  }

  private requireDatabase(): void {
    const displaced = this.guard.mainFile.findDisplaced()
    if (displaced !== undefined) {
      this.rescue ??= new Rescue(this.options)
      // The next start would apply the write-ahead log to another database, or a moved database would lack it.
      if (this.rescue.save(this.guard.database)) this.logFailure(() => this.guard.emptyWal())
      throw this.rescue.failure(displaced.isMissing)
    }
    if (this.guard.isOverwritten) {
      const remedy = "Its data is lost. Stop the broker and run: emqttd store restore BACKUP"
      const event = "the file was overwritten while the broker ran"
      throw new StoreError("failing", `store ${this.options.name}: ${event}. ${remedy}`)
    }
    this.rescue?.discard()
    this.rescue = undefined
  }

  /** The database is in its place, so the files beside it can be made anew without a loss. */
  private renewSideFiles(): void {
    const { guard, options, reserve } = this
    const [lock, side] = [this.lockFile.findDisplaced(), guard.sideFiles.findDisplaced()]
    if (lock !== undefined) {
      const former = this.lock
      this.lock = takeLock(options)
      this.lockFile = new OpenFiles([lock.file])
      former.close()
    }
    if (side !== undefined) {
      try {
        // The last attempt may have failed after that.
        if (guard.database.isOpen) guard.emptyWal()
      } catch (error) {
        const { kind, message } = storeError(options.name, error)
        const remedy = "Correct that before you stop the broker"
        throw new StoreError(kind, `${side.file} was deleted or replaced, and is not saved yet (${message}). ${remedy}`)
      }
      guard.close()
      // SQLite would replay an outdated copy of the log.
      for (const ending of ["-wal", "-shm"]) fs.rmSync(reserve.file + ending, { force: true })
      this.guard = this.connect()
      this.open()
    }
    const file = (side ?? lock)?.file
    if (file === undefined) return
    this.notice("warning", `store ${options.name}: a file in use was deleted or replaced; nothing is lost`, { file })
  }

  private connect(): GuardedDatabase {
    reuseWal(this.reserve.file)
    const guard = new GuardedDatabase({ ...this.options, limits: this.limits }, this.notice, this.onLoss)
    this.isExclusive = lacksSharedMemory(this.reserve.file)
    if (this.isExclusive) guard.database.exec(exclusiveMode)
    return guard
  }

  private open(): void {
    try {
      this.guard.use(() => {})
    } catch (error) {
      // Another program may have taken the last space just now.
      if (this.isExclusive || !lacksSharedMemory(this.reserve.file)) throw error
      this.reconnect()
    }
  }

  private reconnect(): void {
    this.disconnect()
    this.guard = this.connect()
    this.open()
  }

  private disconnect(): void {
    const { file, heldBytes, partBytes } = this.reserve
    if (partBytes + heldBytes > 0) this.logFailure(() => keepWal(file))
    this.guard.close()
  }

  private get isNearLimit(): boolean {
    return this.usedBytes >= highWatermarkOf(this.space.limitBytes)
  }

  /** The pages of a deleted row become free. Other workers on a tight disk could not use them. */
  private addSparePages(opened: Opened): void {
    const { statements, tables } = opened
    this.measure(opened)
    if (this.reserve.isContended || this.space.limitBytes - this.usedBytes < 16 * maxSpareBytes) return
    const bytes = Math.min(maxSpareBytes, statements.usedBytes)
    this.reserve.limitGrowth(statements)
    statements.transaction(() => {
      statements.run("INSERT INTO log VALUES(-1, zeroblob(?))", bytes)
      statements.run("DELETE FROM log WHERE batch = -1")
    })
    tables.pagesWritten += bytes / statements.pageBytes
  }

  private measure({ statements }: Opened): void {
    const { options: { limits, maxBytes }, reserve } = this
    reserve.measure(statements)
    // Commits must not wait for a checkpoint that has no room.
    this.limits.tailBytes = reserve.isLow ? limits.tailBytes : Math.min(limits.tailBytes, reserve.stepBytes)
    this.usedBytes = statements.usedBytes - reserve.heldBytes
    this.space = {
      limitBytes: Math.max(0, Math.min(maxBytes, this.usedBytes + reserve.roomBytes)),
      maxWriteBytes: Math.max(minWriteBytes, Math.min(maxBytes / 64, reserve.stepBytes)),
      isReserveLow: reserve.isLow
    }
  }

  private isWalCheckpointDue({ statements, tables }: Opened): boolean {
    return tables.pagesWritten >= Math.min(this.walCheckpointAt, this.reserve.stepBytes / statements.pageBytes)
  }

  private checkpointStep(opened: Opened): void {
    const step = (work: number) => runNow(opened.store.checkpointStep(work))
    if (this.reserve.partBytes > 0 && this.isWalCheckpointDue(opened)) this.checkpointWalNow(opened)
    this.withRoom(opened, () => step(this.reserve.stepBytes), () => step(smallStepBytes))
  }

  private checkpointAll(opened: Opened): void {
    while (!opened.store.isEmpty) this.checkpointStep(opened)
    this.measure(opened)
  }

  /**
   * Measures the size, and checkpoints while it is near the limit. So the budget acts on a size without finished
   * messages. The rest of a large deletion follows between the commits.
   */
  private reclaim(opened: Opened): void {
    this.measure(opened)
    while (this.isNearLimit && !opened.store.isEmpty) {
      this.checkpointStep(opened)
      this.measure(opened)
    }
  }

  /** Returns some free pages to the file system. */
  private shrink(opened: Opened): void {
    const { statements } = opened
    const pages = Math.min(vacuumPages, this.reserve.stepBytes / statements.pageBytes, this.surplusPages(statements))
    this.withRoom(opened, () => this.vacuum(opened, pages))
  }

  /** The log will need its pages again. To give them back, SQLite would move other pages and write them once more. */
  private surplusPages(statements: Statements): number {
    const { isDiskFull, partBytes } = this.reserve
    // The program that has filled the disk would take them too.
    if (isDiskFull) return 0
    const kept = Math.min(1.5 * statements.usedBytes, partBytes || this.limits.tailBytes) / statements.pageBytes
    return Math.floor(statements.pragma("freelist_count") - kept)
  }

  /** The number of pages by which the next WAL checkpoint makes the file grow. */
  private missingPages(statements: Statements): number {
    return statements.pragma("page_count") - Math.floor(fs.statSync(this.options.file).size / statements.pageBytes)
  }

  private vacuum({ tables }: Opened, pages: number): void {
    if (pages <= 0) return
    // SQLite frees one page for each row that is read, and Deno's `exec` reads only one row.
    this.guard.database.prepare(`PRAGMA incremental_vacuum(${pages})`).all()
    // The file shrinks only with a WAL checkpoint.
    tables.pagesWritten += pages
  }

  /** Moves SQLite's write-ahead log into the database. */
  private checkpointWalNow(opened: Opened): void {
    const { statements, store, tables } = opened
    if (tables.pagesWritten === 0) return
    const checkpoint = () => this.guard.checkpointWal("PASSIVE")
    this.ifDiskIsFull(checkpoint, () => {
      // The file cannot grow. It need not, if the reserve or the acknowledgements in the log free enough pages.
      this.reserve.release(opened)
      if (statements.pragma("freelist_count") < this.missingPages(statements)) runNow(store.checkpointAll())
      this.vacuum(opened, this.missingPages(statements))
      return checkpoint()
    })
    tables.pagesWritten = 0
  }

  /** On a full disk no file can grow. After a WAL checkpoint, SQLite overwrites the write-ahead log from its start. */
  private withRoom<A>(opened: Opened, work: () => A, smallerWork = work): A {
    const attempt = () => {
      this.reserve.limitGrowth(opened.statements)
      return work()
    }
    const fromReserve = () => {
      this.reserve.release(opened)
      return this.ifDiskIsFull(attempt, smallerWork)
    }
    return this.ifDiskIsFull(attempt, () => {
      this.measure(opened)
      this.checkpointWalNow(opened)
      return this.ifDiskIsFull(attempt, fromReserve)
    })
  }

  private ifDiskIsFull<A>(work: () => A, instead: () => A): A {
    try {
      return work()
    } catch (error) {
      if (storeError("", error).kind !== "full") throw error
    }
    return instead()
  }

  /** Runs work that can wait if it fails: the log keeps all changes, and the next commit tries again. */
  private maintain(work: (opened: Opened) => void): void {
    if (!this.isInPlace) return
    this.logFailure(() => {
      this.guard.use(work)
      this.isMaintenanceFailing = false
    })
  }

  private logFailure(work: () => void): void {
    try {
      work()
    } catch (error) {
      if (this.isMaintenanceFailing) return
      this.isMaintenanceFailing = true
      this.notice("error", `${storeError(this.options.name, error).message} (maintenance)`, {})
    }
  }
}
