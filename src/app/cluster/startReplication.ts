// Starts the replication of data that is the same on every node of the cluster: retained messages, and the records of
// app/recordKinds.ts. Their timestamps are read from the store before the first link is up. An entry without a
// timestamp counts as older than the entries of other nodes.
import { Effect } from "effect"
import { tenantKind } from "../../access/tenants/Tenant.ts"
import type { ConnectionServices } from "../../broker/connection/ConnectionServices.ts"
import type { BridgeRegister } from "../../broker/session/bridges/BridgeRegister.ts"
import { dedupKind, StoredWindows } from "../../broker/session/move/DedupWindow.ts"
import { RecordReplica, recordTimeKind, splitKey } from "../../cluster/replicas/RecordReplica.ts"
import type { Replica } from "../../cluster/replicas/Replica.ts"
import { RetainedReplica, retainedTimeKind } from "../../cluster/replicas/RetainedReplica.ts"
import { UnroutedValues } from "../../cluster/replicas/UnroutedValues.ts"
import { awaitedKind } from "../../cluster/sessions/reconcile/AwaitedMembers.ts"
import { connectionRecordKind } from "../../cluster/sessions/reconcile/ConnectionRecords.ts"
import { recordsBarrier } from "../../manage/cluster/awaitReplicas.ts"
import type { PreparedNode, RestoredNode } from "../../manage/cluster/ClusteredNode.ts"
import type { Revisions } from "../../manage/config/stored/Revisions.ts"
import type { BuiltInAccess } from "../../manage/server/NodeParts.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import type { StoreFailure } from "../../store/Engine.ts"
import { type RecordSource, recordState } from "../../store/StoredState.ts"
import { recordKinds } from "../recordKinds.ts"

const digestMillis = 10_000

const permanentKinds = new Set(recordKinds.flatMap(({ deletion, name }) => deletion === "permanent" ? name : []))

export const hasPermanentTombstone = (key: string): boolean => permanentKinds.has(splitKey(key)[0])

export type ReplicatedParts = BuiltInAccess & { readonly revisions: Revisions }

export const makeReplicas = (
  { cluster, guard, links, recordTimestamps, tokens }: PreparedNode,
  { cluster: services, counters, journal, removals, retainer, router, scheduler, settings, topics }: ConnectionServices,
  replicated: ReplicatedParts,
  bridges: BridgeRegister
) => {
  const now = () => scheduler.now
  const shared = {
    bus: links,
    journal,
    clock: tokens,
    now,
    digestMillis,
    rememberMillis: settings.cluster.forgetAfterMillis,
    keepsTombstones: () => services.reconciler?.keepsTombstones === true,
    isUnsettled: () => services.reconciler?.isUnsettled === true,
    onDropped: () => void counters.cluster_tombstones_dropped_total++
  }
  const unrouted = new UnroutedValues(router, retainer)
  router.onForwardedValue = (message) => unrouted.routed(message, true)
  const retained: RetainedReplica = new RetainedReplica({
    ...shared,
    retainer,
    topics,
    isRemoved: removals.covers,
    unrouted,
    wake: () => cluster.post(() => retained.flush())
  })
  const records: RecordReplica = new RecordReplica({
    ...shared,
    timestamps: recordTimestamps,
    guard,
    urgent: () => Array.from(removals.tenantNames(), (name) => [tenantKind.name, name] as const),
    tenantAt: (name, time) => {
      const tenant = replicated.tenants.find(name)
      return tenant && (tenant.generation === 1 || tenant.createdAt <= time)
        ? replicated.tenants.keyOf(name)
        : undefined
    },
    kept: new Map([...replicated.records.all, replicated.revisions, bridges].map((one) => [one.kind.name, one])),
    wake: () => cluster.post(() => records.flush())
  })
  return { retained, records }
}

export const startReplication = Effect.fnUntraced(function* (
  { cluster, reconciler, records, requests, retained }: RestoredNode,
  { journal, retainer }: ConnectionServices,
  store: RecordSource
): Effect.fn.Return<void, StoreFailure> {
  const restore = (kind: string, part: Pick<Replica<unknown>, "restore">) =>
    recordState(store, { [kind]: ({ key, value }) => part.restore(key, value) }).restore
  const { engine, losses } = store
  if (engine !== undefined) {
    yield* restore(retainedTimeKind, retained)
    yield* restore(recordTimeKind, records)
    const windows = new StoredWindows()
    yield* restore(connectionRecordKind, reconciler.records)
    yield* restore(awaitedKind, reconciler.awaited)
    yield* restore(dedupKind, windows)
    reconciler.restored(windows)
    for (const { name: kind } of recordKinds) {
      yield* eachRecord(engine, kind, (row) => losses.isUndecodable(row) || records.has(kind, row.key, row.value))
    }
    records.forgetMissing()
    if (losses.all.length > 0) retained.forgetMissing()
  }
  for (const topic of retainer.topics()) retained.adopt(topic)
  cluster.add(retained, records)
  requests.serve(recordsBarrier, () => true)
  retainer.replicas.set(retained)
  journal.onRecord((kind, key, value) => records.recorded(kind, key, value))
})
