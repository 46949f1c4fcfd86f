// Chooses who decides which node owns a session. With a table of owners, a node still begins with gossip, unless its
// cluster has gone over to the table before (cluster/sessions/database/changeOver.ts).
import { Effect } from "effect"
import type { ClusterContext } from "../../cluster/sessions/ClusterContext.ts"
import { changeOver, hasChangedOver } from "../../cluster/sessions/database/changeOver.ts"
import { DatabaseOwnership } from "../../cluster/sessions/database/DatabaseOwnership.ts"
import { GossipOwnership } from "../../cluster/sessions/gossip/GossipOwnership.ts"
import type { Ownership } from "../../cluster/sessions/Ownership.ts"
import type { ClusterReconciler } from "../../cluster/sessions/reconcile/ClusterReconciler.ts"
import type { Takeover } from "../../cluster/sessions/Takeover.ts"
import type { StoreFailure } from "../../store/Engine.ts"
import { type OwnerTable, Stage } from "../../store/shared/OwnerTable.ts"
import type { Core } from "../startCore.ts"
import type { PreparedNode } from "./ClusteredNode.ts"

interface OwnershipNeeds {
  readonly clusteredNode: PreparedNode
  readonly core: Core
  readonly reconciler: ClusterReconciler
  readonly owners: OwnerTable | undefined
  readonly context: ClusterContext
}

interface PreparedOwnership {
  readonly make: (takeover: Takeover) => Ownership
  /** Call this before the first link is up. */
  readonly start: (takeover: Takeover) => void
}

/** After its first link, a node knows all members within this time, in ms. */
const meetingMillis = 500

export const prepareOwnership = Effect.fnUntraced(function* (
  needs: OwnershipNeeds
): Effect.fn.Return<PreparedOwnership, StoreFailure> {
  const { clusteredNode: { cluster, membership }, core: { sessions }, owners } = needs
  const stages = owners === undefined ? new Map<string, Stage>() : yield* owners.reach(Stage.Registered)
  return {
    make: (takeover) =>
      owners !== undefined && hasChangedOver(stages)
        ? makeDatabase(needs, takeover, owners)
        : makeGossip(needs, takeover),
    start: (takeover) => {
      cluster.add(takeover.ownership)
      membership.listen({ memberChanged: (name, status) => takeover.ownership.memberChanged?.(name, status) })
      sessions.remote = takeover.ownership
      if (takeover.ownership instanceof GossipOwnership) takeover.ownership.begin()
      if (owners !== undefined) startDatabase(needs, takeover, owners, stages)
    }
  }
})

const sharedOptions = ({ context, core, reconciler }: OwnershipNeeds) => ({
  ...context,
  reconciler,
  counts: core.services.counters
})

const makeGossip = (needs: OwnershipNeeds, takeover: Takeover): GossipOwnership =>
  new GossipOwnership(takeover, { ...sharedOptions(needs), post: (task) => needs.clusteredNode.cluster.post(task) })

const makeDatabase = (needs: OwnershipNeeds, takeover: Takeover, table: OwnerTable): DatabaseOwnership =>
  new DatabaseOwnership(takeover, {
    ...sharedOptions(needs),
    table,
    databaseMillis: needs.core.services.settings.store.refuseAfterMillis,
    isAmongOthers: () => needs.clusteredNode.membership.seesMajority && needs.clusteredNode.lifecycle.recoveries === 0,
    onFailure: (failure) => {
      const { log } = needs.core.services
      if (failure === undefined) return log.info("cluster: the table of owners responds again", {})
      log.warning("cluster: the table of owners does not respond, durable clients wait", { reason: failure.message })
    }
  })

const startDatabase = (
  needs: OwnershipNeeds,
  takeover: Takeover,
  table: OwnerTable,
  stages: ReadonlyMap<string, Stage>
): void => {
  const { clusteredNode: { cluster, links, tokens }, core: { root, services: { log }, sessions }, reconciler } = needs
  const { ownership } = takeover
  const database = ownership instanceof DatabaseOwnership ? ownership : makeDatabase(needs, takeover, table)
  if (database === ownership) reconciler.hasDatabase = true
  else cluster.add(database)
  const changing = changeOver({
    table,
    database,
    takeover,
    sessions,
    clock: tokens,
    log,
    self: links.self.name,
    others: knownOthers(needs),
    isGossipBusy: () => takeover.ownership instanceof GossipOwnership && takeover.ownership.directory.claims.size > 0,
    mayRefuse: (name) =>
      needs.clusteredNode.guard?.isOutsider === true && name !== links.self.name && !links.peers.has(name),
    endGossip: () => {
      if (takeover.ownership !== database) cluster.parts.remove(takeover.ownership)
      takeover.ownership = database
      reconciler.hasDatabase = true
    }
  }, stages)
  root.startChild({ id: "session owners", kind: "worker", restart: "permanent", start: database.batches.run })
  root.startChild({ id: "session owners start", kind: "worker", restart: "transient", start: changing })
}

/** The function returns undefined while the node may not know all members yet. */
const knownOthers = ({ clusteredNode: { links }, context: { expectsPeers }, core, reconciler }: OwnershipNeeds) => {
  let linkedAt = Infinity
  return (): ReadonlyArray<string> | undefined => {
    const now = core.services.scheduler.refresh()
    if (links.peers.size > 0) linkedAt = Math.min(linkedAt, now)
    const names = [...links.peers.keys(), ...reconciler.absences.absent]
    const knowsAll = links.peers.size > 0 ? now - linkedAt >= meetingMillis : names.length > 0 || !expectsPeers()
    return knowsAll ? names : undefined
  }
}
