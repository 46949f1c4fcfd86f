// A recovery broker is a second broker in this process, with the name and the store of a dead member and without
// listeners. The cluster sees it as the returned member. It gets the messages that waited for the dead member, and
// sends the messages in that member's outboxes. Then it leaves the cluster like any node.
// Invariant: data leaves the adopted store only when another member has it. So a broken adoption can be repeated.
import { Effect, Schedule } from "effect"
import { createHash } from "node:crypto"
import { join, resolve } from "node:path"
import { until } from "../../../base/otp/until.ts"
import { hostPort, unixPath } from "../../../base/platform/Tcp.ts"
import { invariant } from "../../../base/std/invariant.ts"
import { clusterTrouble } from "../../../cluster/alerts.ts"
import type { NodeDetails } from "../../../cluster/Introductions.ts"
import type { Membership } from "../../../cluster/membership/Membership.ts"
import { clusterListensOn } from "../../../config/nodeAddresses.ts"
import type { Settings } from "../../../config/Settings.ts"
import { noRevision } from "../../../config/stored/Revision.ts"
import {
  type ClusteredNode,
  describeHeld,
  RecoveryDetails,
  RecoveryHost
} from "../../../manage/cluster/ClusteredNode.ts"
import { localRecords } from "../../../manage/cluster/localRecords.ts"
import { readLatestRevision } from "../../../manage/config/stored/Revisions.ts"
import { raisedBeside } from "../../../metrics/generalAlerts.ts"
import { type Engine, type StoreFailure, storeFailure } from "../../../store/Engine.ts"
import type { Journal } from "../../../store/Journal.ts"
import { awaitBatch } from "../../../store/whenCommitted.ts"
import { Broker, type StartOptions } from "../../Broker.ts"
import { AdoptedAt } from "../../store/StoredClock.ts"
import { recoveryFolder } from "./recoveryFolder.ts"

export interface RecoveredStore {
  readonly engine: Engine
  /** The recovery broker introduces itself with these. */
  readonly details: Partial<NodeDetails> & Pick<NodeDetails, "replacedEpoch">
  /** The hand-over begins after this. Until then the recovery broker only serves clients that ask for sessions. */
  readonly ready: Effect.Effect<unknown>
  /** The members that may keep messages for this store. The recovery broker leaves only while it has a link to each. */
  readonly members: (membership: Membership) => ReadonlyArray<string>
  /** True if a recovery broker that cannot finish has to end, because it keeps its member from starting. */
  readonly givesUp: boolean
  readonly onStarted?: (recovery: ClusteredNode) => void
  /** Runs after a leave has failed. Returns true if it has removed an obstacle. */
  readonly unblock?: (recovery: ClusteredNode) => Effect.Effect<boolean, StoreFailure>
  readonly onStuck?: (reason: string) => void
  /** Makes the last change of the store. */
  readonly onEmpty?: (journal: Journal) => void
}

export interface AdoptedStore extends RecoveredStore {
  readonly schema: string
  /** True if the member wants its store back. */
  readonly isCalledFor: () => boolean
  /** Runs when the recovery broker has ended. */
  readonly remove: Effect.Effect<unknown, StoreFailure>
}

export const checkMillis = 100
/** The back-off after a leave has failed. */
const retryMillis = 5_000
/** After this time without a link to a member, the log says so. */
const timeoutMillis = 20_000

/** Returns the number of sessions that the store had. If it does not get so far, the broker stops like any node. */
export const runRecoveryBroker = Effect.fnUntraced(function* (
  host: Broker,
  hostNode: ClusteredNode,
  name: string,
  store: RecoveredStore
) {
  const { lifecycle } = hostNode
  yield* Effect.acquireRelease(
    Effect.sync(() => lifecycle.recoveries.add(name)),
    () => Effect.sync(() => lifecycle.recoveries.delete(name))
  )
  // If all nodes have new names, only the dead stores know the stored limits, bridges and message rules.
  const { revisions } = host.nodeSettings
  const stored = yield* readLatestRevision(store.engine)
  if (revisions.latest === noRevision && stored !== noRevision) revisions.add(stored)
  yield* host.nodeSettings.applyLatest()
  const settings = recoverySettings(host, hostNode.membership, name)
  yield* recoveryFolder(settings.node.dataDir)
  // A waiting client asks for its session as soon as the first link is up, which is before the start has ended.
  let shutdown = Effect.void
  const options: StartOptions = { offerShutdown: (offered) => shutdown = offered }
  return yield* Effect.gen(function* () {
    const broker = yield* Broker.start(settings, Effect.succeed(store.engine), options).pipe(
      Effect.provideService(RecoveryDetails, store.details),
      Effect.provideService(RecoveryHost, hostNode),
      Effect.provideService(AdoptedAt, hostNode.clocks.timeOf(name, store.details.replacedEpoch) ?? 0),
      Effect.annotateLogs({ stand_in_for: name })
    )
    yield* Effect.addFinalizer(() => Effect.sync(() => passOnLosses(broker, host)))
    const sessions = broker.sessions.clientCount
    const crashed = Effect.mapError(broker.run, () => storeFailure("other", "the recovery broker has crashed"))
    yield* Effect.raceFirst(emptyStore(broker, hostNode, store), crashed)
    return sessions
  }).pipe(Effect.onError(() => shutdown))
}, Effect.scoped)

/** The alerts of a recovery broker end with it. */
const passOnLosses = (from: Broker, { services: { log: { alerts } } }: Broker): void => {
  for (const { clientId, count, detail, kind, subject } of from.services.log.alerts.active) {
    if (kind.ends !== "acknowledgement" && kind !== clusterTrouble) continue
    alerts.report(kind, subject, detail, count, clientId)
  }
}

const emptyStore = Effect.fnUntraced(function* (broker: Broker, host: ClusteredNode, store: RecoveredStore) {
  const { clusteredNode: node, services: { journal, log } } = broker
  invariant(node !== undefined, "a recovery broker is in a cluster")
  const { introductions, leaving, links, membership, membership: { self }, routes: { forwarder } } = node
  const hasMet = (name: string) => name === self || (links.peers.has(name) && introductions.details.has(name))
  const isForeign = (name: string) => host.guard?.refusals.some((refusal) => refusal.node === name) === true
  const unmet = () => store.members(membership).find((name) => !hasMet(name) && !isForeign(name))
  const options = { notTo: [], mayLeave: () => unmet() === undefined }
  // The store may have messages for a member that the cluster has forgotten since. The forwarder logs their loss.
  const forgetFormerMembers = () => {
    const known = new Set([...store.members(membership), ...host.routes.others(), ...links.peers.keys()])
    for (const name of forwarder.awaitedPeers) {
      if (!known.has(name) && host.membership.status(name) === undefined) forwarder.memberChanged(name, "forgotten")
    }
  }
  store.onStarted?.(node)
  yield* store.ready
  for (let reported = "";;) {
    yield* Effect.timeoutOption(until(options.mayLeave, checkMillis), timeoutMillis)
    if (options.mayLeave()) node.cluster.post(forgetFormerMembers)
    const leftovers = options.mayLeave() ? yield* node.leave([], options) : []
    if (node.state === "left") break
    if (leftovers.length > 0 && store.unblock !== undefined && (yield* store.unblock(node))) continue
    const unreached = node.guard?.refusals[0]?.reason ?? `the recovery broker cannot reach ${unmet() ?? "all members"}`
    const reason = describeHeld(leftovers) || unreached
    if (store.givesUp) return yield* Effect.fail(storeFailure("other", reason))
    if (reason !== reported) log.warning("cluster: the stand-in stays", { node: self, reason }, raisedBeside)
    reported = reason
    store.onStuck?.(reason)
    yield* Effect.sleep(retryMillis)
  }
  const committed = Effect.retry(Effect.suspend(() => awaitBatch(journal, journal.barrier())), Schedule.spaced(1_000))
  yield* committed
  if ((yield* store.engine.stats).deliveries + leaving.held(options).length > 0) {
    return yield* Effect.fail(storeFailure("other", "a session or message arrived while the recovery broker left"))
  }
  for (const records of yield* localRecords(broker)) {
    log.warning("cluster: records not adopted", records, clusterTrouble)
  }
  store.onEmpty?.(journal)
  yield* committed
})

const recoverySettings = (host: Broker, members: Membership, name: string): Settings => {
  const settings = host.currentSettings
  // The name is short, because the path of a Unix socket has at most 107 bytes.
  const dataDir = join(settings.node.dataDir, `stand-in-${createHash("sha256").update(name).digest("hex").slice(0, 8)}`)
  const own = clusterListensOn(settings.cluster).host
  return {
    ...settings,
    node: { ...settings.node, name, dataDir, worker: 0, shutdownDelayMillis: 0 },
    admin: { ...settings.admin, socket: "" },
    http: { ...settings.http, enabled: false },
    // Statistics would add to the streams and queues that the recovery broker has to empty.
    sys: { ...settings.sys, intervalMillis: 0 },
    http_listeners: [],
    listeners: settings.listeners.map((listener) => ({ ...listener, enabled: false })),
    // The files of sinks must outlive the data directory of the recovery broker.
    sinks: settings.sinks.map((sink) => ({ ...sink, path: sink.path && resolve(settings.node.dataDir, sink.path) })),
    cluster: {
      ...settings.cluster,
      // The recovery broker opens no port. The kind of address says whether its cluster is on a network.
      listen: unixPath(own) === undefined ? hostPort(own, 0) : `unix:${join(dataDir, "cluster.sock")}`,
      advertise: "",
      discovery: "",
      peers: members.present.flatMap((member) => members.table.get(member)?.address ?? [])
    }
  }
}
