// Makes the first parts of a node in a cluster: links, membership and the actor that runs them. This comes before the
// core, because the router asks the cluster for routes. A broker without a cluster does not load this file.
import { Effect } from "effect"
import packageJson from "../../../package.json" with { type: "json" }
import type { ClientTls } from "../../base/platform/outbound/connect.ts"
import { formatDuration } from "../../base/std/Quantity.ts"
import { clusterTrouble, memberDataLost, memberDown } from "../../cluster/alerts.ts"
import { BridgePlacement } from "../../cluster/BridgePlacement.ts"
import { Cluster } from "../../cluster/Cluster.ts"
import type { ClusterFailed } from "../../cluster/ClusterFailed.ts"
import { HybridClock } from "../../cluster/HybridClock.ts"
import { Introductions } from "../../cluster/Introductions.ts"
import { Refusal } from "../../cluster/links/handshake.ts"
import { Links } from "../../cluster/links/Links.ts"
import type { ClusterVersion } from "../../cluster/membership/ClusterVersion.ts"
import { JoinGuard, type OwnData } from "../../cluster/membership/JoinGuard.ts"
import { Membership } from "../../cluster/membership/Membership.ts"
import { PeerClocks } from "../../cluster/PeerClocks.ts"
import { ownSecret, readClusterFiles, readSecrets } from "../../cluster/readClusterFiles.ts"
import { ClusterTime } from "../../cluster/replicas/ClusterTime.ts"
import { Timestamps } from "../../cluster/replicas/Timestamps.ts"
import { ApiRequests } from "../../cluster/requests/ApiRequests.ts"
import { PeerRequests } from "../../cluster/requests/PeerRequests.ts"
import type { ClusterRoutes } from "../../cluster/routes/ClusterRoutes.ts"
import { slowdownOf, tickMillisAt } from "../../config/crowding.ts"
import { isOnNetwork } from "../../config/nodeAddresses.ts"
import { type ClusterSettings, nodeAddressOf } from "../../config/sections/cluster.ts"
import type { Settings } from "../../config/Settings.ts"
import { uniformSettings } from "../../config/uniformSettings.ts"
import { otherWorkers } from "../../config/workerSettings.ts"
import { type Lifecycle, type PreparedNode, RecoveryDetails } from "../../manage/cluster/ClusteredNode.ts"
import { settingsNotInForce } from "../../manage/config/alerts.ts"
import { otherNodes, serveOtherNodes } from "../../manage/server/requestsBetweenNodes.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import type { StoreFailure } from "../../store/Engine.ts"
import { type HeldLease, leaseOf } from "../../store/shared/HeldLease.ts"
import { readStoredMember, startedMember, storedMemberRecord } from "../../store/workers/storedMember.ts"
import type { Foundation } from "../start/makeFoundation.ts"
import { thisNode } from "../start/startSystemTopics.ts"
import type { DurableStore } from "../store/openStore.ts"
import { clockKind } from "../store/StoredClock.ts"
import { unsupportedRelease } from "../upgrade/formerHandshake.ts"
import { translationsFor } from "../upgrade/formerLink.ts"
import { formerRelease, formerUniform } from "../upgrade/formerRelease.ts"
import { type ClusterRoutesNeeds, makeClusterRoutes } from "./makeClusterRoutes.ts"
import { makeClusterTransport } from "./makeClusterTransport.ts"
import { makeClusterVersion, readStoredVersion, SpokenVersions, type VersionNeeds } from "./makeClusterVersion.ts"
import { nextEpoch } from "./nextEpoch.ts"
import { readOwnData } from "./readOwnData.ts"
import { hasPermanentTombstone, type ReplicatedParts } from "./startReplication.ts"

/** The node does not listen or connect yet, so parts can still be added to `cluster`. */
export const prepareNode = Effect.fnUntraced(function* (
  foundation: Foundation,
  store: DurableStore,
  replicated: ReplicatedParts,
  core: ClusterRoutesNeeds["core"]
): Effect.fn.Return<PreparedNode, ClusterFailed | StoreFailure> {
  const { settings } = foundation
  const { engine, journal } = store
  const recordTimestamps = new Timestamps(hasPermanentTombstone)
  const data = yield* readOwnData(settings, store, replicated, recordTimestamps)
  // A restored or adopted store may come from a machine whose clock was ahead. With a lower epoch, new messages would
  // count as old. The epoch of a lease is higher already, and the next holder replaces only that one.
  const lease = leaseOf(engine)
  const former = engine === undefined ? undefined : yield* readStoredMember(engine)
  const replaced = Math.max(former?.epoch ?? 0, (yield* RecoveryDetails)?.replacedEpoch ?? 0)
  const epoch = yield* nextEpoch(settings.node.dataDir, Math.max(lease?.epoch ?? Date.now(), replaced + 1))
  const ofVersion = {
    storedVersion: yield* readStoredVersion(settings, store, data),
    records: replicated.records,
    isRecovery: (yield* RecoveryDetails) !== undefined
  }
  const node = yield* makeParts({ ...foundation, ...ofVersion, journal, core, epoch }, lease, data)
  yield* restoreClusterTime(node.time, store)
  const storedMember = startedMember(former, node.links.self, store.replication?.position.commit === 0)
  const { since } = storedMember
  const { key, kind, value } = storedMemberRecord(storedMember)
  const batch = journal.putRecord(kind, key, value)
  if (lease === undefined) node.routes.parts.replaced.start({ since, start: epoch, former: former?.epoch ?? 0 }, batch)
  return { ...node, recordTimestamps, storedMember }
})

interface NodeNeeds extends VersionNeeds {
  readonly epoch: number
}

const makeParts = Effect.fnUntraced(function* (
  needs: NodeNeeds,
  lease: HeldLease | undefined,
  data: OwnData | undefined
): Effect.fn.Return<Omit<PreparedNode, "recordTimestamps" | "storedMember">, ClusterFailed> {
  const { core, counters, log, scheduler, settings } = needs
  const { cluster, guard, lifecycle, links, membership, transport, version } = yield* makeLinksAndMembership(
    needs,
    lease,
    data,
    (): ClusterRoutes => routes
  )
  logMemberChanges(needs, membership, lifecycle)
  membership.listen({
    memberChanged: (name, status) => void (status === "alive" && links.dialer.isBack(name, scheduler.now))
  })
  const requests = new PeerRequests({ bus: links, post: (task) => cluster.post(task), now: () => scheduler.now })
  const introductions = new Introductions({ bus: links, own: thisNode })
  introductions.change((yield* RecoveryDetails) ?? {})
  membership.listen(introductions)
  // The alert about an absent member ends as soon as it is back, replaced or removed.
  const checkMembers = () => log.alerts.suspected.emit(memberDown)
  introductions.listen({ onChange: checkMembers, onDetails: checkMembers })
  const time = makeClusterTime(needs, { cluster, links }, (millis) => clocks.rejected(millis))
  const tokens = new HybridClock(time.ofTimestamps, (millis) => time.follow(millis))
  const bridges = new BridgePlacement({
    requests,
    bus: links,
    members: membership,
    clock: tokens,
    heldSince: (bridge) => core().sessions.get(core().sessions.bridges.sessionIdOf(bridge, 0))?.move.token ?? 0,
    isLinking: () => links.handshakes > 0,
    now: () => scheduler.now,
    expectsPeers: () => settings.cluster.peers.length > 0 || settings.cluster.discovery !== ""
  })
  membership.listen(bridges)
  const apiRequests = new ApiRequests(requests)
  cluster.add(time, membership, requests, introductions, bridges)
  const read = () => ({ system: Date.now(), steady: scheduler.clock.now() })
  const clocks = new PeerClocks({ bus: links, requests, read, counters, log, slowdown: slowdownOf(settings) })
  membership.listen(clocks)
  cluster.add(clocks)
  const { merge, routes } = makeClusterRoutes(needs, { cluster, links, membership, requests, tokens })
  const others = otherNodes({ apiRequests, lifecycle, membership }, settings)
  return {
    lifecycle,
    cluster,
    links,
    guard,
    version,
    former: formerRelease({ otherNodes: others, version }, log),
    membership,
    introductions,
    bridges,
    tokens,
    time,
    requests,
    clocks,
    apiRequests,
    serveApi: (api) => serveOtherNodes(apiRequests, api),
    transport,
    routes,
    merge,
    otherNodes: others,
    goAway: inClusterTurn(cluster, () => membership.goAway()),
    shareSettings: settingsSharer({ cluster, introductions, version }),
    reload: (next) => reloadClusterFiles(needs, { cluster, links, transport }, next)
  }
})

/** The form of the values depends on the cluster's version, so they are sent again when it rises. */
const settingsSharer = (
  { cluster, introductions, version }: Pick<PreparedNode, "cluster" | "introductions" | "version">
) => {
  let shared: Settings | undefined
  const share = () =>
    shared && introductions.change({ settings: uniformSettings(version.isCurrent ? shared : formerUniform(shared)) })
  version.onRisen.listen(share)
  return (current: Settings): void => {
    shared = current
    cluster.post(share)
  }
}

/** The routes need these parts, so they are made later. */
const makeLinksAndMembership = Effect.fnUntraced(
  function* (needs: NodeNeeds, lease: HeldLease | undefined, data: OwnData | undefined, routes: () => ClusterRoutes) {
    const { counters, log, scheduler, settings } = needs
    const secrets = yield* readSecrets(settings.cluster)
    const transport = yield* makeClusterTransport(settings.cluster, log, counters, () => scheduler.now)
    const links: Links = new Links({
      translationsFor,
      settings: settings.cluster,
      secrets,
      localSecret: yield* ownSecret(settings.node.dataDir),
      program: packageJson.version,
      versions: yield* SpokenVersions,
      name: settings.node.name,
      epoch: needs.epoch,
      database: lease?.access.database.id,
      scheduler,
      counters,
      log,
      wake: () => cluster.wake(),
      tls: transport.tls,
      guard: () => guard,
      clusterVersion: () => version.shown,
      versionObjection: (theirs, peer) => unsupportedRelease(theirs) ?? version.objection(peer, theirs.clusterVersion),
      isMember: (name) => membership.status(name) !== undefined,
      admits: (name, epoch) =>
        isReplaced?.(name, epoch) ? Refusal.Adopted : membership.admits(name) ? undefined : Refusal.Full,
      // Once the cluster uses the table of owners, a node outside its database gets no link.
      requiresLease: () => lease?.isRequired === true,
      onAdopted: () => noteAdoption(lease),
      onPortClosed: (name) => cluster.post(() => membership.refused(name))
    })
    const cluster = new Cluster(scheduler, links)
    const guard = data && new JoinGuard(links, () => scheduler.now, data)
    // The first part sends the first frame on a link.
    if (guard !== undefined) cluster.add(guard)
    const lifecycle: Lifecycle = { state: "member", isStopping: false, recoveries: new Set() }
    const membership: Membership = makeMembership(needs, { lifecycle, links }, lease, routes)
    const version: ClusterVersion = makeClusterVersion(needs, { cluster, lifecycle, links, membership }, lease, routes)
    // A peer learns the version before any data that needs it.
    cluster.add(version)
    const isReplaced = lease && followLeaseHolders({ cluster, links, membership }, lease)
    return { cluster, guard, lifecycle, links, membership, transport, version }
  }
)

/** Another process has adopted this member. A node that reaches the database learns it from there. */
const noteAdoption = (lease: HeldLease | undefined): void => {
  if (lease !== undefined && lease.safeMillis <= 0) lease.lose()
}

const makeMembership = (
  { core, log, scheduler, settings }: NodeNeeds,
  { lifecycle, links }: Pick<PreparedNode, "lifecycle" | "links">,
  lease: HeldLease | undefined,
  routes: () => ClusterRoutes
): Membership =>
  new Membership({
    ...settings.cluster,
    bus: links,
    address: "",
    workers: otherWorkers(settings),
    now: scheduler.refresh(),
    tickMillis: tickMillisAt(slowdownOf(settings)),
    random: Math.random,
    isAwaited: (name) => routes().others().has(name) || core().services.cluster.reconciler?.awaits(name) === true,
    keepsMessagesFor: (name) => routes().forwarder.pendingFor(name).messages > 0,
    onAddress: (name, text) => {
      const address = text === undefined ? undefined : nodeAddressOf(text)
      links.dialer.member(name, address, scheduler.now)
    },
    onMajority: (seen) => {
      const { minority } = settings.cluster
      if (seen) log.info("cluster: more than half of the members are seen again", {})
      else if (!lifecycle.isStopping) {
        log.warning("cluster: no more than half of the members are seen", { minority }, memberDown)
      }
    },
    onFull: (name) =>
      log.warning(
        "cluster: node refused, the cluster is full",
        { node: name, limit: "cluster.max_members" },
        clusterTrouble
      ),
    // When the node comes back, the parts must repeat their setup for a new link.
    onDeadLink: (name) => links.drop(name, "it did not respond in time"),
    onSameName: () => {
      // Only a later holder of the lease can have the name of this node.
      if (lease !== undefined) return noteAdoption(lease)
      log.error("cluster: another node has this node's name (node.name)", { node: settings.node.name }, clusterTrouble)
    }
  })

const forgottenText =
  "The cluster has forgotten this member after cluster.forget_after. It had no store, so its sessions have ended."

const logMemberChanges = ({ log, settings }: NodeNeeds, membership: Membership, lifecycle: Lifecycle): void =>
  membership.listen({
    memberChanged: (node, status) => {
      if (status === "forgotten") log.alerts.report(memberDataLost, node, forgottenText)
      // The workers of a node stop together, which is no reason for a warning.
      if (status === "dead" && !lifecycle.isStopping) {
        const stays = membership.machines.workers.has(node) || membership.recordOf(node)?.hasStore === true
        const forget_after = stays ? "never" : formatDuration(settings.cluster.forgetAfterMillis)
        log.warning("cluster: member is dead", { node, forget_after }, memberDown)
      } else log.info(`cluster: member ${status === "left" ? "has left" : `is ${status}`}`, { node })
    }
  })

/** Runs `act` in the turn of the cluster's actor. Completes when the frames of `act` have been sent. */
const inClusterTurn = (cluster: Cluster, act: () => void): Effect.Effect<void> =>
  Effect.callback<void>((resume) => {
    const posted = cluster.post(() => {
      act()
      resume(Effect.void)
    })
    if (!posted) resume(Effect.void)
  }).pipe(Effect.andThen(Effect.sleep(0)))

const reloadClusterFiles = Effect.fnUntraced(
  function* (
    { log, settings }: NodeNeeds,
    { cluster, links, transport }: Pick<PreparedNode, "cluster" | "links" | "transport">,
    next: ClusterSettings
  ) {
    // A reload cannot turn TLS or the secret on or off.
    const found = yield* readClusterFiles({ ...next, tls: settings.cluster.tls })
    if ((found.secrets.length === 0) !== (links.secrets.length === 0)) {
      return log.warning("setting changed: needs a restart", { key: "cluster.secret" }, settingsNotInForce)
    }
    const { tls } = found
    if (tls !== undefined && !sameTls(tls, links.tls)) {
      yield* transport.exchange(tls, next)
      links.tls = tls
      log.info("cluster: certificates changed for new links", {})
    }
    if (found.secrets.join("\n") === links.secrets.join("\n")) return
    yield* inClusterTurn(cluster, () => {
      const anew = links.useSecrets(found.secrets)
      log.info("cluster: secret changed", { secrets: found.secrets.length, links_made_anew: anew })
    })
  }
)

const sameTls = (one: ClientTls, other: ClientTls | undefined): boolean =>
  one.certificate === other?.certificate && one.key === other.key && one.ca === other.ca

const offsetKey = "cluster"

const makeClusterTime = (
  { journal, scheduler, settings }: NodeNeeds,
  { cluster, links }: Pick<PreparedNode, "cluster" | "links">,
  onRejected: (millis: number) => void
): ClusterTime => {
  // The bound protects against the wrong clock of another machine. Without one, or if the own clock is not set, it would
  // only make new changes lose against stored ones.
  const isBounded = () => isOnNetwork(settings) && scheduler.clock.isSystemSet
  const time: ClusterTime = new ClusterTime({
    bus: links,
    system: Date.now,
    steady: scheduler.clock.now,
    isBounded,
    onJump: () => links.peers.size > 0 && cluster.post(() => time.tick()),
    onRejected,
    onOffset: (millis) =>
      journal.enabled && journal.putRecord(clockKind, offsetKey, Buffer.from(String(Math.floor(millis))))
  })
  return time
}

/**
 * Reads how far the cluster's time is ahead of the broker's clock. A node that starts may serve clients before it
 * reaches the node with the fastest clock. Without the record, these connections and changes would lose against earlier
 * ones.
 */
const restoreClusterTime = Effect.fnUntraced(function* (time: ClusterTime, { engine }: DurableStore) {
  if (engine === undefined) return
  yield* eachRecord(engine, clockKind, (row) => {
    if (row.key === offsetKey) time.restore(Number(Buffer.from(row.value).toString()))
  })
})

/**
 * Returns a test for processes that have lost their lease in a shared database. They get no link,
 * because the sessions in their memory are outdated.
 */
const followLeaseHolders = (
  { cluster, links, membership }: Pick<PreparedNode, "cluster" | "links" | "membership">,
  lease: HeldLease
) => {
  /** The epoch of each member's last holder. It outlives the member's row for as long as gossip knows the member. */
  const epochs = new Map<string, number>()
  const isReplaced = (name: string, epoch: number) => epoch < (epochs.get(name) ?? 0)

  const followRoster = () => {
    for (const name of epochs.keys()) if (membership.table.get(name) === undefined) epochs.delete(name)
    for (const { epoch, name } of lease.watch.members) epochs.set(name, epoch)
    for (const { epoch, name } of links.peers.values()) {
      if (isReplaced(name, epoch)) cluster.post(() => links.drop(name, "another process has the lease of this member"))
    }
  }
  lease.onRoster.listen(followRoster)
  followRoster()
  return isReplaced
}
