// The stores to adopt in a shared database. All members try it at once, and the database gives the lease
// to one of them. If the member starts again, it gets its store back. So its recovery broker never has to give up.
// Gossip only proposes an adoption, because in a split brain each side counts the other as dead. Only a lost lease
// permits it.
import { Effect } from "effect"
import { until } from "../../../base/otp/until.ts"
import { clusterTrouble } from "../../../cluster/alerts.ts"
import { type ClusteredNode, isInMinority } from "../../../manage/cluster/ClusteredNode.ts"
import { ReasonCode } from "../../../mqtt/ReasonCode.ts"
import type { HeldLease } from "../../../store/shared/HeldLease.ts"
import { openMemberStore } from "../../../store/shared/openMemberStore.ts"
import type { MemberRow } from "../../../store/shared/SharedDatabase.ts"
import type { Broker } from "../../Broker.ts"
import type { DeadStores } from "./adoptMembers.ts"
import { type AdoptedStore, checkMillis } from "./runRecoveryBroker.ts"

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

const inMinorityMillis = 15_000
/** The absent member has more likely failed together with the database. This time allows for a failover. */
const inMajorityMillis = 60_000

/**
 * Disconnects the clients of a node that is cut off from the database and from other members. Such a node cannot learn
 * that it was adopted. Its clients would get no message for ever, while their sessions go on elsewhere. A
 * failure of the database alone disconnects nobody.
 */
const releaseClientsIfCutOff = (
  { listeners, services: { log } }: Broker,
  node: ClusteredNode,
  lease: HeldLease
): Effect.Effect<never> => {
  // A member has no status until this node has heard of it since its start.
  const isAbsent = ({ name }: MemberRow) => {
    const status = node.membership.status(name)
    return status === undefined ? node.routes.others().has(name) : status === "dead"
  }
  const isCutOff = () =>
    lease.age >= (isInMinority(node) ? inMinorityMillis : inMajorityMillis) && lease.watch.members.some(isAbsent)
  return Effect.forever(Effect.gen(function* () {
    yield* until(isCutOff, checkMillis)
    log.error(
      "cluster: this node reaches neither the database nor all members, so it disconnects its clients",
      {},
      clusterTrouble
    )
    for (const listener of listeners.open) {
      listener.disconnectAll(ReasonCode.ServerBusy, "this node is cut off from its cluster")
    }
    yield* until(() => !lease.hasRunOut, checkMillis)
  }))
}

/** A start has failed if the member has renewed its lease for less than this time, in ms. */
const healthyMillis = 30_000
const startsOfALoop = 3

interface Starts {
  /** The number of starts since the member has last been healthy. */
  readonly count: number
  readonly row: MemberRow
  readonly startedAt: number
}

/**
 * Finds members in a crash loop. Each start takes the store back from its recovery broker, so the sessions of such a
 * member would never reach a healthy one.
 */
class RestartLoops {
  private starts = new Map<string, Starts>()

  /** `now` is a monotonic time in ms. */
  see(members: ReadonlyArray<MemberRow>, now: number): void {
    this.starts = new Map(members.map((row) => [row.name, follow(this.starts.get(row.name), row, now)]))
  }

  has(name: string): boolean {
    return (this.starts.get(name)?.count ?? 0) >= startsOfALoop
  }
}

const follow = (before: Starts | undefined, row: MemberRow, now: number): Starts => {
  if (before === undefined) return { count: 0, row, startedAt: now }
  if (row.host !== "") return before
  if (row.token !== before.row.token) return { count: before.count + 1, row, startedAt: now }
  const isHealthy = row.beats !== before.row.beats && now - before.startedAt >= healthyMillis
  return { ...before, row, count: isHealthy ? 0 : before.count }
}
