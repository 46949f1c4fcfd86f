// Makes the part of the cluster that replicates stores, and opens the replicas that this member holds.
import { Cause, Context, Effect, FiberSet } from "effect"
import { existsSync } from "node:fs"
import { isMemorySmall } from "../../base/platform/memoryLimit.ts"
import { chooseHolder } from "../../cluster/storeReplicas/chooseHolder.ts"
import { StoreReplicas } from "../../cluster/storeReplicas/StoreReplicas.ts"
import { admitsNodes } from "../../config/nodeAddresses.ts"
import { nodeAddressOf } from "../../config/sections/cluster.ts"
import { moveFile } from "../../config/StoreMove.ts"
import { dataDirOfNode } from "../../config/workerSettings.ts"
import { type PreparedNode, RecoveryDetails } from "../../manage/cluster/ClusteredNode.ts"
import { defect } from "../../metrics/generalAlerts.ts"
import { logSink } from "../../metrics/logSink.ts"
import { storeFile } from "../../store/openEngine.ts"
import { type ReplicaFiles, replicaFiles } from "../../store/replication/ReplicaFiles.ts"
import { leaseOf } from "../../store/shared/HeldLease.ts"
import type { Core } from "../start/startCore.ts"
import { compact, type DurableStore } from "../store/openStore.ts"

/** The simulator has no files. */
export const SimulatedReplicas = Context.Reference<ReplicaFiles | undefined>("emqttd/SimulatedReplicas", {
  defaultValue: () => undefined
})

/** Returns undefined for a recovery broker, in a shared database, and if the cluster is the workers of one node. */
export const startStoreReplicas = Effect.fnUntraced(function* (
  node: PreparedNode,
  { live, services: { counters, log, scheduler, settings } }: Core,
  { engine, journal, replication }: DurableStore,
  isRegrouping: boolean
) {
  if (!admitsNodes(settings) || (yield* RecoveryDetails) !== undefined) return undefined
  const { cluster, lifecycle, links, membership, membership: { machines, self, table } } = node
  const files = (yield* SimulatedReplicas) ?? replicaFiles(settings.node.dataDir, {
    durability: settings.store.durability === "process" ? "process" : "fsync",
    savesMemory: isMemorySmall(),
    log: yield* logSink
  })
  // A member whose store has moved to the database may still have to release its replica.
  const hadSqlite = [moveFile, storeFile].some((file) => existsSync(file(dataDirOfNode(settings))))
  if (leaseOf(engine)?.isRequired === true && !hadSqlite && (yield* files.list).length === 0) return undefined
  let isEnabled = settings.cluster.replicatesStore
  live.onChange((next) => void (isEnabled = next.cluster.replicatesStore))
  const hostOf = (name: string) => nodeAddressOf(table.get(name)?.address ?? "")?.host
  const replicas = new StoreReplicas({
    bus: links,
    replication,
    files,
    counters,
    log,
    since: node.storedMember.since,
    stores: Math.max(1, settings.node.workers),
    now: () => scheduler.now,
    fork: (work) =>
      void run(
        Effect.catchCause(work, (cause) =>
          Effect.sync(() =>
            Cause.hasDies(cause) && log.error("cluster: a replica has crashed", { defect: Cause.pretty(cause) }, defect)
          ))
      ),
    upkeep: (replica, hasCommitted) => compact(replica, { counters, log }, hasCommitted),
    forceCommit: () => journal.commits.force(),
    isEnabled: () => isEnabled,
    isMember: (name) => (membership.member(name)?.status ?? "left") !== "left",
    isRunning: (name) => links.peers.has(name) || membership.present.includes(name),
    hasStopped: (name) => membership.hasStopped(name),
    refusal: () =>
      engine === undefined
        ? "it keeps its data only in memory"
        : lifecycle.state !== "member" || isRegrouping
        ? "it leaves the cluster"
        : undefined,
    choose: (candidates) =>
      chooseHolder(
        { machine: machines.machineOf(self), worker: Math.max(0, settings.node.worker - 1) },
        candidates.filter((name) => table.get(name) !== undefined)
          .map((name) => ({ name, machine: machines.machineOf(name), isOnSameHost: hostOf(name) === hostOf(self) }))
      )
  })
  yield* replicas.holder.start
  // These fibers end before the replicas are closed.
  const run: (work: Effect.Effect<unknown>) => unknown = yield* FiberSet.makeRuntime()
  cluster.add(replicas)
  membership.listen(replicas)
  return replicas
})
