// The disk space that keeps a store writable on a full disk. Another program could take any byte that is given back, so
// the reserve is inside the store's own files. It has three parts of the same size: the length of the write-ahead log,
// a ballast of rows of zeros whose deletion makes free pages, and a margin that new messages leave free. Part of the
// StoreFile. On a disk with much free space, only the write-ahead log is padded, once in a run.
import * as fs from "node:fs"
import { ownUser } from "../../base/platform/dataFiles.ts"
import { freeBytesAt, reservePartOf, reserveParts } from "../Space.ts"
import type { Opened } from "./GuardedDatabase.ts"
import type { Statements } from "./Statements.ts"
import { growWal, walBytes } from "./walSpace.ts"

const roomyBytes = 1024 * 1024 * 1024
/** The commits between two WAL checkpoints, and a checkpoint of the LogStore. */
const paddedWalBytes = 6 * 1024 * 1024
/** A smaller store has hardly anything that a checkpoint could free. */
const paddedFromBytes = 128 * 1024
const rowBytes = 64 * 1024
/** These pages may exist only in the write-ahead log. So a store without a free page can still record a deletion. */
const overdraftPages = 32
/** SQLite's default for `max_page_count`. */
const maxPages = 0xffff_fffe

export class Reserve {
  /** The size of each part. 0 until the disk gets tight. It never shrinks in a run. */
  partBytes = 0
  /** The size of the rows of zeros. */
  heldBytes = 0
  /** By how much the store may grow beside a complete reserve. Negative if it has used some of the reserve. */
  roomBytes = Infinity
  /** This store's share of the free space. */
  private freeBytes = Infinity
  readonly file: string
  private readonly stores: number | undefined

  /** `stores` share the disk. Undefined: the disk is not watched. */
  constructor(file: string, stores: number | undefined) {
    // The WAL is beside the target of a symbolic link.
    this.file = fs.realpathSync(file)
    this.stores = stores
  }

  /** The most that one transaction should write, so that some of them fit into the reserve. */
  get stepBytes(): number {
    return this.partBytes / 4 || Infinity
  }

  get isLow(): boolean {
    return this.roomBytes < -1.5 * this.partBytes
  }

  get isContended(): boolean {
    return this.partBytes > 0 && this.stores !== 1
  }

  get isDiskFull(): boolean {
    return this.freeBytes < this.partBytes / 4
  }

  measure(statements: Statements): void {
    const { file, stores } = this
    if (stores === undefined) return
    this.freeBytes = freeBytesAt(file) / stores
    this.heldBytes = rowBytes * countRows(statements)
    const reachable = fs.statSync(file).size + this.freeBytes
    const wal = walBytes(file)
    if (this.freeBytes * stores < roomyBytes) {
      this.partBytes = Math.max(this.partBytes, this.heldBytes, reservePartOf(reachable + wal))
    }
    const { heldBytes, partBytes } = this
    this.roomBytes = reachable - statements.usedBytes + heldBytes + Math.min(wal, partBytes) - reserveParts * partBytes
  }

  /**
   * Makes a write fail if the disk cannot hold its new pages. Otherwise it would succeed in the write-ahead log, and
   * each later WAL checkpoint would fail.
   */
  limitGrowth(statements: Statements): void {
    if (this.partBytes === 0) return
    // ext4 keeps some blocks for root.
    const free = freeBytesAt(this.file, ownUser() === 0 ? "bfree" : "bavail")
    const pages = Math.floor((fs.statSync(this.file).size + free) / statements.pageBytes)
    statements.exec(`PRAGMA max_page_count = ${Math.min(pages + overdraftPages, maxPages)}`)
  }

  /** Adds a piece of what is missing. Returns false if the reserve is complete, or if there is no room. */
  grow({ statements, tables }: Opened): boolean {
    const { file, partBytes } = this
    if (partBytes === 0) return false
    const padding = Math.floor(Math.min(partBytes - walBytes(file), this.freeBytes / 2))
    if (padding > 0 && !this.isDiskFull) {
      growWal(file, padding)
      return true
    }
    const bytes = Math.min(partBytes - this.heldBytes, this.stepBytes)
    if (bytes <= 0 || this.roomBytes < -partBytes / 2) return false
    statements.transaction(() => {
      statements.exec("CREATE TABLE IF NOT EXISTS reserve(id INTEGER PRIMARY KEY, body BLOB NOT NULL)")
      for (let at = 0; at < bytes; at += rowBytes) {
        statements.run(`INSERT INTO reserve VALUES(NULL, zeroblob(${rowBytes}))`)
      }
    })
    tables.pagesWritten += bytes / statements.pageBytes
    return true
  }

  /** A roomy disk can fill at once. The write-ahead log of a quiet store would then be too short for a checkpoint. */
  padWal(fileBytes: number): void {
    if (this.partBytes > 0 || fileBytes < paddedFromBytes) return
    const missing = paddedWalBytes - walBytes(this.file)
    if (missing > 0) growWal(this.file, missing)
  }

  /** Turns the rows into free pages. */
  release({ statements, tables }: Opened): void {
    if (countRows(statements) === 0) return
    statements.run("DELETE FROM reserve")
    tables.pagesWritten++
    this.heldBytes = 0
  }
}

const countRows = (statements: Statements): number =>
  statements.all("SELECT 1 FROM sqlite_master WHERE name = 'reserve'").length === 0
    ? 0
    : Number(statements.all("SELECT max(id) AS last FROM reserve")[0]?.["last"])
