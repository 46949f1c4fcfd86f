// Finds out at a start where the settings, users, access rules and API keys of this node come from. A node without a
// cluster records nothing. So data without a provenance is from before the cluster, or from an earlier release.
import { Effect } from "effect"
import { createHash } from "node:crypto"
import { join } from "node:path"
import { accountKind } from "../../access/accounts/Account.ts"
import { keyKind } from "../../access/keys/ApiKeys.ts"
import { ruleKind } from "../../access/rules/RuleDatabase.ts"
import { userKind } from "../../access/users/User.ts"
import type { OwnData } from "../../cluster/membership/JoinGuard.ts"
import {
  noProvenance,
  type Provenance,
  provenanceOf,
  provenanceRecord,
  wasMember
} from "../../cluster/membership/Provenance.ts"
import { recordTimeKind } from "../../cluster/replicas/RecordReplica.ts"
import { timestampOf } from "../../cluster/replicas/Timestamps.ts"
import { memberKind } from "../../cluster/routes/ClusterRoutes.ts"
import { nodeDefaults } from "../../config/sections/node.ts"
import type { Settings } from "../../config/Settings.ts"
import { nodeOfWorker } from "../../config/workerSettings.ts"
import { readRevisions, revisionKind } from "../../manage/config/stored/Revisions.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import type { Engine, StoreFailure } from "../../store/Engine.ts"
import { recordState } from "../../store/StoredState.ts"
import { provenanceKind, readStoredMember } from "../../store/workers/storedMember.ts"
import type { DurableStore } from "../store/openStore.ts"
import type { ReplicatedParts } from "./startReplication.ts"

type Reader = Pick<Engine, "readRecords">

const emptyStore: Reader = { readRecords: () => Effect.succeed([]) }
const accessKinds = [userKind, ruleKind, keyKind, accountKind].map(({ name }) => name)

/** Returns undefined if the cluster consists of the workers of one node. */
export const readOwnData = Effect.fnUntraced(function* (
  settings: Settings,
  store: DurableStore,
  { accounts, keys, revisions, rules, users }: ReplicatedParts
): Effect.fn.Return<OwnData | undefined, StoreFailure> {
  const { engine = emptyStore, journal } = store
  const { name, worker } = settings.node
  // This reports a damaged record. The store then counts as one of an earlier release.
  yield* recordState(store, { [provenanceKind]: ({ value }) => provenanceOf(value) !== undefined }).restore
  if (hasOnlyWorkers(settings)) {
    const { key, kind, value } = provenanceRecord(yield* readProvenance(engine, settings))
    journal.putRecord(kind, key, value)
    return undefined
  }
  const provenance = yield* provenanceAtStart(engine, settings)
  return {
    provenance: provenance ?? noProvenance,
    belongs: provenance === undefined ? worker <= 1 : provenance.accepts !== undefined,
    // While the number of workers changes, they run in one process under their former names.
    family: worker === 0 ? [] : [nodeOf(name), `${process.pid} ${performance.timeOrigin}`],
    hasData: () => users.size + keys.size + accounts.size > 0 || revisions.all.length + rules.list.length > 0
  }
})

/** Returns undefined if the node has no data, or if this worker has to ask the others. It changes nothing. */
export const provenanceAtStart = Effect.fnUntraced(function* (
  reader: Reader,
  settings: Settings
): Effect.fn.Return<Provenance | undefined, StoreFailure> {
  const stored = yield* readProvenance(reader, settings)
  const rows = yield* Effect.forEach([revisionKind.name, ...accessKinds], (kind) => reader.readRecords(kind, "", 1))
  const isKnown = wasMember(stored) || stored.origin !== "" || stored.accepts !== undefined
  if (isKnown && rows.flat().length > 0) return stored
  if (wasMember(stored) || settings.node.worker > 1) return undefined
  const origin = yield* originOf(reader)
  return origin === undefined ? undefined : { origin, marks: [] }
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

/** The store of an earlier release was in a cluster if it names a member that cannot be a worker of a single node. */
const wasInCluster = Effect.fnUntraced(function* (reader: Reader, { node }: Settings) {
  const names = new Set([(yield* readStoredMember(reader))?.name])
  yield* eachRecord(reader, memberKind, ({ key }) => names.add(key))
  yield* eachRecord(reader, recordTimeKind, ({ value }) => names.add(timestampOf(value)?.node))
  const self = node.worker > 0 ? nodeOf(node.name) : node.name
  // Without a cluster, a node has its configured name or the default one.
  const own = nodeOfWorker(self) === undefined ? [self, nodeDefaults.name] : [self]
  const members = [...names].filter((name) => name !== undefined)
  const hadWorkers = members.some((name) => own.includes(nodeOfWorker(name) ?? ""))
  return members.some((name) => !hadWorkers || !(own.includes(name) || own.includes(nodeOf(name))))
})

/** The origin follows from the data. So it is the same after a crash, and in a backup from before the first link. */
const originOf = Effect.fnUntraced(function* (reader: Reader) {
  const oldest = (yield* readRevisions(reader)).at(-1)
  if (oldest !== undefined) return oldest.id
  const parts: Array<Uint8Array | string> = []
  for (const kind of accessKinds) yield* eachRecord(reader, kind, ({ key, value }) => parts.push(key, value))
  // Workers remember a deleted user, and would delete the cluster's user of that name.
  yield* eachRecord(reader, recordTimeKind, ({ key, value }) => {
    if (timestampOf(value)?.deleted && accessKinds.some((kind) => key.startsWith(kind))) parts.push(key, value)
  })
  if (parts.length === 0) return undefined
  return parts.reduce((hash, part) => hash.update(part), createHash("sha256")).digest().toString("hex", 0, 8)
})
