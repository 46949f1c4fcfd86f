// Says whether a store is empty, and empties a store whose content is elsewhere now.
import { Effect } from "effect"
import { eachRecord, eachRetained, eachSession } from "../eachRecord.ts"
import { type Engine, growingChanges, type StoreFailure, type StoreReader } from "../Engine.ts"
import { backlogKind, replicationKind } from "../replication/records.ts"
import { rewindKind } from "../Rewind.ts"
import {
  alertRecordKind,
  budgetKind,
  curveKind,
  deviceRecordKind,
  notificationLogKind,
  pluginScopeKind,
  trafficKind,
  upgradeKind,
  usageStoreKind,
  watchedTopicsKind,
  watchStateKind
} from "../StoredState.ts"
import { provenanceKind, storedMemberKind, versionKind } from "../workers/storedMember.ts"

const aboutTheNode = [
  storedMemberKind,
  replicationKind,
  backlogKind,
  provenanceKind,
  versionKind,
  watchStateKind,
  watchedTopicsKind,
  curveKind,
  budgetKind,
  pluginScopeKind,
  upgradeKind,
  usageStoreKind,
  notificationLogKind,
  alertRecordKind,
  rewindKind,
  deviceRecordKind,
  trafficKind
]

/** A store whose records only describe its node counts as empty. */
export const isEmpty = Effect.fnUntraced(function* (
  store: Pick<Engine, "readRetained" | "readSessions" | "recordKinds">
): Effect.fn.Return<boolean, StoreFailure> {
  return (yield* store.recordKinds).every((kind) => aboutTheNode.includes(kind)) &&
    (yield* store.readSessions(0, 1)).length === 0 &&
    (yield* store.readRetained("", 1)).length === 0
})

/** A damaged store may only look empty, and an alert may be the only record of a loss. Devices count too. */
export const mayHaveData = Effect.fnUntraced(function* (reader: StoreReader) {
  if (
    (yield* reader.recordKinds).some((kind) =>
      [alertRecordKind, rewindKind, deviceRecordKind, trafficKind].includes(kind)
    )
  ) {
    return true
  }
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
