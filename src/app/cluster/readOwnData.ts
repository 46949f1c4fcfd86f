// Finds out at a start where the replicated records of this node come from. A node without a cluster records nothing.
// So data without a provenance is from before the cluster, unless the store names other members.
import { Effect } from "effect"
import { createHash } from "node:crypto"
import { join } from "node:path"
import type { OwnData } from "../../cluster/membership/JoinGuard.ts"
import {
  noProvenance,
  type Provenance,
  provenanceOf,
  provenanceRecord,
  wasMember
} from "../../cluster/membership/Provenance.ts"
import { recordTimeKind, splitKey } from "../../cluster/replicas/RecordReplica.ts"
import { timestampOf, type Timestamps } from "../../cluster/replicas/Timestamps.ts"
import type { Settings } from "../../config/Settings.ts"
import { nodeOfWorker } from "../../config/workerSettings.ts"
import { readRevisions } from "../../manage/config/stored/Revisions.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import type { Engine, RecordRow, StoreFailure } from "../../store/Engine.ts"
import { wasInCluster } from "../../store/migration/wasInCluster.ts"
import { recordState } from "../../store/StoredState.ts"
import { provenanceKind } from "../../store/workers/storedMember.ts"
import { recordKinds } from "../recordKinds.ts"
import type { DurableStore } from "../store/openStore.ts"
import { formerStanding } from "../upgrade/formerHandshake.ts"
import type { ReplicatedParts } from "./startReplication.ts"

type Reader = Pick<Engine, "readRecords">

const emptyStore: Reader = { readRecords: () => Effect.succeed([]) }
const kindNames = recordKinds.map(({ name }) => name)
/** An origin is made from these kinds, so their order never changes. Other kinds count only in a store without these. */
const originKinds = ["user", "rule", "api_key", "account"]

const needsConsent = (kind: string, key: string): boolean =>
  recordKinds.find(({ name }) => name === kind)?.join.needsConsent(key) === true

/** A tombstone counts too, because it would delete the cluster's record with that key. */
const isOwnData = ({ key, kind, value }: RecordRow): boolean =>
  kind === recordTimeKind
    ? timestampOf(value)?.deleted === true && needsConsent(...splitKey(key))
    : needsConsent(kind, key)

export interface DataAtStart extends OwnData {
  readonly isEmpty: boolean
  /** True if the node is no member yet, and will take the records of the cluster that it finds. */
  readonly isJoining: boolean
}

/** Returns undefined if the cluster consists of the workers of one node. */
export const readOwnData = Effect.fnUntraced(function* (
  settings: Settings,
  store: DurableStore,
  { removals }: ReplicatedParts,
  timestamps: Timestamps
): Effect.fn.Return<DataAtStart | undefined, StoreFailure> {
  const { engine = emptyStore, journal } = store
  const { name, worker } = settings.node
  // This reports a damaged record. The store then counts as one without a provenance.
  yield* recordState(store, { [provenanceKind]: ({ value }) => provenanceOf(value) !== undefined }).restore
  if (hasOnlyWorkers(settings)) {
    const { key, kind, value } = provenanceRecord(yield* readProvenance(engine, settings))
    journal.putRecord(kind, key, value)
    return undefined
  }
  const isFirstStart = !wasMember(yield* readProvenance(engine, settings))
  if (isFirstStart) removals.join()
  const provenance = yield* provenanceAtStart(engine, settings)
  return {
    provenance: provenance ?? noProvenance,
    belongs: provenance === undefined ? worker <= 1 : provenance.accepts !== undefined,
    // While the number of workers changes, they run in one process under their former names.
    family: worker === 0 ? [] : [nodeOf(name), `${process.pid} ${performance.timeOrigin}`],
    hasData: () => timestamps.some((key) => needsConsent(...splitKey(key))),
    hasSeen: ({ node, time }) => timestamps.some((_, one) => one.node === node && one.time >= time),
    journal,
    moreStanding: formerStanding,
    isEmpty: provenance === undefined,
    isJoining: isFirstStart && (provenance === undefined || provenance.accepts === "all")
  }
})

/** Returns undefined if the node has no data, or if this worker has to ask the others. It changes nothing. */
export const provenanceAtStart = Effect.fnUntraced(function* (
  reader: Reader,
  settings: Settings
): Effect.fn.Return<Provenance | undefined, StoreFailure> {
  if (!(yield* hasOwnData(reader))) return undefined
  const stored = yield* readProvenance(reader, settings)
  if (wasMember(stored) || stored.origin !== "" || stored.accepts !== undefined) return stored
  return settings.node.worker > 1 ? undefined : { origin: yield* originOf(reader), marks: [] }
})

const hasOwnData = Effect.fnUntraced(function* (reader: Reader) {
  for (const kind of [...kindNames, recordTimeKind]) {
    for (let after: string | undefined = ""; after !== undefined;) {
      const page: ReadonlyArray<RecordRow> = yield* reader.readRecords(kind, after, after === "" ? 1 : 1_000)
      if (page.some(isOwnData)) return true
      after = page.at(-1)?.key
    }
  }
  return false
})

const readProvenance = Effect.fnUntraced(function* (
  reader: Reader,
  settings: Settings
): Effect.fn.Return<Provenance, StoreFailure> {
  const [row] = yield* reader.readRecords(provenanceKind, "", 1)
  return (row && provenanceOf(row.value)) ??
    ((yield* wasInCluster(reader, settings)) ? { ...noProvenance, accepts: "members" } : noProvenance)
})

const nodeOf = (name: string): string => nodeOfWorker(name) ?? name

/** The broker for a former worker has no number and no listeners. */
const hasOnlyWorkers = ({ cluster, listeners, node }: Settings): boolean =>
  cluster.listen === `unix:${join(node.dataDir, "cluster.sock")}` &&
  (node.worker > 0 || listeners.every(({ enabled }) => !enabled))

/** The origin follows from the data. So it is the same after a crash, and in a backup from before the first link. */
const originOf = Effect.fnUntraced(function* (reader: Reader) {
  const oldest = (yield* readRevisions(reader)).at(-1)
  if (oldest !== undefined) return oldest.id
  const parts: Array<Uint8Array | string> = []
  const add = (row: RecordRow) => isOwnData(row) && parts.push(row.key, row.value)
  for (const kinds of [originKinds, kindNames]) {
    for (const kind of kinds) yield* eachRecord(reader, kind, add)
    yield* eachRecord(reader, recordTimeKind, (row) => kinds.includes(splitKey(row.key)[0]) && add(row))
    if (parts.length > 0) break
  }
  return parts.reduce((hash, part) => hash.update(part), createHash("sha256")).digest().toString("hex", 0, 8)
})
