// The file of a backup. It is a database of SQLite, in one of two forms:
//
//   copy     a copy of the only store of a node
//   bundle   the files of several stores, cut into the rows of the table `piece`
//
// Both have the table `backup`, which says that the file has all stores of its node. The manifest is a column of
// that table. A restore drops the table, because no config file may stay in a store.
// The file appears only when it is complete, and only its owner can read it.
import { Effect, Schema } from "effect"
import { createHash } from "node:crypto"
import * as fs from "node:fs"
import * as path from "node:path"
import type { DatabaseSync } from "node:sqlite"
import { syncFile, syncFolder } from "../../../base/platform/dataFiles.ts"
import { readJson } from "../../../base/platform/json/readJson.ts"
import { newDatabase } from "../../../base/platform/sqlite.ts"
import { maxWorkers } from "../../../config/workerSettings.ts"
import { storeFailure } from "../../../store/Engine.ts"
import { manifestInName } from "../../../store/migration/backupNames.ts"
import { StoreError } from "../../../store/sqlite/failures.ts"
import { requireSoundPages, requireSoundWal } from "../../../store/sqlite/integrity.ts"
import { attempt } from "../../../store/sqlite/openReader.ts"
import { numberOf, requireStore } from "../../../store/sqlite/schema.ts"
import { bytesIn } from "../../../store/sqlite/Statements.ts"
import { Manifest } from "../Manifest.ts"

/** The bytes "emqb". */
const bundleId = 0x656d_7162

export const pieceBytes = 1024 * 1024

const sha256 = (text: string): string => createHash("sha256").update(text).digest("hex")

/** Turns a backup into a store. The manifest has secrets, so its pages are overwritten. */
export const dropBackupTable = (database: DatabaseSync): void =>
  database.exec("PRAGMA secure_delete = ON; DROP TABLE IF EXISTS backup")

/** Removes a database with the files that SQLite and the engine put beside it. */
export const removeDatabase = (file: string): void => {
  for (const ending of ["", "-journal", "-wal", "-shm", ".lock"]) fs.rmSync(file + ending, { force: true })
}

/** Creates an empty file that is removed when the scope ends. Other users may have access to its directory. */
export const temporaryFile = (file: string, shownAs = file) =>
  Effect.acquireRelease(
    attempt(shownAs, () => {
      removeDatabase(file)
      fs.writeFileSync(file, "", { flag: "wx", mode: 0o600 })
      return file
    }),
    () => Effect.sync(() => removeDatabase(file))
  )

/**
 * The backup gets its name with `finish`. If the scope ends before that, nothing is left. `wasInUse` says that a broker
 * was running on the store.
 */
export const beginBackup = Effect.fnUntraced(function* (to: string) {
  if (fs.existsSync(to)) return yield* Effect.fail(storeFailure("other", `${to}: this file exists already`))
  const unfinished = yield* temporaryFile(`${to}.unfinished`, to)
  const finish = (wasInUse: boolean, manifest: Manifest | undefined) =>
    attempt(to, () => {
      const database = newDatabase(unfinished)
      try {
        const text = manifest === undefined ? null : JSON.stringify(manifest)
        database.exec("CREATE TABLE backup(in_use INTEGER NOT NULL, manifest TEXT, manifest_sha256 TEXT)")
        database.prepare("INSERT INTO backup VALUES(?, ?, ?)").run(Number(wasInUse), text, text && sha256(text))
      } finally {
        database.close()
      }
      syncFile(unfinished)
      fs.renameSync(unfinished, to)
      syncFolder(path.dirname(to))
    })
  return { unfinished, finish }
})

export const beginBundle = Effect.fnUntraced(function* (to: string) {
  const { finish, unfinished } = yield* beginBackup(to)
  let isOpen = true
  const close = (database: DatabaseSync) => {
    if (isOpen) database.close()
    isOpen = false
  }
  const database = yield* Effect.acquireRelease(
    attempt(to, () => newDatabase(unfinished)),
    (database) => Effect.sync(() => close(database))
  )
  const insert = yield* attempt(to, () => {
    database.exec(`PRAGMA application_id = ${bundleId}; PRAGMA journal_mode = MEMORY; PRAGMA synchronous = OFF;
      CREATE TABLE piece(worker INTEGER NOT NULL, position INTEGER NOT NULL, bytes BLOB NOT NULL,
        PRIMARY KEY(worker, position))`)
    return database.prepare("INSERT INTO piece VALUES(?, ?, ?)")
  })
  const written = createHash("sha256")
  const readBack = () => {
    const read = createHash("sha256")
    database.exec("PRAGMA shrink_memory")
    for (const { bytes } of database.prepare("SELECT bytes FROM piece ORDER BY rowid").iterate()) {
      read.update(bytesIn(bytes))
    }
    if (!read.digest().equals(written.digest())) {
      throw new StoreError("damaged", `${to}: it differs from what was written`)
    }
    close(database)
  }
  return {
    /** Adds the bytes that stand at this position in the file of this worker's store. */
    add: (worker: number, position: number, bytes: Uint8Array) =>
      attempt(to, () => {
        insert.run(worker, position, bytes)
        written.update(bytes)
      }),
    finish: (wasInUse: boolean, manifest: Manifest | undefined) =>
      Effect.andThen(attempt(to, readBack), finish(wasInUse, manifest))
  }
})

export type Bundle = Effect.Success<ReturnType<typeof beginBundle>>

export interface Backup {
  /** The workers whose stores it has. */
  readonly workers: ReadonlyArray<number>
  /** False for a plain store without the table `backup`. It may be one of several for the same node. */
  readonly isWholeNode: boolean
  readonly wasInUse: boolean
  /** Writes the database of a worker into an empty file. */
  readonly extract: (worker: number, file: string) => void
}

const openFile = Effect.fnUntraced(function* (file: string) {
  if (!fs.existsSync(file)) return yield* Effect.fail(storeFailure("other", `${file}: there is no store`))
  return yield* Effect.acquireRelease(
    attempt(file, () => newDatabase(file, { readOnly: true })),
    (database) => Effect.sync(() => database.close())
  )
})

const hasBackupTable = (database: DatabaseSync): boolean =>
  database.prepare("SELECT 1 FROM sqlite_master WHERE name = 'backup'").all().length > 0

/** Does not check the stores, so it is quick. */
export const readManifest = Effect.fnUntraced(function* (file: string) {
  const database = yield* openFile(file)
  return yield* attempt(file, (): Manifest | undefined => {
    const [row] = hasBackupTable(database) ? database.prepare("SELECT * FROM backup").all() : []
    const { manifest, manifest_sha256 } = row ?? {}
    if (typeof manifest !== "string") return manifestInName(path.basename(file))
    if (sha256(manifest) !== manifest_sha256) throw new StoreError("damaged", `${file}: its config files are damaged`)
    return Schema.decodeUnknownSync(Manifest)(readJson(manifest))
  })
}, Effect.scoped)

export const openBackup = Effect.fnUntraced(function* (file: string) {
  const database = yield* openFile(file)
  return yield* attempt(file, (): Backup => {
    requireSoundWal(file)
    requireSoundPages(database, file)
    const stores = numberOf(database, "application_id") === bundleId ? ofBundle(database, file) : ofCopy(database, file)
    const isWholeNode = hasBackupTable(database)
    const wasInUse = isWholeNode && database.prepare("SELECT 1 FROM backup WHERE in_use").all().length > 0
    return { ...stores, isWholeNode, wasInUse }
  })
})

const ofCopy = (database: DatabaseSync, name: string): Pick<Backup, "extract" | "workers"> => {
  requireStore(database, name)
  return { workers: [1], extract: (_, file) => void database.prepare("VACUUM INTO ?").run(file) }
}

const ofBundle = (database: DatabaseSync, name: string): Pick<Backup, "extract" | "workers"> => {
  const workers = database.prepare("SELECT DISTINCT worker FROM piece ORDER BY worker").all()
    .map(({ worker }) => Number(worker))
  if (!workers.every((worker) => Number.isInteger(worker) && worker >= 1 && worker <= maxWorkers)) {
    throw new StoreError("damaged", `store ${name}: the file is damaged`)
  }
  const pieces = database.prepare("SELECT bytes FROM piece WHERE worker = ? ORDER BY position")
  const extract = (worker: number, file: string) => {
    const handle = fs.openSync(file, "r+")
    try {
      for (const { bytes } of pieces.iterate(worker)) fs.writeFileSync(handle, bytesIn(bytes))
    } finally {
      fs.closeSync(handle)
    }
  }
  return { workers, extract }
}
