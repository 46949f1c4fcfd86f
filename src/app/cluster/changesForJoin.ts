// Works out the commit after which a foreign node may join: it removes the records that a cluster shares, or lets them
// lose against those of the cluster. Sessions and messages stay.
// No tombstone remains, so the node deletes nothing in the cluster.
import { Effect } from "effect"
import { clientCertificateKind, isRevocationKey } from "../../access/certificates/ClientCertificates.ts"
import { rankedLast, ruleKind } from "../../access/rules/RuleDatabase.ts"
import { noProvenance, provenanceRecord } from "../../cluster/membership/Provenance.ts"
import { losingTimestampOf, recordTimeKind } from "../../cluster/replicas/RecordReplica.ts"
import { retainedTimeKind } from "../../cluster/replicas/RetainedReplica.ts"
import { timestampOf } from "../../cluster/replicas/Timestamps.ts"
import { uploadKind } from "../../config/guard/filesFolder.ts"
import { noRevision, recordOf, revisionAfter, revisionKind, withLineage } from "../../config/stored/Revision.ts"
import { isCaName } from "../../listener/certificates/issueCertificate.ts"
import { isAccountName, joinedAccountName } from "../../listener/renewedCertificates.ts"
import { readLatestRevision } from "../../manage/config/stored/Revisions.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import { type Changes, type Engine, noChanges, type RecordRow, type StoreFailure } from "../../store/Engine.ts"
import { provenanceKind } from "../../store/workers/storedMember.ts"
import { replicatedKinds } from "./replicatedKinds.ts"

const mergedByKey = replicatedKinds.flatMap<string>(({ isMergedByKey, kind }) => isMergedByKey ? kind : [])
const otherKinds = replicatedKinds.flatMap(({ isMergedByKey, kind }) => isMergedByKey ? [] : kind)
export const archivedKinds = [...mergedByKey, ...otherKinds, recordTimeKind, provenanceKind]

export const isCa = ({ key, kind }: Pick<RecordRow, "key" | "kind">): boolean => kind === uploadKind && isCaName(key)

/** `merge` has the name of the node and the time, in ms since 1970. Without it, only revocations are kept. */
export const changesForJoin = Effect.fnUntraced(function* (
  store: Pick<Engine, "readRecords">,
  merge?: { readonly node: string; readonly time: number }
): Effect.fn.Return<Changes, StoreFailure> {
  const rows: Array<RecordRow> = []
  for (const kind of archivedKinds) yield* eachRecord(store, kind, (row) => rows.push(row))
  yield* eachRecord(store, retainedTimeKind, (row) => timestampOf(row.value)?.deleted && rows.push(row))
  const written = [provenanceRecord(merge === undefined ? noProvenance : { ...noProvenance, accepts: "all" })]
  // The settings file of the node may still trust its former CA for clients.
  for (const row of rows) if (row.kind === clientCertificateKind && isRevocationKey(row.key)) written.push(row)
  if (merge !== undefined) {
    // With a second CA, the cluster might sign its next certificate with one that its clients do not trust.
    const kept = rows.filter((row) => mergedByKey.includes(row.kind) && !isCa(row)).map((row) =>
      // The key of an external account works only once, so the cluster keeps its ACME account, or else needs this one.
      row.kind === uploadKind && isAccountName(row.key) ? { ...row, key: joinedAccountName(row.key, merge.time) } : row
    )
    const rules = rankedLast(rows.filter(({ kind }) => kind === ruleKind), merge.time)
    for (const row of [...kept, ...rules]) written.push(row, losingTimestampOf(row, merge.time))
    const { values } = yield* readLatestRevision(store)
    const made = revisionAfter(noRevision, { ...merge, author: "emqttd store prepare-join", settles: [], values })
    // Edits with the number 0 lose against each edit of the cluster.
    const revision = { ...withLineage({ ...made, number: 0 }, noRevision), number: 1 }
    if (values.size > 0) written.push({ kind: revisionKind, key: revision.id, value: recordOf(revision) })
  }
  const changes = [...rows.map((row) => ({ ...row, value: null })), ...written]
  return { ...noChanges, records: [...new Map(changes.map((row) => [`${row.kind}\n${row.key}`, row])).values()] }
})
