// The steps of a start after the recovery: makes the parts of the cluster, and then joins the other nodes.
import { Effect } from "effect"
import { SetOnce } from "../../base/std/hooks.ts"
import { withParts } from "../../manage/feature/parts.ts"
import type { NodeParts } from "../../manage/server/NodeParts.ts"
import { type NodeState, recordState, stateKinds } from "../../store/StoredState.ts"
import { AwaitWorkers } from "../cluster/meetWorkers.ts"
import { CatchUp } from "../settings/CatchUp.ts"
import { reportDisplacedFiles } from "../store/reportDisplacedFiles.ts"
import type { restoreFromStore } from "../store/restoreFromStore.ts"
import type { Made } from "./makeCore.ts"
import { startSystemTopics } from "./startSystemTopics.ts"

const loadCluster = Effect.promise(async () => ({
  ...await import("../cluster/bridgesOfCluster.ts"),
  ...await import("../cluster/makeClusteredNode.ts")
}))

type Restored = Effect.Success<ReturnType<typeof prepareToJoin>>
export type Joined = Effect.Success<ReturnType<typeof joinCluster>>

export const prepareToJoin = Effect.fnUntraced(
  function* (made: Made, recovery: Effect.Success<ReturnType<typeof restoreFromStore>>) {
    const { core, isRecovery, node: { extensions, program }, prepared, replicated, store } = made
    made.health.finished("recovery")
    const sys = startSystemTopics(core, prepared)
    const started = new SetOnce<NodeParts>()
    const needs = { store, replicated, extensions, program, started: () => started.value }
    const clusteredNode = prepared && (yield* (yield* loadCluster).makeClusteredNode(prepared, core, needs))
    const node = withParts(made.node, {
      clusteredNode,
      placement: prepared && (yield* loadCluster).placementInCluster(prepared, !isRecovery),
      identity: core.identity,
      sys,
      catchUp: new CatchUp(clusteredNode, store)
    })
    return { ...made, node, recovery, started }
  }
)

export const joinCluster = Effect.fnUntraced(function* (
  restored: Restored,
  offerShutdown: ((shutdown: Effect.Effect<void>) => void) | undefined
) {
  const { foundation: { settings }, health, node: { builtIn, clusteredNode, services }, recovery, store } = restored
  if (settings.node.worker > 0) yield* (yield* AwaitWorkers)(settings)
  if (clusteredNode !== undefined) yield* clusteredNode.connect
  const state = stateOf(restored)
  offerShutdown?.(restored.shutdown.run(clusteredNode))
  yield* recovery.beginSessions
  // Nothing may give way for the space of expired sessions. Their ends are urgent tasks, so this one follows them.
  const spaceUsers = Object.values(state).flatMap(({ expendable }) => expendable ?? [])
  services.scheduler.enqueue({ run: () => store.budget.users.push(...spaceUsers) })
  health.joined(clusteredNode)
  yield* Effect.forkScoped(reportDisplacedFiles(store))
  health.watchStores(store, clusteredNode, settings)
  // This may record a change, which then has to reach the other nodes.
  builtIn.change(settings)
  return { ...restored, state }
})

/** A kind of state that no part of this node has is empty. */
const stateOf = ({ node: { builtIn, clusteredNode, extensions }, recovery, store, stored }: Restored): NodeState => {
  const ofCore = {
    ...recovery.state,
    settings: stored.state,
    access: builtIn.state,
    ...clusteredNode && { outboxes: clusteredNode.outboxes }
  }
  const all: ReadonlyArray<Partial<NodeState>> = [ofCore, ...extensions.hooks.flatMap(({ state }) => state ?? [])]
  return Object.fromEntries(
    stateKinds.map((kind) => [kind, all.find((one) => kind in one)?.[kind] ?? recordState(store, {})])
  ) as NodeState
}
