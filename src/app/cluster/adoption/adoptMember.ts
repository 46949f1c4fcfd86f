// Adopts the store of a member that has lost its lease, if `cluster.ownership` is "database". A stand-in serves the
// clients that wait, and later hands over the other sessions. If the member starts again, it gets its store back.
// Invariant: the member and its store are removed only after the stand-in has left the cluster with an empty store.
import { Effect } from "effect"
import { type MemberEngine, openMemberStore } from "../../../store/shared/openMemberStore.ts"
import { type Adoption, Relief } from "./Relief.ts"
import { StandIn, until } from "./StandIn.ts"

/** A member whose last starts have failed waits for this time, so that its sessions can move meanwhile. In ms. */
const loopMillis = 30_000

/** Does nothing if another member was faster, or if the holder has renewed the lease. */
export const adoptMember = Effect.fnUntraced(function* (adoption: Adoption) {
  const { host, hostLease, hostNode, isLooping, seen } = adoption
  const { log } = host.services
  const { name } = seen
  const engine = yield* openMemberStore(hostLease.access, { name, host: hostLease.name, seen })
  if (engine === undefined) return
  const { tenure, watch } = engine.lease
  log.warning("cluster: adopting the sessions of a dead member", { node: name, schema: tenure.schema })

  const { now } = hostLease.access
  const keepsUntil = now() + (isLooping ? loopMillis : 0)
  const mustGiveBack = () =>
    (watch.isCalledFor(name) && now() >= keepsUntil) || host.isClosing || hostNode.state !== "member"
  const sessions = yield* Effect.raceAllFirst([
    emptyStore(adoption, engine),
    Effect.as(until(mustGiveBack), undefined),
    engine.whenLost
  ])
  if (sessions === undefined) return log.info("cluster: the stand-in gives the store back", { node: name })
  // A backup with pg_dump locks the tables of the store until it ends.
  yield* Effect.retry(tenure.remove, { while: ({ kind }) => kind === "locked" && !mustGiveBack() })
  log.info("cluster: member adopted", { node: name, sessions })
}, Effect.scoped)

/** Returns the number of sessions that the store had. If this is interrupted, the stand-in stops like any node. */
const emptyStore = Effect.fnUntraced(function* (adoption: Adoption, engine: MemberEngine) {
  const { host, hostNode, hostNode: { membership: members }, seen: { epoch, name } } = adoption
  yield* Effect.acquireRelease(Effect.sync(() => hostNode.standIns++), () => Effect.sync(() => hostNode.standIns--))
  const standIn = yield* StandIn.start({ host, members, name, engine, replacedEpoch: epoch })
  const sessions = standIn.broker.sessions.clientCount
  const relief = new Relief(adoption, standIn, engine)
  yield* Effect.raceFirst(relief.run, standIn.whenCrashed).pipe(Effect.onInterrupt(() => relief.stop))
  return sessions
}, Effect.scoped)
