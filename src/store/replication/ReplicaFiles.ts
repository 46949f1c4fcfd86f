// The replicas on the disk of their holder. Each is an ordinary SQLite store in a folder of `replicas/`, so the commands
// of `emqttd store` read it. A mark beside the store names its owner.
// Invariant: only a folder without a mark is an unfinished snapshot, and only such a folder is deleted unasked.
import { Effect, Option, Schema } from "effect"
import { randomBytes } from "node:crypto"
import * as fs from "node:fs"
import * as path from "node:path"
import { createDataFolder, readDataFile, replaceDataFile, syncFolder } from "../../base/platform/dataFiles.ts"
import { errorCode, errorMessage } from "../../base/std/errors.ts"
import { type OpenEngine, type StoreFailure, storeFailure } from "../Engine.ts"
import { storeFile } from "../openEngine.ts"
import { freeBytesAt } from "../Space.ts"
import { openSqlite, type SqliteOptions } from "../sqlite/SqliteEngine.ts"

const Mark = Schema.Struct({
  owner: Schema.String,
  /** An adoption has begun. The replica takes no commit of its owner any more. */
  isSealed: Schema.Boolean,
  /** It has lost rows, so it cannot be continued. */
  isDamaged: Schema.Boolean
})
export type Mark = typeof Mark.Type

type Done = Effect.Effect<void, StoreFailure>

/** The simulator has an implementation too. */
export interface ReplicaFiles {
  /** For the start. It deletes unfinished snapshots. */
  readonly list: Effect.Effect<ReadonlyArray<Mark & { readonly folder: string }>, StoreFailure>
  create(owner: string): Effect.Effect<string, StoreFailure>
  open(folder: string): OpenEngine
  mark(folder: string, mark: Mark): Done
  remove(folder: string): Done
  /** Moves a replica to where only the operator deletes it. */
  setAside(folder: string): Done
  readonly listAside: Effect.Effect<ReadonlyArray<string>, StoreFailure>
  freeBytes(): number
}

/** A replica serves no reads. So its log and its page cache each get only this much memory. */
const cacheBytes = 8 * 1024 * 1024

const decodeMark = Schema.decodeUnknownOption(Schema.fromJsonString(Mark))
const markFile = (folder: string) => path.join(folder, "replica.json")

const failure = (error: unknown) =>
  storeFailure(errorCode(error) === "ENOSPC" ? "full" : "failing", errorMessage(error))
const attempt = <A>(work: () => A) => Effect.try({ try: work, catch: failure })

const foldersIn = (parent: string): ReadonlyArray<string> =>
  !fs.existsSync(parent) ? [] : fs.readdirSync(parent, { withFileTypes: true })
    .flatMap((entry) => entry.isDirectory() ? path.join(parent, entry.name) : [])

const [heldFolder, asideFolder] = ["replicas", "replicas-set-aside"]

/** Gives the replicas of a former worker to one that stays. Neither may run. */
export const moveReplicas = (fromDir: string, toDir: string): Done =>
  attempt(() => {
    for (const parent of [heldFolder, asideFolder]) {
      for (const folder of foldersIn(path.join(fromDir, parent))) moveInto(path.join(toDir, parent), folder)
    }
  })

const moveInto = (parent: string, folder: string): void => {
  createDataFolder(parent)
  fs.renameSync(folder, path.join(parent, path.basename(folder)))
  syncFolder(parent)
}

export const replicaFiles = (
  dataDir: string,
  options: Pick<SqliteOptions, "durability" | "log" | "savesMemory">
): ReplicaFiles => {
  const [held, aside] = [path.join(dataDir, heldFolder), path.join(dataDir, asideFolder)]
  const remove = (folder: string) =>
    Effect.tryPromise({
      try: async () => {
        // A crash must not leave a mark beside a part of the store.
        await fs.promises.rm(markFile(folder), { force: true })
        await fs.promises.rm(folder, { recursive: true, force: true })
      },
      catch: failure
    })
  const setAside = (folder: string) => attempt(() => moveInto(aside, folder))
  const list = Effect.gen(function* () {
    const found: Array<Mark & { readonly folder: string }> = []
    for (const folder of yield* attempt(() => foldersIn(held))) {
      const text = yield* attempt(() => readDataFile(markFile(folder)))
      const mark = Option.getOrUndefined(decodeMark(text))
      if (mark !== undefined) found.push({ ...mark, folder })
      else yield* text === undefined ? remove(folder) : setAside(folder)
    }
    return found
  })
  return {
    list,
    create: (owner) =>
      attempt(() => {
        const name = `${owner.replace(/[^\w@.-]/g, "_").slice(0, 80)}-${randomBytes(4).toString("hex")}`
        createDataFolder(held)
        createDataFolder(path.join(held, name))
        return path.join(held, name)
      }),
    open: (folder) => openSqlite({ ...options, file: storeFile(folder), cacheBytes }),
    mark: (folder, { isDamaged, isSealed, owner }) =>
      attempt(() => {
        replaceDataFile(markFile(folder), JSON.stringify({ owner, isSealed, isDamaged }))
        for (const one of [folder, held, dataDir]) syncFolder(one)
      }),
    remove,
    setAside,
    listAside: attempt(() => foldersIn(aside)),
    freeBytes: () => freeBytesAt(dataDir)
  }
}
