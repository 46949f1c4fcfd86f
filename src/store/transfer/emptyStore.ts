// Says whether a store is empty, and empties a store whose content is elsewhere now.
import { Effect } from "effect"
import { eachRecord, eachRetained, eachSession } from "../eachRecord.ts"
import { type Engine, growingChanges, type StoreFailure, type StoreReader } from "../Engine.ts"
import { curveKind } from "../StoredState.ts"
import { provenanceKind, storedMemberKind } from "../workers/storedMember.ts"

/** A store that only knows its own name, cluster and curves counts as empty. */
export const isEmpty = Effect.fnUntraced(function* (
  store: Pick<Engine, "readRetained" | "readSessions" | "recordKinds">
): Effect.fn.Return<boolean, StoreFailure> {
  return (yield* store.recordKinds).every((kind) => [storedMemberKind, provenanceKind, curveKind].includes(kind)) &&
    (yield* store.readSessions(0, 1)).length === 0 &&
    (yield* store.readRetained("", 1)).length === 0
})

/** A damaged store may only look empty. */
export const mayHaveData = Effect.fnUntraced(function* (reader: StoreReader) {
  return !(yield* isEmpty(reader)) || reader.damaged.size > 0 || (yield* reader.errors).length > 0
})

/**
 * Deletes everything in one commit. The store keeps its highest numbers, because other nodes may remember the numbers
 * of its sessions.
 */
export const emptyStore = Effect.fnUntraced(function* (engine: Engine, now: number) {
  const changes = growingChanges()
  yield* eachSession(engine, ({ row }) => changes.sessionsEnded.push(row.session))
  yield* eachRetained(engine, ({ topic }) => changes.retained.push({ topic, message: null }))
  for (const kind of yield* engine.recordKinds) {
    yield* eachRecord(engine, kind, ({ key }) => changes.records.push({ kind, key, value: null }))
  }
  yield* engine.commit(changes, now)
  yield* Effect.repeat(engine.tidy, { while: (hasMore) => hasMore })
})
