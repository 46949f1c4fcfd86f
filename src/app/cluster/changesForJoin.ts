// Works out the commit after which a foreign node may join: it removes the records that a cluster shares, or lets them
// lose against those of the cluster. Sessions and messages stay.
// No tombstone remains, so the node deletes nothing in the cluster.
import { Effect } from "effect"
import { noProvenance, provenanceRecord } from "../../cluster/membership/Provenance.ts"
import { losingTimestampOf, recordTimeKind } from "../../cluster/replicas/RecordReplica.ts"
import { retainedTimeKind } from "../../cluster/replicas/RetainedReplica.ts"
import { timestampOf } from "../../cluster/replicas/Timestamps.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import { type Changes, type Engine, noChanges, type RecordRow, type StoreFailure } from "../../store/Engine.ts"
import type { Merge } from "../../store/RecordKind.ts"
import { provenanceKind } from "../../store/workers/storedMember.ts"
import { recordKinds } from "../recordKinds.ts"

export const archivedKinds = [...recordKinds.map(({ name }) => name), recordTimeKind, provenanceKind]

export const changesForJoin = Effect.fnUntraced(function* (
  store: Pick<Engine, "readRecords">,
  merge?: Merge
): Effect.fn.Return<Changes, StoreFailure> {
  const rows: Array<RecordRow> = []
  for (const kind of archivedKinds) yield* eachRecord(store, kind, (row) => rows.push(row))
  yield* eachRecord(store, retainedTimeKind, (row) => timestampOf(row.value)?.deleted && rows.push(row))
  const kept = recordKinds.flatMap(({ join, name }) => join.kept(rows.filter(({ kind }) => kind === name), merge))
  const changes = [
    ...rows.map((row) => ({ ...row, value: null })),
    provenanceRecord(merge === undefined ? noProvenance : { ...noProvenance, accepts: "all" }),
    ...kept.flatMap((row) => merge === undefined ? row : [row, losingTimestampOf(row, merge.time)])
  ]
  return { ...noChanges, records: [...new Map(changes.map((row) => [`${row.kind}\n${row.key}`, row])).values()] }
})
