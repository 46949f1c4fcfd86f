// Reads and writes the state of a move to PostgreSQL, and keeps a node from using a SQLite store that has moved.
import { Effect } from "effect"
import { errorMessage } from "../../base/std/errors.ts"
import { moveFile, readMove, type StoreMove, writeMove } from "../../config/StoreMove.ts"
import { type StoreFailure, storeFailure } from "../Engine.ts"

const onMoveFile = <A>(dataDir: string, work: () => A): Effect.Effect<A, StoreFailure> =>
  Effect.try({
    try: work,
    catch: (error) => storeFailure("failing", `${moveFile(dataDir)}: ${errorMessage(error).replace(/\s+/g, " ")}`)
  })

export const loadMove = (dataDir: string) => onMoveFile(dataDir, () => readMove(dataDir))

export const saveMove = (dataDir: string, move: StoreMove) => onMoveFile(dataDir, () => writeMove(dataDir, move))

export const requireNotMoved = Effect.fnUntraced(function* (dataDir: string) {
  const move = yield* loadMove(dataDir)
  if (move === undefined || move.state === "planned") return
  return yield* Effect.fail(storeFailure(
    "other",
    `the store has moved to ${move.target}. Set store.url to that database, and remove store.engine. ` +
      `To begin with an empty SQLite store instead, delete ${moveFile(dataDir)}`
  ))
})
