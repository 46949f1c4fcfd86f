// Routes and messages between nodes. Made with the cluster, before the first subscription. Stored messages for other
// nodes are restored before the first link is up.
import { Effect } from "effect"
import type { SessionServices } from "../../broker/session/SessionServices.ts"
import { forwardLost, forwardSkipped, memberDataLost, outboxFull } from "../../cluster/alerts.ts"
import { BacklogMerge } from "../../cluster/forward/BacklogMerge.ts"
import { isAfter } from "../../cluster/forward/Entry.ts"
import { outboxKind, positionKind } from "../../cluster/forward/outboxRecords.ts"
import { outboxPageKind } from "../../cluster/forward/Overflow.ts"
import type { ForwardDrop } from "../../cluster/forward/PeerStream.ts"
import { filledKind, gapKind } from "../../cluster/forward/SessionGaps.ts"
import { requestKind } from "../../cluster/requests/RequestKind.ts"
import { listedKind } from "../../cluster/routes/AbsentSubscribers.ts"
import { ClusterRoutes } from "../../cluster/routes/ClusterRoutes.ts"
import { groupKind, peerKind } from "../../cluster/routes/KnownMembers.ts"
import { acknowledgedKind, LateSubscribers } from "../../cluster/routes/LateSubscribers.ts"
import type { ClusterRoutesOptions, SessionKnowledge } from "../../cluster/routes/makeRouteParts.ts"
import { slowdownOf } from "../../config/crowding.ts"
import type { PreparedNode } from "../../manage/cluster/ClusteredNode.ts"
import type { AlertKind } from "../../metrics/AlertKind.ts"
import { dropReasons } from "../../metrics/dropReasons.ts"
import { lostByFailure, qos0Dropped, raisedBeside } from "../../metrics/generalAlerts.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import type { Engine } from "../../store/Engine.ts"
import {
  damageIn,
  loader,
  type RecordLoaders,
  type RecordSource,
  recordState,
  type StoredState
} from "../../store/StoredState.ts"
import { memberKind, peerStoreKind } from "../../store/workers/storedMember.ts"
import type { Core } from "../start/startCore.ts"

const drops: Record<ForwardDrop, readonly [AlertKind, string]> = {
  qos0: [qos0Dropped, dropReasons.forward_qos0],
  too_long_qos0: [qos0Dropped, dropReasons.forward_too_long],
  too_long: [forwardLost, dropReasons.forward_too_long],
  full: [outboxFull, dropReasons.forward_full],
  dead: [forwardLost, dropReasons.forward_dead],
  known_dead: [forwardSkipped, dropReasons.forward_dead]
}

const replacedText =
  "This member has returned with another store. Its sessions have lost their queues, and the messages that were kept for clients that have not subscribed again."

const behindText =
  "This member has returned with another store, and with a clock before its former start. Sessions may skip its new messages as duplicates."

export interface ClusterRoutesNeeds
  extends Pick<SessionServices, "settings" | "scheduler" | "counters" | "observers" | "log" | "journal" | "topics"> {
  /** The core needs the routes, so it is made after them. It exists before the first link is up. */
  readonly core: () => Core
}

/**
 * The space that a frame needs besides its message: for earlier messages, the publisher, and names of shared groups.
 */
const aroundMessageBytes = 200 * 1024

export const makeClusterRoutes = (
  { core, counters, journal, log, observers, scheduler, settings, topics }: ClusterRoutesNeeds,
  { cluster, links, membership, requests, tokens }: Pick<
    PreparedNode,
    "cluster" | "links" | "membership" | "requests" | "tokens"
  >
): Pick<PreparedNode, "merge" | "routes"> => {
  const { forwardTimeoutMillis, maxFrameBytes, outboxBytes, outboxMessages, outboxWhenFull } = settings.cluster
  const routes: ClusterRoutes = new ClusterRoutes({
    bus: links,
    clock: tokens,
    members: membership,
    sessions: sessionKnowledge(core),
    strategy: settings.shared.strategy,
    topicCache: settings.router.topicCache,
    slowdown: slowdownOf(settings),
    post: (task) => void cluster.post(task),
    journal,
    topics,
    now: () => scheduler.now,
    limits: {
      forwardTimeoutMillis,
      outboxMessages,
      outboxBytes,
      outboxWhenFull,
      maxMessageBytes: maxFrameBytes - aroundMessageBytes
    },
    counts: counters,
    observers,
    isRemoved: (message) => core().services.removals.covers(message),
    isUnsettled: () => core().services.cluster.reconciler?.isUnsettled === true,
    ...lossReports({ counters, log, settings }, () => routes)
  })
  const { absent, backlogs, filler, forwarder, gaps, holders, loads, otherMembers, redelivery, stores } = routes.parts
  const parts = [routes.routes, forwarder, routes.parts.replaced, filler, gaps, holders, absent]
  for (const part of [...parts, loads, routes.members]) membership.listen(part)
  storeMembers(membership, journal)
  const merge = new BacklogMerge({
    bus: links,
    forwarder,
    requests,
    slowdown: slowdownOf(settings),
    missesMember: () =>
      [...routes.others()].some((name) => !links.peers.has(name) && membership.status(name) !== "dead"),
    onSkipped: (node, reason) =>
      log.info("cluster: messages that a node has kept may arrive out of order", { node, reason })
  })
  // On a new link, the merge speaks before the forwarder.
  cluster.add(stores, otherMembers, loads, routes, merge, ...parts, backlogs, redelivery)
  return { merge, routes }
}

/** Counts and logs the messages that are lost between nodes. */
const lossReports = (
  { counters, log, settings: { cluster: { outboxWhenFull } } }: Pick<
    ClusterRoutesNeeds,
    "counters" | "log" | "settings"
  >,
  routes: () => ClusterRoutes
): Pick<ClusterRoutesOptions, "onDefect" | "onDrop" | "onDropped" | "onLoss" | "onReplaced" | "onRoom"> => ({
  onDefect: ({ publisher, topic }, defect) => {
    counters.forward_failed_total++
    log.error("cluster: a message from another node cannot be processed", {
      topic,
      client_id: publisher,
      defect: String(defect)
    }, lostByFailure)
  },
  onDropped: (node, drop, messages) => void log.alerts.report(drops[drop][0], node, drops[drop][1], messages),
  onLoss: (node, subscription) =>
    log.warning("cluster: outbox for a node is full, messages are dropped", {
      node,
      subscription,
      limit: "cluster.outbox_messages, cluster.outbox_size",
      policy: outboxWhenFull
    }, raisedBeside),
  onRoom: (node, losses) =>
    log.info("cluster: outbox for a node has room again", {
      node,
      dropped: Array.from(losses, ([subscription, messages]) => `${messages} for ${subscription}`).join("; ")
    }),
  onDrop: (stream) => {
    const { byteSize: bytes, peer: node, size: kept } = stream
    const delivered = routes().parts.redelivery.conclude(stream)
    const dropped = Math.max(0, kept - delivered)
    counters.forward_dropped_removed_total += dropped
    if (dropped > 0) log.alerts.report(forwardLost, node, dropReasons.forward_removed, dropped)
    const fields = { node, messages: dropped, kept, bytes, delivered }
    if (dropped > 0) log.warning("cluster: messages for a node that is gone were dropped", fields, raisedBeside)
    else if (kept > 0) log.info("cluster: messages for a node that is gone were delivered", fields)
  },
  onReplaced: ({ hadSessions, isBehind, kept, lost, node }) => {
    counters.forward_dropped_removed_total += lost
    if (lost > 0) log.alerts.report(forwardLost, node, dropReasons.forward_replaced, lost)
    // A message that has found a subscription may still be missing for another client, which has not returned yet.
    if (hadSessions) log.alerts.report(memberDataLost, node, replacedText)
    if (isBehind) log.alerts.report(memberDataLost, node, behindText)
    const [text, fields] = ["cluster: member has returned with another store", { node, kept, dropped: lost }]
    if (hadSessions || lost > 0) log.warning(text, fields, raisedBeside)
    else log.info(text, fields)
  }
})

/** Keeps a record of each other member and its host for the next start. */
const storeMembers = (membership: PreparedNode["membership"], journal: ClusterRoutesNeeds["journal"]): void => {
  const { machines } = membership
  const remember = (name: string) =>
    void journal.putRecordLazily(memberKind, name, Buffer.from(`\0${machines.hostOf(name)}`))
  machines.onHost.listen(remember)
  membership.listen({
    memberChanged: (name, status) => {
      if (status === "left" || status === "forgotten") journal.deleteRecordLazily(memberKind, name)
      else if (name !== membership.self) remember(name)
    }
  })
}

/** Responds to the questions of the routes about sessions. */
const sessionKnowledge = (core: () => Core): SessionKnowledge => ({
  hasEnded: ({ clientId, token }, node) => {
    const record = core().services.cluster.reconciler?.recordOf(clientId)
    return record !== undefined && token < record.endedBefore && record.node !== node
  },
  pinRecord: (clientId) => core().services.cluster.reconciler?.pinRecord(clientId),
  hasWindow: (clientId) => core().sessions.get(clientId)?.move.mayHaveCopies === true,
  mayLack: (clientId, id, isAgain) => {
    const session = core().sessions.get(clientId)
    // A session with a deduplication window skips by itself what it has had.
    if (!isAgain || session?.move.mayHaveCopies === true) return true
    // Any other session has got the original, unless it has subscribed to something since then.
    return session?.move.subscribedAt?.some((last) => last.node === id.node && !isAfter(id, last)) === true
  }
})

/** The response has the keys of the shared groups of each named node. */
const sharedGroups = requestKind<ReadonlyArray<string>, ReadonlyArray<ReadonlyArray<string>>>("shared groups")

/**
 * A new node has to keep messages for a member that is down, although it has never seen its subscriptions. No filter can
 * stand for that member's shared groups, so the node asks its peers for them.
 */
export const expectMembers = (
  node: PreparedNode,
  members: ReadonlyArray<string>,
  log: SessionServices["log"]
): void => {
  const { cluster, links, requests, routes: { routes } } = node
  for (const name of members) if (name !== links.self.name) node.routes.members.expect(name)
  requests.serveAtOnce(sharedGroups, (names, respond) => {
    respond(names.map((name) => routes.table.groupsOf(routes.numberOf(name))))
  })
  const ask = (peer: string): void => {
    const unknown = [...routes.peerNames()].filter((name) => name !== peer && !routes.knows(name))
    if (unknown.length === 0) return
    requests.send(sharedGroups, peer, unknown, (result) => {
      if ("response" in result) unknown.forEach((name, at) => routes.expectGroups(name, result.response[at] ?? []))
      else if (result.error === "timeout") ask(peer)
      else log.info("cluster: a node has not named the shared groups of others", { node: peer, reason: result.reason })
    })
  }
  cluster.add({ linkUp: ({ name }) => ask(name) })
}

const missedText = "Another node has acknowledged messages before it knew the subscriptions of this member, because " +
  "it could reach no node that knew them. The persistent sessions or shared groups of this member may lack those messages."

/** Call this when the store is restored. */
export const watchLateSubscribers = Effect.fnUntraced(function* (
  { cluster, membership, routes }: PreparedNode,
  { counters, journal, log }: Pick<SessionServices, "counters" | "journal" | "log">,
  { engine }: RecordSource
) {
  const { replaced } = routes.parts
  const late = new LateSubscribers({
    routes: routes.routes,
    hasMessages: () => counters.messages_received_qos1_total + counters.messages_received_qos2_total > 0,
    remembered: routes.others(),
    journal,
    hadMessagesBefore: engine !== undefined && (yield* engine.readRecords(acknowledgedKind, "", 1)).length > 0,
    isSenior: (peer) => (replaced.sinceOf(peer) ?? Infinity) < (replaced.ownStore?.since ?? 0),
    onMissed: (node) => {
      log.alerts.report(memberDataLost, node, missedText)
      log.warning(
        "cluster: the subscriptions of a member were not known, so it may lack messages",
        { node },
        raisedBeside
      )
    }
  })
  cluster.add(late)
  membership.listen(late)
  return late
})

type DurableMember = readonly [name: string, groups: ReadonlyArray<string>, epoch?: number]

/** The response names the members that have or may have durable subscriptions, with the keys of their shared groups. */
const durableMembers = requestKind<void, ReadonlyArray<DurableMember>>("durable members", { limitMillis: Infinity })

/** Like `expectMembers`, for gossip. The node asks each new peer, because its own store may be empty or outdated. */
export const expectMembersOfPeers = (
  { cluster, membership, requests, routes: { members, routes } }: PreparedNode,
  late: LateSubscribers
) => {
  // The epochs in which this node has seen members stop without a durable subscription.
  const stoppedWithout = new Map<string, number>()
  for (const { epoch, hasStopped, hasStore, name, status } of membership.absentRecords) {
    if (!hasStore || routes.hasDurable(name)) continue
    if (status !== "dead") {
      // A member that has outlived this node may have got its first durable subscription since.
      members.expect(name)
      members.remember(name, true)
    } else if (hasStopped) stoppedWithout.set(name, epoch)
  }
  requests.serveAtOnce(durableMembers, (_, respond) => {
    const durable = membership.all.filter(({ name }) => routes.hasDurable(name))
    respond(durable.map(({ epoch, name }) => [name, routes.table.groupsOf(routes.numberOf(name)), epoch]))
  })
  const ask = (peer: string) =>
    // The response precedes the peer's routes, so a broken link asks again.
    requests.send(durableMembers, peer, undefined, (result) => {
      for (const [name, groups, epoch = Infinity] of "response" in result ? result.response : []) {
        if (name === membership.self || routes.knows(name) || membership.table.get(name)?.status === "left") continue
        // A peer that has stopped before that member only assumes its subscriptions. Without an epoch, its word counts.
        if (epoch > (stoppedWithout.get(name) ?? -1)) late.named(name, peer)
        membership.rememberName(name)
        members.expect(name)
        members.remember(name, true)
        routes.expectGroups(name, groups)
      }
    })
  cluster.add({ linkUp: ({ name }) => void (routes.knows(name) || ask(name)) })
}

/** The messages that wait for other nodes, and how far this node has read the streams of those nodes. */
export const outboxState = (store: RecordSource, { membership, routes }: PreparedNode): StoredState => {
  const { forwarder } = routes
  const byKey = (take: (key: string) => void) => loader((key) => key, take)
  const loaders: RecordLoaders = {
    [positionKind]: ({ key, value }) => forwarder.restorePosition(key, value),
    [peerStoreKind]: ({ key, value }) => routes.parts.replaced.restore(key, value),
    [gapKind]: ({ key, value }) => routes.parts.gaps.restore(key, value),
    [filledKind]: byKey((key) => routes.parts.filler.restore(key)),
    [listedKind]: byKey((key) => routes.parts.holders.restore(key)),
    [peerKind]: byKey((key) => routes.members.expect(key)),
    [groupKind]: byKey((key) => routes.members.expectGroup(key)),
    [memberKind]: ({ key, value }) => {
      routes.members.expectMember(key)
      membership.machines.setHost(key, Buffer.from(value.subarray(1)).toString())
      return true
    },
    [outboxPageKind]: (row) => forwarder.restorePage(row)
  }
  const { engine, losses } = store
  const withoutPages: Pick<Engine, "readRecords"> | undefined = engine &&
    { readRecords: (kind, after, limit) => engine.readRecords(kind, forwarder.skipPages(after), limit) }
  const state = recordState(store, loaders)
  return {
    ...state,
    // The messages come last, because the other records name the subscriptions that share an outbox.
    restore: Effect.andThen(
      state.restore,
      eachRecord(
        withoutPages,
        outboxKind,
        (row) => forwarder.restoreOutbox([row]) === 0 || losses.reportUndecodable(row)
      )
    ),
    damage: damageIn("record", [outboxKind, ...Object.keys(loaders)]),
    size: Effect.sync(() => forwarder.pendingBytes)
  }
}
