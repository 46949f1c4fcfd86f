// Saves a database that is still open, but no longer at its path (OpenFiles.ts). Its data would vanish with the process.
// The store takes no commits meanwhile, so the copy has every acknowledged change. Part of the StoreFile.
// Invariant: a file that stands in the place of the database is never changed.
import * as fs from "node:fs"
import * as path from "node:path"
import type { DatabaseSync } from "node:sqlite"
import { createDataFolder, createFreshDataFile, syncFile, syncFolder } from "../../base/platform/dataFiles.ts"
import { tryOr } from "../../base/std/errors.ts"
import { bytesText } from "../../base/std/text.ts"
import { freeBytesAt } from "../Space.ts"
import { StoreError, storeError } from "./failures.ts"
import type { OpenOptions } from "./protocol.ts"
import { numberOf } from "./schema.ts"

/** A copy that fails halfway is not tried more often than this, because it wears the disk. */
const retryMillis = 60_000

const prefixOf = (file: string): string => `${file}.rescued-`

export const isRescueOf = (file: string, copy: string): boolean =>
  path.resolve(copy).startsWith(prefixOf(path.resolve(file))) && copy.endsWith("Z")

/** The copies that earlier runs have left beside a store. */
export const rescuesOf = (file: string): ReadonlyArray<string> => {
  const folder = path.dirname(file)
  return tryOr(() => fs.readdirSync(folder), []).map((name) => path.join(folder, name))
    .filter((copy) => isRescueOf(file, copy))
}

export class Rescue {
  private readonly name: string
  private readonly copy: string
  private isSaved = false
  private triedAt = -Infinity
  /** Why there is no copy. */
  private reason = ""

  constructor({ file, name }: Pick<OpenOptions, "file" | "name">) {
    this.name = name
    this.copy = prefixOf(file) + new Date().toISOString().replaceAll(":", "-")
  }

  /** Returns true if it has written the copy just now. `isLastChance` skips the back-off. */
  save(database: DatabaseSync, isLastChance = false): boolean {
    this.isSaved &&= fs.existsSync(this.copy)
    if (this.isSaved || (!isLastChance && performance.now() - this.triedAt < retryMillis)) return false
    try {
      this.write(database)
      this.isSaved = true
      this.triedAt = -Infinity
    } catch (error) {
      this.reason = storeError(this.copy, error).message
    }
    return this.isSaved
  }

  /** The database is back, so the copy will be outdated. */
  discard(): void {
    if (this.isSaved) fs.rmSync(this.copy, { force: true })
  }

  /** Returns an error that names the cause and the remedy. */
  failure(isMissing: boolean): StoreError {
    const event = isMissing ? "deleted, moved or unmounted" : "replaced by another one"
    const remedy = this.isSaved
      ? `Its data is saved. Put the file back, or stop the broker and run: emqttd store restore ${this.copy}`
      : `Its data is not saved yet (${this.reason}). Correct that or put the file back before you stop the broker`
    return new StoreError("failing", `store ${this.name}: the file was ${event} while the broker ran. ${remedy}`)
  }

  private write(database: DatabaseSync): void {
    const folder = path.dirname(this.copy)
    createDataFolder(folder)
    const pages = numberOf(database, "page_count") - numberOf(database, "freelist_count")
    const bytes = pages * numberOf(database, "page_size")
    if (freeBytesAt(folder) < bytes) throw new StoreError("full", `${folder} needs ${bytesText(bytes)} of free space`)
    const unfinished = `${this.copy}.unfinished`
    createFreshDataFile(unfinished)
    this.triedAt = performance.now()
    try {
      database.prepare("VACUUM INTO ?").run(unfinished)
      syncFile(unfinished)
      fs.renameSync(unfinished, this.copy)
      syncFolder(folder)
    } finally {
      fs.rmSync(unfinished, { force: true })
    }
  }
}
