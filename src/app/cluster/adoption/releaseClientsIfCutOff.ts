// Disconnects the clients of a node that is cut off from the database and from other members. Such a node cannot learn
// that it was adopted. Its clients would get no message for ever, while their sessions go on elsewhere.
// Invariant: a failure of the database alone disconnects nobody.
import { Effect } from "effect"
import { ReasonCode } from "../../../mqtt/ReasonCode.ts"
import { until } from "../../../otp/until.ts"
import type { HeldLease } from "../../../store/shared/HeldLease.ts"
import type { Broker } from "../../Broker.ts"
import type { ClusteredNode } from "../ClusteredNode.ts"
import { checkMillis } from "./runRecoveryBroker.ts"

const inMinorityMillis = 15_000
/** The absent member has more likely failed together with the database. This time allows for a failover. */
const inMajorityMillis = 60_000

export const releaseClientsIfCutOff = (
  { listeners, services: { log } }: Broker,
  { membership }: ClusteredNode,
  lease: HeldLease
): Effect.Effect<never> => {
  const isCutOff = () =>
    lease.age >= (membership.seesMajority ? inMajorityMillis : inMinorityMillis) &&
    lease.watch.members.some(({ name }) => membership.status(name) === "dead")
  return Effect.forever(Effect.gen(function* () {
    yield* until(isCutOff, checkMillis)
    log.error("cluster: this node reaches neither the database nor all members, so it disconnects its clients", {})
    for (const listener of listeners.open) {
      listener.disconnectAll(ReasonCode.ServerBusy, "this node is cut off from its cluster")
    }
    yield* until(() => !lease.hasRunOut, checkMillis)
  }))
}
