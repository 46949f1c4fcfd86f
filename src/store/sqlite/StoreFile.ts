// The database of one node, in the writer's thread. It opens and locks the file, runs the LogStore on it, and decides
// when folds, checkpoints and the return of free pages take place.
// Invariant: while it is open, no other process can open the same file for writing. The lock file beside it ensures
// that.
import * as fs from "node:fs"
import type { DatabaseSync } from "node:sqlite"
import type { StoredHighest } from "../Engine.ts"
import type { Read, ReadAnswer } from "../log/LogStore.ts"
import { runNow } from "../log/Tables.ts"
import type { Loss } from "../Loss.ts"
import { troubleOf } from "./failures.ts"
import { GuardedDatabase, type Opened } from "./GuardedDatabase.ts"
import type { Notice, OpenOptions } from "./protocol.ts"
import { requireNoRestore } from "./restoreMark.ts"
import { ownerOnly } from "./ownerOnly.ts"
import type { Statements } from "./Statements.ts"
import { takeLock } from "./takeLock.ts"

/**
 * A checkpoint is due when SQLite's write-ahead log has this many pages, which is 4 MiB. It is then overwritten, and that
 * syncs faster than a file that grows.
 */
const checkpointPages = 1024
/** The first checkpoint comes earlier, because a new write-ahead log has no room that it could use again. */
const firstCheckpointPages = 64
/** Number of free pages that one maintenance step returns to the file system. */
const vacuumPages = 256
/** From this part of `store.max_size` on, each commit is folded at once. So the size has no finished messages in it. */
const nearlyFull = 0.9

export class StoreFile {
  private readonly options: OpenOptions
  private readonly notice: Notice
  private readonly lock: DatabaseSync
  private readonly guard: GuardedDatabase
  /** The size after the last commit or step of maintenance. */
  private usedBytes = 0
  private checkpointAt = firstCheckpointPages
  /** Only the first failure of maintenance is logged, until it succeeds again. */
  private isMaintenanceFailing = false

  constructor(options: OpenOptions, notice: Notice, onLoss: (loss: Loss) => void = () => {}) {
    this.options = options
    this.notice = notice
    this.lock = takeLock(options)
    try {
      requireNoRestore(options)
      ownerOnly(options.file)
      this.guard = new GuardedDatabase(options, notice, onLoss)
      this.guard.use(() => {})
    } catch (error) {
      this.lock.close()
      throw troubleOf(options.name, error)
    }
    // The sessions are read next, which is quicker without a tail.
    this.maintain(({ store }) => runNow(store.foldAll()))
    this.usedBytes = this.guard.use(({ statements }) => statements.usedBytes)
  }

  highest(): StoredHighest {
    return this.guard.use(({ store }) => store.highest)
  }

  /** Returns the size of the used pages in bytes. Call `afterCommit` when the answer has been sent. */
  commit(batch: Uint8Array): number {
    this.withRoom(({ store }) => {
      while (store.isFull) runNow(store.foldStep())
      runNow(store.append(batch))
    })
    // Far from the limit an estimate is enough, and the acknowledgements need not wait for the exact size.
    const used = this.usedBytes + batch.length
    if (used < this.options.maxBytes * nearlyFull) return used
    this.maintain(({ store }) => runNow(store.foldAll()))
    return this.guard.use(({ statements }) => statements.usedBytes)
  }

  /** Does the work that no acknowledgement has to wait for. */
  afterCommit(): void {
    this.maintain((opened) => {
      const { statements, store, tables } = opened
      store.catchUp()
      this.usedBytes = statements.usedBytes
      if (tables.pagesWritten >= this.checkpointAt) {
        this.checkpointAt = checkpointPages
        this.checkpointNow(opened)
      } else if (store.isFoldDue) runNow(store.foldStep())
    })
  }

  read(request: Read): ReadAnswer {
    return this.guard.use(({ store }) => runNow(store.read(request)))
  }

  /** Does a step of a fold, or returns free pages to the file system. Returns true if there is more to do. */
  tidy(): boolean {
    return this.withRoom((opened) => {
      const { statements, store } = opened
      const isFolding = store.isWorthFolding
      if (isFolding) runNow(store.foldStep())
      else this.vacuum(opened, Math.min(vacuumPages, this.surplusPages(statements)))
      this.checkpointNow(opened)
      this.usedBytes = statements.usedBytes
      return isFolding || this.surplusPages(statements) > 0
    })
  }

  checkpoint(): void {
    this.maintain((opened) => this.checkpointNow(opened))
  }

  /**
   * Lets the file grow to the size of the database. If another program fills the disk before that, no checkpoint is
   * possible, and so the write-ahead log has no room for connects and acknowledgements.
   */
  claimSpace(): void {
    this.maintain((opened) => {
      if (this.missingPages(opened.statements) > 0) this.checkpointNow(opened)
    })
  }

  /** Leaves an empty log, so the next start has nothing to replay. */
  close(): void {
    this.maintain((opened) => {
      runNow(opened.store.foldAll())
      const free = opened.statements.pragma("freelist_count")
      if (free <= 4 * vacuumPages) this.vacuum(opened, free)
    })
    try {
      this.guard.close()
    } finally {
      this.lock.close()
    }
  }

  /** The log will need its pages again. To give them back, SQLite would move other pages and write them once more. */
  private surplusPages(statements: Statements): number {
    const kept = Math.min(1.5 * statements.usedBytes, this.options.limits.tailBytes) / statements.pageBytes
    return Math.floor(statements.pragma("freelist_count") - kept)
  }

  /** The number of pages by which the next checkpoint makes the file grow. */
  private missingPages(statements: Statements): number {
    return statements.pragma("page_count") - Math.floor(fs.statSync(this.options.file).size / statements.pageBytes)
  }

  private vacuum({ tables }: Opened, pages: number): void {
    if (pages <= 0) return
    // SQLite frees one page for each row that is read, and Deno's `exec` reads only one row.
    this.guard.database.prepare(`PRAGMA incremental_vacuum(${pages})`).all()
    // The file shrinks only with a checkpoint.
    tables.pagesWritten += pages
  }

  /** Moves SQLite's write-ahead log into the database. */
  private checkpointNow(opened: Opened): void {
    const { statements, store, tables } = opened
    if (tables.pagesWritten === 0) return
    const checkpoint = () => this.guard.database.prepare("PRAGMA wal_checkpoint(PASSIVE)").get()
    this.ifDiskIsFull(checkpoint, () => {
      // The file cannot grow. It need not, if the log has acknowledgements that free enough pages.
      runNow(store.foldAll())
      this.vacuum(opened, this.missingPages(statements))
    })
    tables.pagesWritten = 0
  }

  /** On a full disk the write-ahead log cannot grow. After a checkpoint, SQLite overwrites it from its start. */
  private withRoom<A>(work: (opened: Opened) => A): A {
    return this.guard.use((opened) => this.ifDiskIsFull(() => work(opened), () => this.checkpointNow(opened)))
  }

  /** If `work` finds the disk full, it runs once more after `makeRoom`. */
  private ifDiskIsFull<A>(work: () => A, makeRoom: () => void): A {
    try {
      return work()
    } catch (error) {
      if (troubleOf("", error).kind !== "full") throw error
    }
    makeRoom()
    return work()
  }

  /** Runs work that can wait if it fails: the log keeps all changes, and the next commit tries again. */
  private maintain(work: (opened: Opened) => void): void {
    try {
      this.guard.use(work)
      this.isMaintenanceFailing = false
    } catch (error) {
      if (this.isMaintenanceFailing) return
      this.isMaintenanceFailing = true
      this.notice("error", `${troubleOf(this.options.name, error).message} (maintenance)`, {})
    }
  }
}
