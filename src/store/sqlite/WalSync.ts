// Syncs a commit with fdatasync. The SQLite of the runtimes only calls fsync, which also writes the modification time
// of the write-ahead log through the journal of the file system. That is more than half of a small commit.
// After a failed sync, Linux counts the pages as written, and SQLite believes in its commit. So this keeps their bytes.
// Invariant: nothing else is written to the database until `repair` has brought these bytes to the disk.
import * as fs from "node:fs"
import { tryOr } from "../../base/std/errors.ts"
import { type Frame, pageBytes, readAt, scanWal } from "./pages/scanWal.ts"
import type { Statements } from "./Statements.ts"

/** From <linux/magic.h>. Other file systems may drop the pages of a failed write from their cache. */
const ext4 = 0xef53

export class WalSync {
  private readonly statements: Statements
  /** SQLite has no lock on its log, so closing this handle releases none. */
  private readonly handle: number
  /** True from a failed sync until `repair` succeeds. */
  needsRepair = false
  private unsynced: { readonly position: number; readonly bytes: Buffer } | undefined

  private constructor(statements: Statements, handle: number) {
    this.statements = statements
    this.handle = handle
  }

  /** `file` is the real path of an open database with `synchronous = FULL`. Undefined: SQLite has to sync by itself. */
  static open(statements: Statements, file: string): WalSync | undefined {
    // Deno may lack the permission for statfs.
    if (process.platform !== "linux" || tryOr(() => fs.statfsSync(file).type, undefined) !== ext4) return undefined
    return new WalSync(statements, fs.openSync(`${file}-wal`, fs.constants.O_RDWR | fs.constants.O_NOFOLLOW))
  }

  /** Runs one transaction, and syncs it. SQLite still syncs the header and the directory of a new log. */
  commit(transaction: () => void): void {
    this.statements.exec("PRAGMA synchronous = NORMAL")
    try {
      transaction()
    } finally {
      this.statements.exec("PRAGMA synchronous = FULL")
    }
    try {
      fs.fdatasyncSync(this.handle)
    } catch (error) {
      this.needsRepair = true
      this.unsynced = this.readLastCommit()
      throw error
    }
  }

  /** Writes the commit again whose sync has failed. Throws while the disk still fails. */
  repair(): void {
    if (!this.needsRepair) return
    const { bytes, position } = this.unsynced ??= this.readLastCommit()
    for (let at = 0; at < bytes.length;) at += fs.writeSync(this.handle, bytes, at, bytes.length - at, position + at)
    fs.fdatasyncSync(this.handle)
    this.needsRepair = false
    this.unsynced = undefined
  }

  close(): void {
    fs.closeSync(this.handle)
  }

  private readLastCommit() {
    const { frames } = scanWal(this.handle, false)
    const before = frames.slice(0, -1).findLast(({ pageCount }) => pageCount > 0)
    const [position, end] = [endOf(before), endOf(frames.at(-1))]
    return { position, bytes: readAt(this.handle, position, Buffer.alloc(end - position)) }
  }
}

const endOf = (frame: Frame | undefined): number => frame === undefined ? 0 : frame.position + pageBytes
