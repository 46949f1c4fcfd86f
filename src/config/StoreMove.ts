// The file in the data directory that says how far the move of a node's stores from SQLite to PostgreSQL has got.
// `emqttd store move` writes it, and the next start does the rest (cli/store/moveStores.ts).
// Invariant: the node uses SQLite while the state is "planned", and never after that.
import { Schema } from "effect"
import { existsSync } from "node:fs"
import * as path from "node:path"
import { readDataFile, replaceDataFile, syncFolder } from "../base/platform/dataFiles.ts"

const StoreMove = Schema.Struct({
  /** "copied": the copies are complete, but still have their tags, and the SQLite files still have their names. */
  state: Schema.Literals(["planned", "copied", "moved"]),
  /** A random text. It tags the copies, so that a repetition deletes nothing else. */
  id: Schema.String,
  /** The database without its password, and the names under which the node has its stores there. */
  target: Schema.String,
  /** Why the last start has not moved the stores. */
  failure: Schema.optionalKey(Schema.String)
})
export type StoreMove = typeof StoreMove.Type

export const moveFile = (dataDir: string): string => path.join(dataDir, "store.move")

/** Throws if the file is damaged. A user who may not enter the data directory finds none. */
export const readMove = (dataDir: string): StoreMove | undefined => {
  const text = existsSync(moveFile(dataDir)) ? readDataFile(moveFile(dataDir)) : undefined
  return text === undefined ? undefined : Schema.decodeUnknownSync(Schema.fromJsonString(StoreMove))(text)
}

/** The file is on disk when this returns. */
export const writeMove = (dataDir: string, move: StoreMove): void => {
  replaceDataFile(moveFile(dataDir), `${JSON.stringify(move, null, 2)}\n`)
  syncFolder(dataDir)
}
