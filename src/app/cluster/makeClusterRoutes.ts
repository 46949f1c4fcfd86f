// Routes and messages between nodes. Made with the cluster, before the first subscription. Stored messages for other
// nodes are restored before the first link is up.
import { Effect } from "effect"
import type { Cluster } from "../../cluster/Cluster.ts"
import { isAfter } from "../../cluster/forward/Entry.ts"
import { outboxKind, positionKind } from "../../cluster/forward/outboxRecords.ts"
import { filledKind, gapKind } from "../../cluster/forward/SessionGaps.ts"
import type { Links } from "../../cluster/links/Links.ts"
import type { Membership } from "../../cluster/membership/Membership.ts"
import { requestKind } from "../../cluster/requests/RequestKind.ts"
import { listedKind } from "../../cluster/routes/AbsentSubscribers.ts"
import { ClusterRoutes } from "../../cluster/routes/ClusterRoutes.ts"
import { groupKind, memberKind, peerKind } from "../../cluster/routes/KnownMembers.ts"
import { type SessionKnowledge } from "../../cluster/routes/makeRouteParts.ts"
import { slowdownOf } from "../../config/crowding.ts"
import type { PreparedNode } from "../../manage/cluster/ClusteredNode.ts"
import type { SessionServices } from "../../session/SessionServices.ts"
import { loader, type RecordSource, recordState, type StoredState } from "../../store/StoredState.ts"
import type { Core } from "../startCore.ts"

export interface ClusterRoutesNeeds
  extends Pick<SessionServices, "settings" | "scheduler" | "counters" | "log" | "journal" | "topics"> {
  /** The core needs the routes, so it is made after them. It exists before the first link is up. */
  readonly core: () => Core
}

/**
 * The space that a frame needs besides its message: for earlier messages, the publisher, and names of shared groups.
 */
const aroundMessageBytes = 200 * 1024

export const makeClusterRoutes = (
  { core, counters, journal, log, scheduler, settings, topics }: ClusterRoutesNeeds,
  cluster: Cluster,
  links: Links,
  membership: Membership
): ClusterRoutes => {
  const { forwardTimeoutMillis, maxFrameBytes, outboxBytes, outboxMessages, outboxWhenFull } = settings.cluster
  const routes: ClusterRoutes = new ClusterRoutes({
    bus: links,
    members: membership,
    sessions: sessionKnowledge(core),
    strategy: settings.shared.strategy,
    topicCache: settings.router.topicCache,
    slowdown: slowdownOf(settings),
    post: (task) => void cluster.post(task),
    forgetAfterMillis: settings.cluster.forgetAfterMillis,
    workers: membership.machines.workers,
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
    onDefect: ({ publisher, topic }, defect) => {
      counters.forward_failed_total++
      log.error("cluster: a message from another node cannot be processed", {
        topic,
        client_id: publisher,
        defect: String(defect)
      })
    },
    onLoss: (node, subscription) =>
      log.warning("cluster: outbox for a node is full, messages are dropped", {
        node,
        subscription,
        limit: "cluster.outbox_messages, cluster.outbox_size",
        policy: outboxWhenFull
      }),
    onRoom: (node, losses) =>
      log.info("cluster: outbox for a node has room again", {
        node,
        dropped: Array.from(losses, ([subscription, messages]) => `${messages} for ${subscription}`).join("; ")
      }),
    onDrop: (stream) => {
      const { byteSize: bytes, peer: node, size: kept } = stream
      const delivered = routes.parts.redelivery.conclude(stream)
      const dropped = Math.max(0, kept - delivered)
      counters.forward_dropped_removed_total += dropped
      const fields = { node, messages: dropped, kept, bytes, delivered }
      if (dropped > 0) log.warning("cluster: messages for a node that is gone were dropped", fields)
      else if (kept > 0) log.info("cluster: messages for a node that is gone were delivered", fields)
    }
  })
  const { absent, backlogs, filler, forwarder, gaps, holders, loads, otherMembers, redelivery, stores } = routes.parts
  const parts = [routes.routes, forwarder, filler, gaps, holders, absent]
  for (const part of [...parts, loads]) membership.listen(part)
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
  cluster.add(stores, otherMembers, loads, routes, ...parts, backlogs, redelivery)
  return routes
}

/** Responds to the questions of the routes about sessions. */
const sessionKnowledge = (core: () => Core): SessionKnowledge => ({
  hasEnded: ({ clientId, token }, node) => {
    const record = core().services.cluster.reconciler?.recordOf(clientId)
    return record !== undefined && token < record.endedBefore && record.node !== node
  },
  pinRecord: (clientId) => core().services.cluster.reconciler?.pinRecord(clientId),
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

/** The messages that wait for other nodes, and how far this node has read the streams of those nodes. */
export const outboxState = (store: RecordSource, { membership, routes }: PreparedNode): StoredState => {
  const { forwarder } = routes
  const byKey = (take: (key: string) => void) => loader((key) => key, take)
  return {
    ...recordState(store, {
      [outboxKind]: (row) => forwarder.restoreOutbox([row]) === 0,
      [positionKind]: ({ key, value }) => forwarder.restorePosition(key, value),
      [gapKind]: ({ key, value }) => routes.parts.gaps.restore(key, value),
      [filledKind]: byKey((key) => routes.parts.filler.restore(key)),
      [listedKind]: byKey((key) => routes.parts.holders.restore(key)),
      [peerKind]: byKey((key) => routes.members.expect(key)),
      [groupKind]: byKey((key) => routes.members.expectGroup(key)),
      [memberKind]: ({ key, value }) => {
        routes.members.expectMember(key)
        membership.machines.setHost(key, Buffer.from(value.subarray(1)).toString())
        return true
      }
    }),
    size: Effect.sync(() => forwarder.owedBytes)
  }
}
