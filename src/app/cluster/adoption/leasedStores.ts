// The stores to adopt if `cluster.ownership` is "database". All members try it at once, and the database gives the lease
// to one of them. If the member starts again, it gets its store back. So its recovery broker never has to give up.
// Invariant: gossip only proposes an adoption, because in a split each side counts the other as dead. Only a lost lease
// permits it.
import { Effect } from "effect"
import type { HeldLease } from "../../../store/shared/HeldLease.ts"
import { openMemberStore } from "../../../store/shared/openMemberStore.ts"
import type { MemberRow } from "../../../store/shared/SharedDatabase.ts"
import type { Broker } from "../../Broker.ts"
import type { ClusteredNode } from "../ClusteredNode.ts"
import type { DeadStores } from "./adoptMembers.ts"
import { releaseClientsIfCutOff } from "./releaseClientsIfCutOff.ts"
import { RestartLoops } from "./RestartLoops.ts"
import type { AdoptedStore } from "./runRecoveryBroker.ts"

/** For this time only waiting clients move their sessions. So a member that restarts finds the others in its store. */
const lingerMillis = 10_000
/** A member whose last starts have failed waits for this time, so that its sessions can move meanwhile. */
const loopMillis = 30_000

export const leasedStores = (lease: HeldLease) =>
  Effect.fnUntraced(function* (host: Broker, node: ClusteredNode) {
    const { watch } = lease
    yield* Effect.forkScoped(releaseClientsIfCutOff(host, node, lease))
    const loops = new RestartLoops()
    const isDue = ({ name }: MemberRow) =>
      lease.safeMillis > 0 && !node.membership.present.includes(name) && watch.isLost(name) &&
      (!watch.isCalledFor(name) || loops.has(name))
    const due = () => {
      loops.see(watch.members, lease.access.now())
      return watch.members.filter(isDue).map((row) => ({ name: row.name, open: open(lease, row, loops.has(row.name)) }))
    }
    return { due, retryMillis: 3_000 } satisfies DeadStores
  })

/** Returns undefined if another member was faster, or if the holder has renewed the lease. */
const open = Effect.fnUntraced(function* ({ access, name: host }: HeldLease, seen: MemberRow, isLooping: boolean) {
  const engine = yield* openMemberStore(access, { name: seen.name, host, seen })
  if (engine === undefined) return undefined
  const { tenure, watch } = engine.lease
  const keepsUntil = access.now() + (isLooping ? loopMillis : 0)
  return {
    engine,
    schema: tenure.schema,
    details: { replacedEpoch: seen.epoch },
    ready: Effect.sleep(isLooping ? 0 : lingerMillis),
    // Dead members count too. Their stores may have messages for this one, so the two recovery brokers have to meet.
    members: ({ table }) =>
      [...watch.members.map(({ name }) => name), ...table.members.keys()]
        .filter((name) => table.get(name)?.status !== "left" || watch.isLost(name)),
    givesUp: false,
    isCalledFor: () => watch.isCalledFor(seen.name) && access.now() >= keepsUntil,
    remove: tenure.remove
  } satisfies AdoptedStore
})
