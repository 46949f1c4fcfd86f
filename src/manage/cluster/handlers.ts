// Shows the members of the cluster, makes this node join or leave, and removes dead members. A node without a cluster
// refuses the requests. A change runs in the turn of the cluster's actor.
import { Effect, Fiber, Schema } from "effect"
import { Buffer } from "node:buffer"
import { until } from "../../base/otp/until.ts"
import { refusalOf } from "../../base/platform/outbound/addressGuard.ts"
import { unixPath } from "../../base/platform/Tcp.ts"
import { ascending, sumOf } from "../../base/std/collections.ts"
import { counted, someOf } from "../../base/std/text.ts"
import { memberDataLost } from "../../cluster/alerts.ts"
import { keyOf } from "../../cluster/links/Dialer.ts"
import type { Links } from "../../cluster/links/Links.ts"
import type { Member } from "../../cluster/membership/MemberTable.ts"
import type { ClusterRoutes } from "../../cluster/routes/ClusterRoutes.ts"
import { brokerLimitsOf } from "../../config/guard/dialLimitsOf.ts"
import { clusterListensOn } from "../../config/nodeAddresses.ts"
import { nodeAddressOf } from "../../config/sections/cluster.ts"
import type { Settings } from "../../config/Settings.ts"
import { differentSettings } from "../../config/uniformSettings.ts"
import { membersCalled } from "../../config/workerSettings.ts"
import { leaseOf } from "../../store/shared/HeldLease.ts"
import { type StateKind, stateKinds } from "../../store/StoredState.ts"
import type { Missing } from "../combining.ts"
import { refuse, Refused } from "../errors.ts"
import { Author } from "../Principal.ts"
import { changedNothing, type Handlers, logChange } from "../server/Handlers.ts"
import type { Parts } from "../server/NodeParts.ts"
import { jsonOf, whyRefused } from "../server/OtherNodes.ts"
import { adoptionKind } from "./Adoption.ts"
import type { Recoverable } from "./Recoverable.ts"
import {
  type ClusterApi,
  type ClusterMember,
  ClusterStatus,
  KeptMessages,
  type MembersRemoved,
  type Removal
} from "./api.ts"
import { whyUnlinked } from "./checks.ts"
import { type ClusteredNode, describeHeld, type HeldState, isInMinority } from "./ClusteredNode.ts"
import { localRecords } from "./localRecords.ts"
import { isVacant, openVacancies, vacancyKind } from "./Vacancy.ts"

type Needs = Parts<
  "auditLog" | "builtIn" | "clusteredNode" | "currentSettings" | "engine" | "extensions" | "log" | "services"
>

export const handlers: Handlers<typeof ClusterApi, Needs> = (node) => {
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
      const { lost_sessions: { client_ids, count } } = yield* removeMembers(node, clusteredNode, name, {})
      // This response has no body that could say so.
      const message = `Its removal has lost ${counted(count ?? 0, "session")}: ${someOf(client_ids)}`
      if (count) node.log.alerts.report(memberDataLost, name, message)
    }),
    removeAndReport: Effect.fnUntraced(function* ({ params: { name }, payload }) {
      const clusteredNode = yield* clustered
      const { deliver = false, discard = false, dry_run = false } = payload
      const fields = { node: name, deliver, ...discard && { discard } }
      yield* dry_run ? changedNothing : logChange(node, "cluster: asked to remove a member", fields)
      return yield* removeMembers(node, clusteredNode, name, payload)
    }),
    adopt: Effect.fnUntraced(function* ({ payload: { directory, dry_run: isDryRun = false } }) {
      const adopter = yield* Effect.flatMap(clustered, adopterOf)
      yield* isDryRun ? changedNothing : logChange(node, "cluster: asked to adopt a directory", { directory })
      return { stores: yield* adopter.adoptDirectory(directory, isDryRun) }
    }),
    adoptions: () => Effect.map(clustered, (clusteredNode) => ({ adoptions: listAdoptions(node, clusteredNode) })),
    kept: ({ payload: { deliver, members } }) =>
      Effect.flatMap(clustered, (clusteredNode) => keptMessages(clusteredNode, members, deliver))
  }
}

const listAdoptions = ({ builtIn }: Parts<"builtIn">, { gate }: ClusteredNode) =>
  [...builtIn.records.of(adoptionKind).all()].sort((one, other) => one.began - other.began).map((adoption) => {
    const { began, host, member, name: store, problem, state } = adoption
    const absence = {
      state: "interrupted",
      problem: `${host} is absent; the adoption goes on when it returns`
    } as const
    const progress = state === "running" && !gate.isUnderWay(adoption) ? absence : { state, problem }
    return { member, store, host, began, ...progress }
  })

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
  for (let left = Math.min(settings.connectTimeoutMillis, longestMillis); left > 0; left -= pollMillis) {
    if (target.name === self) return yield* refuse(`${text}: that is this node itself`)
    if (target.name !== undefined && links.peers.has(target.name)) return { node: target.name }
    if (target.failures > 0) return yield* refuse(`${text}: ${target.lastReason}`)
    yield* Effect.sleep(pollMillis)
  }
  return yield* refuse(`${text}: no response in time, the node keeps trying`)
})

export const clusterStatus = (
  { engine, services }: Parts<"engine" | "services">,
  clusteredNode: ClusteredNode
): ClusterStatus => {
  const { scheduler: { clock: { toSystemTime } }, settings: { cluster: settings } } = services
  const { introductions, links, membership, retained, routes, takeover, version } = clusteredNode
  const { self, table } = membership
  const recoveryOf = (name: string) => {
    const host = leaseOf(engine)?.watch.row(name)?.host ?? ""
    return host === "" ? {} : { stand_in_on: host }
  }
  const replicaOf = (name: string) => {
    const replica = clusteredNode.storeReplicas?.replicaOf(name)
    const { waiting } = clusteredNode.storeReplicas?.replicas.find(({ owner }) => owner === name) ?? {}
    return replica && { replica: { ...replica, ...waiting && !links.peers.has(name) && { waiting } } }
  }
  const linked = new Set([...links.peers.keys()].map((name) => table.get(name)?.address))
  return {
    cluster: settings.name,
    node: self,
    address: table.get(self)?.address ?? "",
    state: clusteredNode.state,
    program: links.identity.program,
    protocol: { lowest: version.version, highest: links.self.version },
    version: { number: version.version, held_back_by: version.heldBackBy },
    secrets: links.secrets.filter((secret) => secret !== "").length,
    majority: !isInMinority(clusteredNode),
    minority: settings.minority,
    members: membership.all
      .toSorted((one, other) => ascending(one.name, other.name))
      .map((member) => ({
        ...memberOf(member, links, self, routes, toSystemTime),
        ...recoveryOf(member.name),
        ...replicaOf(member.name)
      })),
    ownership: takeover.ownership.name,
    configured_ownership: links.identity.database === "" ? "gossip" : "database",
    sessions: {
      held: takeover.ownership.counts.held,
      known: takeover.ownership.counts.held,
      moving: takeover.moving
    },
    retained_digest: folded(retained.timestamps.digest),
    different_settings: differentSettings(
      new Map(membership.present.map((name) => [name, introductions.details.get(name)?.settings ?? new Map()]))
    ),
    refused: (clusteredNode.guard?.refusals ?? []).map(({ node, reason }) => ({ node, reason })),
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
  const database = name === self ? links.identity.database : links.databaseOf(name) ?? ""
  return {
    name,
    status,
    address,
    since: toSystemTime(since),
    started: epoch,
    ...database !== "" && { database },
    ...(name === self
      ? { link: "self", link_since: null, link_fault: "", program, protocol: versions.highest }
      : link === undefined
      ? {
        link: "down",
        link_since: target?.lostAt ? toSystemTime(target.lostAt) : null,
        link_fault: whyUnlinked(target),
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
    owed_messages: forwarder.pendingFor(name).messages,
    owed_bytes: forwarder.pendingFor(name).bytes,
    queued_bytes: link?.queue.bytes ?? 0,
    routes: known?.rows ?? 0,
    routes_digest: known === undefined ? "" : hex(known.a) + hex(known.b)
  }
}

/** The pause between two looks at a change that takes time. */
export const pollMillis = 50
/** Shorter than any time limit of `emqttd ctl` (timeLimits.ts). */
export const longestMillis = 8_000

/** Runs `act` in the turn of the cluster's actor and returns its result. */
export const inClusterTurn = <A>({ cluster }: ClusteredNode, act: () => A): Effect.Effect<A, Refused> =>
  Effect.callback((resume) => {
    if (!cluster.post(() => resume(Effect.succeed(act())))) {
      resume(Effect.fail(refuse("the cluster is not running at present")))
    }
  })

interface Keeper extends KeptMessages {
  readonly node: string
}

interface Responses {
  readonly keepers: ReadonlyArray<Keeper>
  readonly missing: ReadonlyArray<Missing>
}

/**
 * Removes a dead member, or all workers of a dead node. A member with a replica is adopted, and its recovery broker then
 * leaves. For the others, the living members can first deliver the messages that they keep.
 * Invariant: with `deliver`, nothing is removed before every living member has done so.
 */
export const removeMembers = Effect.fnUntraced(function* (
  node: Parts<"builtIn" | "clusteredNode" | "engine" | "services">,
  clusteredNode: ClusteredNode,
  name: string,
  { deliver = false, discard = false, dry_run = false }: Removal
): Effect.fn.Return<MembersRemoved, Refused> {
  const { membership, otherNodes, storeReplicas } = clusteredNode
  const adoptions = node.builtIn.records.of(adoptionKind)
  const vacant = openVacancies(node.builtIn.records.of(vacancyKind)).map((one) => one.name)
  const owners = storeReplicas?.replicas.map(({ owner }) => owner) ?? []
  const underWay = [...adoptions.all()].flatMap((one) => clusteredNode.gate.isUnderWay(one) ? one.member : [])
  const named = membersCalled([...new Set([...otherNodes.members(), ...vacant, ...owners, ...underWay])], name)
  const members = named.filter((member) => !isAdopted(node, clusteredNode, member))
  const isMember = (member: string) => membership.all.some((one) => one.name === member)
  const hasOnlyStore = (member: string) => !isMember(member) && [...owners, ...underWay].includes(member)
  yield* requireDead(clusteredNode, members.filter((member) => !underWay.includes(member) && !hasOnlyStore(member)))
  const adopter = clusteredNode.adopter && (yield* adopterOf(clusteredNode))
  const giveUpAt = performance.now() + longestMillis
  const waitUntil = (holds: () => boolean) =>
    Effect.timeoutOption(until(holds, pollMillis), Math.max(0, giveUpAt - performance.now()))
  // The first request to a node can take long, because the node loads the code of its API then.
  const all = yield* Effect.repeat(askKeepers(clusteredNode, members, false), {
    until: ({ missing }) => missing.length === 0,
    times: 2
  })
  if (deliver) yield* requireAble(all)
  const replicas = discard || adopter === undefined ? [] : yield* adopter.adoptReplicas(members, dry_run)
  const lost = members.filter((member) => !replicas.some((one) => one.member === member))
  const ofLost = replicas.length === 0 ? all : yield* askKeepers(clusteredNode, lost, false)
  if (discard && !dry_run && adopter !== undefined) {
    yield* adopter.discardReplicas(members)
    yield* waitUntil(() => !members.some((member) => membership.present.includes(member)))
  }
  const delivers = deliver && !dry_run
  const { keepers, missing } = delivers ? yield* deliverAll(clusteredNode, lost.filter(isMember), giveUpAt) : ofLost
  const kinds = members.length === 0 ? [] : outcomesOfStores(node, lost, replicas)
  if (!dry_run) {
    for (const member of named) {
      if (lost.includes(member) && !hasOnlyStore(member)) yield* removeMember(clusteredNode, member)
      node.builtIn.records.of(vacancyKind).remove(member)
    }
    yield* waitUntil(() => replicas.every(({ store }) => (adoptions.find(store)?.state ?? "running") !== "running"))
  }
  // The recovery brokers get all messages for their members.
  const nodes = (replicas.length === 0 ? keepers : all.keepers).map(({ bytes, messages, node: keeper }) => {
    const own = keepers.find((one) => one.node === keeper)
    const dropped = (own?.messages ?? 0) - (own?.delivered ?? 0)
    return { node: keeper, messages, bytes, delivered: Math.max(0, messages - dropped) }
  })
  return {
    members: named,
    messages: sumOf(nodes, ({ messages }) => messages),
    bytes: sumOf(nodes, ({ bytes }) => bytes),
    delivered: sumOf(nodes, ({ delivered }) => delivered),
    nodes,
    missing,
    kinds,
    replicas,
    lost_sessions: awaitsAdoption(node, lost) ? noSessions : lostSessions(ofLost)
  }
})

const adopterOf = ({ adopter }: ClusteredNode) =>
  adopter?.value === undefined ? Effect.fail(refuse("this node is still starting")) : Effect.succeed(adopter.value)

const noSessions = { count: 0, client_ids: [] }

/** A member that has restarted since does not know the sessions, and one that was cut off may lack some. */
const lostSessions = ({ keepers }: Responses): MembersRemoved["lost_sessions"] =>
  keepers.flatMap(({ sessions }) => sessions ?? []).toSorted((one, other) => other.count - one.count)[0] ??
    { count: null, client_ids: [] }

const awaitsAdoption = ({ engine }: Parts<"engine">, members: ReadonlyArray<string>): boolean =>
  members.every((name) => leaseOf(engine)?.watch.row(name) !== undefined)

/** Nobody can count all that the store of a dead member has. */
const outcomesOfStores = (
  node: Parts<"clusteredNode" | "engine" | "services">,
  members: ReadonlyArray<string>,
  replicas: ReadonlyArray<Recoverable>
) => {
  const { clusteredNode, services } = node
  const hasSchema = members.some((name) => clusteredNode?.introductions.details.get(name)?.schema)
  const store = replicas.length === 0 ? "its store" : `the store of ${members.join(", ")}`
  const own = {
    lost: true,
    reason: `only ${store} has this${hasSchema ? ", and a removal prevents the adoption" : ""}`
  }
  const copied = { lost: false, reason: "the members have copies, except of changes that never reached them" }
  const adopted = { lost: false, reason: "its store waits for the adoption" }
  const shared: ReadonlyArray<StateKind> = ["retained", "watches", "settings", "access"]
  const streams = new Set(members.flatMap((name) => [...services.streams.sources.remote.value?.streamsOf(name) ?? []]))
  const history = streams.size === 0 ? own : { ...own, reason: `${own.reason} (streams: ${[...streams].join(", ")})` }
  const ofKind = (kind: StateKind) => shared.includes(kind) ? copied : kind === "streams" ? history : own
  const ofReplica = () => ({ lost: false, reason: "its replica has this" })
  const outcome = members.length === 0 ? ofReplica : awaitsAdoption(node, members) ? () => adopted : ofKind
  return stateKinds.map((kind) => ({ kind, count: null, ...outcome(kind) }))
}

/** True if only the vacancy of the member is left. */
const isAdopted = ({ builtIn }: Parts<"builtIn">, { membership, routes }: ClusteredNode, name: string): boolean =>
  isVacant(builtIn.records.of(vacancyKind), name) && membership.status(name) === undefined && !routes.others().has(name)

export const removeMember = Effect.fnUntraced(function* (clusteredNode: ClusteredNode, name: string) {
  const error = yield* inClusterTurn(clusteredNode, () => clusteredNode.membership.remove(name))
  if (error !== undefined) return yield* refuse(`${name}: ${error}`)
})

/** Counts the messages that this node keeps for dead members. With `deliver` it begins to deliver them, or goes on. */
const keptMessages = Effect.fnUntraced(function* (
  clusteredNode: ClusteredNode,
  members: ReadonlyArray<string>,
  deliver: boolean
): Effect.fn.Return<KeptMessages, Refused> {
  const { forwarder, redelivery } = clusteredNode.routes.parts
  if (deliver) yield* requireDead(clusteredNode, members)
  else yield* inClusterTurn(clusteredNode, () => redelivery.counted())
  return yield* inClusterTurn(clusteredNode, () => ({
    is_done: deliver && redelivery.request(members),
    messages: sumOf(members, (member) => forwarder.pendingFor(member).messages),
    bytes: sumOf(members, (member) => forwarder.pendingFor(member).bytes),
    delivered: sumOf(members, (member) => redelivery.deliveredOf(member)),
    ...!deliver && sessionsOn(clusteredNode, members)
  }))
})

const sessionsOn = ({ takeover: { ownership } }: ClusteredNode, members: ReadonlyArray<string>) => {
  const lists = members.flatMap((member) => ownership.sessionsOn?.(member) ?? [])
  const sessions = {
    count: sumOf(lists, ({ count }) => count),
    client_ids: lists.flatMap(({ clientIds }) => clientIds)
  }
  return lists.length === members.length && { sessions }
}

const requireDead = Effect.fnUntraced(function* ({ membership }: ClusteredNode, members: ReadonlyArray<string>) {
  for (const member of members) {
    const error = membership.whyNotRemovable(member)
    if (error !== undefined) return yield* refuse(`${member}: ${error}`)
  }
})

const deliverAll = Effect.fnUntraced(
  function* (clusteredNode: ClusteredNode, members: ReadonlyArray<string>, giveUpAt: number) {
    while (performance.now() < giveUpAt) {
      const responses = yield* askKeepers(clusteredNode, members, true)
      if (responses.missing.length === 0 && responses.keepers.every(({ is_done }) => is_done)) return responses
      yield* Effect.sleep(pollMillis)
    }
    return yield* refuse(
      "nothing is removed yet, because the messages are still being delivered. Run the command again."
    )
  }
)

const askKeepers = Effect.fnUntraced(function* (
  clusteredNode: ClusteredNode,
  members: ReadonlyArray<string>,
  deliver: boolean
): Effect.fn.Return<Responses, Refused> {
  const { otherNodes } = clusteredNode
  const own = { node: otherNodes.self, ...yield* keptMessages(clusteredNode, members, deliver) }
  const others = otherNodes.members().filter((node) => !members.includes(node))
  const responses = yield* Effect.promise(() =>
    Promise.all(others.map((node) => askKeeper(clusteredNode, node, { members, deliver })))
  )
  const missing = responses.filter((response) => "reason" in response)
  return {
    keepers: [own, ...responses.filter((response): response is Keeper => !("reason" in response))],
    missing: missing.filter(({ node }) => !otherNodes.isDead(node))
  }
})

const askKeeper = async (
  { otherNodes }: ClusteredNode,
  node: string,
  question: { readonly members: ReadonlyArray<string>; readonly deliver: boolean }
): Promise<Keeper | Missing> => {
  const from = { accept: "", principal: otherNodes.self, role: "administrator", contentType: "application/json" }
  const body = Buffer.from(JSON.stringify(question))
  const kept = await otherNodes.ask(node, { ...from, method: "POST", path: "/api/v1/cluster/kept", body })
  if ("reason" in kept) return kept
  if (kept.status === 200) return { node, ...Schema.decodeUnknownSync(KeptMessages)(jsonOf(kept)) }
  return { node, reason: whyRefused(kept) }
}

const requireAble = ({ missing }: Responses): Effect.Effect<void, Refused> => {
  const unable = missing.map(({ node, reason }) => `${node} (${reason})`)
  if (unable.length === 0) return Effect.void
  const message = `nothing was removed, because these members cannot deliver their messages: ${unable.join(", ")}`
  return Effect.fail(refuse(message))
}
