// The mark beside a store that a cluster has adopted, and the folders in which a node keeps such stores for export.
// Invariant: a node never opens a marked store as its own. It moves the store into a folder first.
import { Effect, Option, Schema } from "effect"
import * as fs from "node:fs"
import * as path from "node:path"
import { createDataFolder, readDataFile, replaceDataFile, syncFolder } from "../../base/platform/dataFiles.ts"
import { readJson } from "../../base/platform/json/readJson.ts"
import type { StoreFailure } from "../Engine.ts"
import { storeFile } from "../openEngine.ts"
import { readStoredMember, storeIdOf } from "../workers/storedMember.ts"
import { attempt, openSqliteReader } from "./openReader.ts"
import { takeLock } from "./takeLock.ts"

/** The fields are `name` and `copy` of the adoption. `copy` is "" if another copy was adopted. */
const Mark = Schema.Struct({ store: Schema.String, copy: Schema.String })
type Mark = typeof Mark.Type

const markOf = (directory: string): string => `${storeFile(directory)}.adopted`
const folderPrefix = "adopted-"
const decode = Schema.decodeUnknownOption(Mark)

export const readAdoptedMark = (directory: string): Effect.Effect<Mark | undefined, StoreFailure> =>
  attempt(markOf(directory), () => Option.getOrUndefined(decode(readJson(readDataFile(markOf(directory)) ?? "null"))))

export const markAdopted = (directory: string, mark: Mark): Effect.Effect<void, StoreFailure> =>
  attempt(markOf(directory), () => {
    replaceDataFile(markOf(directory), JSON.stringify(mark))
    syncFolder(directory)
  })

/** Returns the folder into which it has moved the store of this data directory, if that store is marked. */
export const setAsideIfAdopted = Effect.fnUntraced(function* (directory: string) {
  const [file, unfinished] = [storeFile(directory), path.join(directory, "adopted.moving")]
  if (!fs.existsSync(unfinished)) {
    if (!fs.existsSync(markOf(directory))) return undefined
    if (yield* isReplaced(directory)) return void (yield* attempt(file, () => fs.rmSync(markOf(directory))))
  }
  const folder = path.join(directory, folderPrefix + new Date().toISOString().replaceAll(":", "-"))
  yield* Effect.acquireRelease(
    attempt(file, () => takeLock({ file, name: file })),
    (lock) => Effect.sync(() => lock.close())
  )
  return yield* attempt(file, () => {
    createDataFolder(unfinished)
    syncFolder(directory)
    for (const suffix of ["", "-wal", "-shm", ".used", ".adopted"]) {
      if (fs.existsSync(file + suffix)) fs.renameSync(file + suffix, storeFile(unfinished) + suffix)
    }
    syncFolder(unfinished)
    fs.renameSync(unfinished, folder)
    syncFolder(directory)
    return folder
  })
}, Effect.scoped)

/** True if the operator has deleted the marked store, or has restored a backup in its place. */
const isReplaced = Effect.fnUntraced(function* (directory: string) {
  if (!fs.existsSync(storeFile(directory))) return true
  const mark = yield* readAdoptedMark(directory)
  const member = yield* Effect.flatMap(openSqliteReader(storeFile(directory)), readStoredMember)
  return mark !== undefined && (member === undefined || storeIdOf(member) !== mark.store)
}, Effect.scoped)

export const foldersSetAside = (directory: string): Effect.Effect<ReadonlyArray<string>, StoreFailure> =>
  attempt(directory, () =>
    fs.readdirSync(directory).filter((name) => name.startsWith(folderPrefix))
      .map((name) => path.resolve(directory, name)).filter((folder) => fs.existsSync(storeFile(folder))))
