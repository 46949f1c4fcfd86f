// Decides when this node adopts the store of another member, if `cluster.ownership` is "database". adoptMember.ts does
// the adoption. All members try it at once, and the database gives the lease to one of them.
// Invariant: gossip only proposes an adoption, because in a split each side counts the other as dead. Only a lost lease
// permits it.
import { Effect, type Scope } from "effect"
import type { HeldLease } from "../../../store/shared/HeldLease.ts"
import type { MemberRow } from "../../../store/shared/SharedDatabase.ts"
import type { Broker } from "../../Broker.ts"
import type { ClusteredNode } from "../ClusteredNode.ts"
import { adoptMember } from "./adoptMember.ts"
import { RestartLoops } from "./RestartLoops.ts"
import { releaseClientsIfCutOff } from "./releaseClientsIfCutOff.ts"

const checkMillis = 100
/** The pause after an attempt has failed. Another member can try meanwhile. */
const retryMillis = 3_000

export const adoptLostMembers = Effect.fnUntraced(function* (
  host: Broker,
  hostNode: ClusteredNode,
  lease: HeldLease
): Effect.fn.Return<void, never, Scope.Scope> {
  const { log, settings } = host.services
  const { watch } = lease
  yield* Effect.forkScoped(releaseClientsIfCutOff(host, hostNode, lease))
  if (settings.cluster.adoptAfterMillis === Infinity) return

  const attempts = new Set<string>()
  const lastFault = new Map<string, string>()
  const loops = new RestartLoops()
  const isDue = ({ name }: MemberRow) =>
    !attempts.has(name) && !hostNode.membership.present.includes(name) && watch.isLost(name) &&
    (!watch.isCalledFor(name) || loops.has(name))
  const failed = (name: string, reason: string) => {
    if (lastFault.get(name) !== reason) log.warning("cluster: member not adopted", { node: name, reason })
    lastFault.set(name, reason)
    return Effect.sleep(retryMillis)
  }
  const attempt = (seen: MemberRow) =>
    adoptMember({ host, hostNode, hostLease: lease, seen, isLooping: loops.has(seen.name) }).pipe(
      Effect.catch(({ message }) => failed(seen.name, message)),
      Effect.catchDefect((defect) => failed(seen.name, `defect: ${String(defect)}`)),
      Effect.ensuring(Effect.sync(() => attempts.delete(seen.name)))
    )

  while (!host.isClosing) {
    loops.see(watch.members, lease.access.now())
    const mayAdopt = hostNode.state === "member" && lease.safeMillis > 0
    for (const seen of mayAdopt ? watch.members.filter(isDue) : []) {
      attempts.add(seen.name)
      yield* Effect.forkScoped(attempt(seen))
    }
    for (const name of lastFault.keys()) if (watch.row(name) === undefined) lastFault.delete(name)
    yield* Effect.sleep(checkMillis)
  }
})
