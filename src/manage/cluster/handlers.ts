// Shows the members of the cluster, and makes this node join or leave. A node without a cluster refuses the requests.
// A change runs in the turn of the cluster's actor.
import { ascending } from "../../std/collections.ts"
import { leaseOf } from "../../store/shared/HeldLease.ts"
import { Effect, Fiber } from "effect"
import { keyOf } from "../../cluster/links/Dialer.ts"
import type { Links } from "../../cluster/links/Links.ts"
import type { Member } from "../../cluster/membership/MemberTable.ts"
import type { ClusterRoutes } from "../../cluster/routes/ClusterRoutes.ts"
import { brokerLimitsOf } from "../../config/guard/dialLimitsOf.ts"
import { clusterListensOn } from "../../config/nodeAddresses.ts"
import { nodeAddressOf } from "../../config/sections/cluster.ts"
import type { Settings } from "../../config/Settings.ts"
import { differentSettings } from "../../config/uniformSettings.ts"
import { refusalOf } from "../../platform/outbound/addressGuard.ts"
import { unixPath } from "../../platform/Tcp.ts"
import { refuse, Refused } from "../errors.ts"
import { Author } from "../Principal.ts"
import { type Handlers, logChange } from "../server/Handlers.ts"
import type { ManagedNode } from "../server/ManagedNode.ts"
import type { ClusterApi, ClusterMember, ClusterStatus } from "./api.ts"
import { type ClusteredNode, describeHeld, type HeldState } from "./ClusteredNode.ts"
import { inClusterTurn, longestMillis, patienceMillis } from "./inClusterTurn.ts"
import { localRecords } from "./localRecords.ts"
import { keptMessages, removeMember, removeMembers } from "./removeMembers.ts"

export const handlers: Handlers<typeof ClusterApi> = (node) => {
  const clustered = node.clusteredNode === undefined ? Effect.fail(noCluster) : Effect.succeed(node.clusteredNode)
  return {
    status: () => Effect.map(clustered, (clusteredNode) => clusterStatus(node, clusteredNode)),
    join: Effect.fnUntraced(function* ({ payload: { address } }) {
      const clusteredNode = yield* clustered
      yield* logChange(node, "cluster: asked to join", { address })
      return yield* join(clusteredNode, node.currentSettings, address)
    }),
    leave: Effect.fnUntraced(function* ({ payload: { force = false, not_to: notTo } }) {
      const clusteredNode = yield* clustered
      yield* logChange(node, "cluster: asked to leave", force ? { force } : {})
      const leaving = yield* Effect.forkDetach(clusteredNode.leave(notTo, { force }))
      const done = yield* Effect.timeoutOption(Fiber.join(leaving), longestMillis)
      if (clusteredNode.state === "left") return
      return yield* new Refused({
        message: done._tag === "Some"
          ? `the node stays a member, because it still holds ${describeHeld(done.value)}`
          : "the node is leaving: sessions are still being handed over (emqttd ctl cluster status)"
      })
    }),
    planLeave: Effect.fnUntraced(function* ({ payload: { force, not_to: notTo } }) {
      const { leaving } = yield* clustered
      // A node with a failing store must still be able to leave.
      const local = yield* Effect.catch(
        localRecords(node),
        ({ message }) => Effect.succeed([{ kind: "plugin_state", count: null, reason: message }])
      )
      return {
        kinds: leaving.plan({ notTo, force }).map(outcomeOf),
        left_behind: leaving.leftovers.map(outcomeOf),
        local: local.map((records) => ({ ...records, lost: true }))
      }
    }),
    remove: Effect.fnUntraced(function* ({ params: { name } }) {
      const clusteredNode = yield* clustered
      yield* logChange(node, "cluster: asked to remove a member", { node: name })
      yield* removeMember(clusteredNode, name)
    }),
    removeAndReport: Effect.fnUntraced(function* ({ params: { name }, payload }) {
      const clusteredNode = yield* clustered
      const { deliver = false, dry_run = false } = payload
      if (!dry_run) yield* logChange(node, "cluster: asked to remove a member", { node: name, deliver })
      return yield* removeMembers(node, clusteredNode, name, payload)
    }),
    kept: ({ payload: { deliver, members } }) =>
      Effect.flatMap(clustered, (clusteredNode) => keptMessages(clusteredNode, members, deliver))
  }
}

const outcomeOf = ({ count, kind, reason = "" }: HeldState) => ({ kind, count, lost: reason !== "", reason })

const noCluster = refuse(
  "this node is in no cluster. Start it with --cluster or --cluster-listen, or with a table [cluster]. To add another machine, run emqttd ctl cluster invite."
)

/** Completes when the link is up. Fails with the reason if no link can be made. */
const join = Effect.fnUntraced(function* (clusteredNode: ClusteredNode, all: Settings, text: string) {
  const settings = all.cluster
  const { links, membership: { self } } = clusteredNode
  const address = nodeAddressOf(text)
  if (address === undefined) {
    return yield* refuse(`${text}: expected host:port, as in 10.0.0.1:4370`)
  }
  const path = unixPath(address.host)
  const hasSocketFile = unixPath(clusterListensOn(settings).host) !== undefined
  if (hasSocketFile && path === undefined) {
    return yield* refuse(
      "this node listens for others on a socket file alone: a cluster on the network needs cluster.listen"
    )
  }
  // Nodes on one machine reach each other at their cluster ports, or at socket files.
  const unixSockets = all.outbound.unixSockets || hasSocketFile || (yield* Author) === "ctl"
  const dialLimits = { ...brokerLimitsOf(all), managementPorts: true, unixSockets }
  const refusal = refusalOf(dialLimits, path === undefined ? address : { path })
  if (refusal !== undefined) return yield* refuse(refusal.message)
  const target = yield* inClusterTurn(clusteredNode, () => clusteredNode.join({ ...address, dialLimits }))
  for (let left = Math.min(settings.connectTimeoutMillis, longestMillis); left > 0; left -= patienceMillis) {
    if (target.name === self) return yield* refuse(`${text}: that is this node itself`)
    if (target.name !== undefined && links.peers.has(target.name)) return { node: target.name }
    if (target.failures > 0) return yield* refuse(`${text}: ${target.lastReason}`)
    yield* Effect.sleep(patienceMillis)
  }
  return yield* refuse(`${text}: no response in time, the node keeps trying`)
})

export const clusterStatus = ({ engine, services }: ManagedNode, clusteredNode: ClusteredNode): ClusterStatus => {
  const { scheduler: { clock: { toSystemTime } }, settings: { cluster: settings } } = services
  const { introductions, links, membership, retained, routes, takeover } = clusteredNode
  const { self, table } = membership
  const recoveryOf = (name: string) => {
    const host = leaseOf(engine)?.watch.row(name)?.host ?? ""
    return host === "" ? {} : { stand_in_on: host }
  }
  const linked = new Set([...links.peers.keys()].map((name) => table.get(name)?.address))
  return {
    cluster: settings.name,
    node: self,
    address: table.get(self)?.address ?? "",
    state: clusteredNode.state,
    program: links.identity.program,
    protocol: links.identity.versions,
    secrets: links.secrets.filter((secret) => secret !== "").length,
    majority: membership.seesMajority,
    minority: settings.minority,
    members: [...table.members.values()]
      .filter(({ name, status }) => status !== "left" || name === self)
      .sort((one, other) => ascending(one.name, other.name))
      .map((member) => ({ ...memberOf(member, links, self, routes, toSystemTime), ...recoveryOf(member.name) })),
    ownership: takeover.ownership.name,
    configured_ownership: settings.ownership,
    sessions: {
      held: takeover.ownership.counts.held,
      known: takeover.ownership.counts.known,
      moving: takeover.moving
    },
    retained_digest: folded(retained.timestamps.digest),
    different_settings: differentSettings(
      new Map(membership.present.map((name) => [name, introductions.details.get(name)?.settings ?? new Map()]))
    ),
    refused: clusteredNode.guard?.refusals.map(({ node, reason }) => ({ node, reason })) ?? [],
    unreachable: [...links.dialer.targets].flatMap(({ address, isMember, lastReason }) =>
      lastReason === "" || isMember || linked.has(keyOf(address))
        ? []
        : [{ address: keyOf(address), reason: lastReason }]
    )
  }
}

const folded = (sums: Uint32Array): string => {
  let one = 0x811c9dc5
  let two = 0x9747b28c
  for (const sum of sums) {
    one = Math.imul(one ^ sum, 0x01000193)
    two = Math.imul(two ^ sum, 0x85ebca6b)
  }
  return hex(one) + hex(two)
}

const hex = (number: number): string => (number >>> 0).toString(16).padStart(8, "0")

const memberOf = (
  { address, epoch, name, since, status }: Member,
  links: Links,
  self: string,
  { forwarder, routes }: ClusterRoutes,
  toSystemTime: (at: number) => number
): ClusterMember => {
  const link = links.links.get(name)
  const target = links.dialer.ofMember(name)
  const { program, versions } = links.identity
  const known = routes.digestOf(name)
  return {
    name,
    status,
    address,
    since: toSystemTime(since),
    started: epoch,
    ...(name === self
      ? { link: "self", link_since: null, link_fault: "", program, protocol: versions.highest }
      : link === undefined
      ? {
        link: "down",
        link_since: target?.lostAt ? toSystemTime(target.lostAt) : null,
        link_fault: (target?.lastReason || target?.lostBecause) ?? "",
        program: "",
        protocol: 0
      }
      : {
        link: "up",
        link_since: toSystemTime(link.upAt),
        link_fault: "",
        program: link.theirs?.program ?? "",
        protocol: link.peer?.version ?? 0
      }),
    owed_messages: forwarder.owedTo(name).messages,
    owed_bytes: forwarder.owedTo(name).bytes,
    queued_bytes: link?.queue.bytes ?? 0,
    routes: known?.rows ?? 0,
    routes_digest: known === undefined ? "" : hex(known.a) + hex(known.b)
  }
}
