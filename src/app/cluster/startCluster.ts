// The two steps in which a node enters its cluster. The code of both is loaded only if `[cluster]` asks for a cluster,
// so a single node pays neither start-up time nor memory for it.
import { Effect, type Scope } from "effect"
import { isClustered } from "../../config/sections/cluster.ts"
import type { StoreFailure } from "../../store/Engine.ts"
import { leaseOf } from "../../store/shared/HeldLease.ts"
import { recordState, type StoredState } from "../../store/StoredState.ts"
import { readStoredMember, storedMemberRecord } from "../../store/workers/storedMember.ts"
import type { Foundation } from "../makeFoundation.ts"
import type { Core } from "../startCore.ts"
import type { DurableStore } from "../store/openStore.ts"
import type { ClusteredNode } from "./ClusteredNode.ts"
import type { ClusterFailed } from "./ClusterFailed.ts"
import { keepClusterTime } from "./keepClusterTime.ts"
import { nextEpoch } from "./nextEpoch.ts"
import type { ReplicatedParts } from "./startReplication.ts"

/**
 * Runs before the core, because the router asks the cluster for routes. Undefined means that this node is in no
 * cluster.
 */
export const prepareCluster = Effect.fnUntraced(function* (
  foundation: Foundation,
  store: DurableStore,
  replicated: ReplicatedParts
): Effect.fn.Return<ClusteredNode | undefined, ClusterFailed | StoreFailure> {
  const { cluster, node } = foundation.settings
  if (!isClustered(cluster)) return undefined
  const { makeClusteredNode } = yield* Effect.promise(() => import("./makeClusteredNode.ts"))
  const { readOwnData } = yield* Effect.promise(() => import("./readOwnData.ts"))
  const { engine, journal } = store
  const data = yield* readOwnData(foundation.settings, store, replicated)
  // A restored store may come from a machine whose clock was ahead. With a lower epoch, new messages would count as old.
  const former = engine === undefined ? undefined : yield* readStoredMember(engine)
  if (former !== undefined && former.epoch >= Date.now()) yield* nextEpoch(node.dataDir, former.epoch)
  const clusteredNode = yield* makeClusteredNode({ ...foundation, journal }, leaseOf(engine), data)
  yield* keepClusterTime(clusteredNode.time, store)
  const { key, kind, value } = storedMemberRecord(clusteredNode.links.self)
  journal.putRecord(kind, key, value)
  return clusteredNode
})

/** Runs after the recovery, so that other nodes find the sessions of this one. Returns the outboxes. */
export const startCluster = (
  clusteredNode: ClusteredNode | undefined,
  core: Core,
  builtIn: ReplicatedParts,
  store: DurableStore
): Effect.Effect<StoredState, ClusterFailed | StoreFailure, Scope.Scope> =>
  clusteredNode === undefined ? Effect.succeed(recordState(store, {})) : Effect.flatMap(
    Effect.promise(() => import("./joinCluster.ts")),
    ({ joinCluster }) => joinCluster(clusteredNode, core, builtIn, store)
  )
