// Removes a dead member, or all workers of a dead node. It first asks all living members what they keep for it, and can
// make them deliver these messages. Invariant: with `deliver`, nothing is removed before every living member has done so.
import { Effect, Schema } from "effect"
import { Buffer } from "node:buffer"
import { membersCalled } from "../../config/workerSettings.ts"
import { sumOf } from "../../std/collections.ts"
import { leaseOf } from "../../store/shared/HeldLease.ts"
import { type StateKind, stateKinds } from "../../store/StoredState.ts"
import type { Missing } from "../combining.ts"
import { refuse, type Refused } from "../errors.ts"
import type { ManagedNode } from "../server/ManagedNode.ts"
import { jsonOf, whyRefused } from "../server/OtherNodes.ts"
import { ClusterStatus, KeptMessages, type MembersRemoved, type Removal } from "./api.ts"
import type { ClusteredNode } from "./ClusteredNode.ts"
import { inClusterTurn, longestMillis, patienceMillis } from "./inClusterTurn.ts"

interface Keeper extends KeptMessages {
  readonly node: string
  /** False for a node of an earlier release. */
  readonly canDeliver: boolean
}

interface Responses {
  readonly keepers: ReadonlyArray<Keeper>
  readonly missing: ReadonlyArray<Missing>
}

export const removeMembers = Effect.fnUntraced(function* (
  node: ManagedNode,
  clusteredNode: ClusteredNode,
  name: string,
  { deliver = false, dry_run = false }: Removal
): Effect.fn.Return<MembersRemoved, Refused> {
  const members = membersCalled(clusteredNode.otherNodes.members(), name)
  yield* requireDead(clusteredNode, members)
  const giveUpAt = performance.now() + longestMillis
  // The first request to a node can take long, because the node loads the code of its API then.
  const counted = yield* Effect.repeat(askKeepers(clusteredNode, members, false), {
    until: ({ missing }) => missing.length === 0,
    times: 2
  })
  if (deliver) yield* requireAble(counted)
  const { keepers, missing } = deliver && !dry_run ? yield* deliverAll(clusteredNode, members, giveUpAt) : counted
  const kinds = outcomesOfStores(node, members)
  if (!dry_run) yield* Effect.forEach(members, (member) => removeMember(clusteredNode, member), { discard: true })
  return {
    members,
    messages: sumOf(keepers, ({ messages }) => messages),
    bytes: sumOf(keepers, ({ bytes }) => bytes),
    delivered: sumOf(keepers, ({ delivered }) => delivered),
    nodes: keepers.map(({ bytes, delivered, messages, node }) => ({ node, messages, bytes, delivered })),
    missing,
    kinds
  }
})

/** Nobody can count what the store of a dead member has. */
const outcomesOfStores = ({ clusteredNode, engine, services }: ManagedNode, members: ReadonlyArray<string>) => {
  const isAdopted = members.every((name) => leaseOf(engine)?.watch.row(name) !== undefined)
  const hasSchema = members.some((name) => clusteredNode?.introductions.details.get(name)?.schema)
  const own = {
    lost: true,
    reason: `only its store has this${hasSchema ? ", and a removal prevents the adoption" : ""}`
  }
  const copied = { lost: false, reason: "the members have copies, except of changes that never reached them" }
  const adopted = { lost: false, reason: "its store waits for the adoption" }
  const shared: ReadonlyArray<StateKind> = ["retained", "settings", "access"]
  const streams = new Set(members.flatMap((name) => [...services.streams.sources.remote?.streamsOf(name) ?? []]))
  const history = streams.size === 0 ? own : { ...own, reason: `${own.reason} (streams: ${[...streams].join(", ")})` }
  const ofKind = (kind: StateKind) => shared.includes(kind) ? copied : kind === "streams" ? history : own
  return stateKinds.map((kind) => ({ kind, count: null, ...isAdopted ? adopted : ofKind(kind) }))
}

export const removeMember = Effect.fnUntraced(function* (clusteredNode: ClusteredNode, name: string) {
  const error = yield* inClusterTurn(clusteredNode, () => clusteredNode.membership.remove(name))
  if (error !== undefined) return yield* refuse(`${name}: ${error}`)
})

/** Counts the messages that this node keeps for dead members. With `deliver` it begins to deliver them, or goes on. */
export const keptMessages = Effect.fnUntraced(function* (
  clusteredNode: ClusteredNode,
  members: ReadonlyArray<string>,
  deliver: boolean
): Effect.fn.Return<KeptMessages, Refused> {
  const { forwarder, redelivery } = clusteredNode.routes
  if (deliver) yield* requireDead(clusteredNode, members)
  else yield* inClusterTurn(clusteredNode, () => redelivery.counted())
  return yield* inClusterTurn(clusteredNode, () => ({
    is_done: deliver && redelivery.request(members),
    messages: sumOf(members, (member) => forwarder.owedTo(member).messages),
    bytes: sumOf(members, (member) => forwarder.owedTo(member).bytes),
    delivered: sumOf(members, (member) => redelivery.deliveredOf(member))
  }))
})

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
      yield* Effect.sleep(patienceMillis)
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
  const own = { node: otherNodes.self, canDeliver: true, ...yield* keptMessages(clusteredNode, members, deliver) }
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
  if (kept.status === 200) return { node, canDeliver: true, ...Schema.decodeUnknownSync(KeptMessages)(jsonOf(kept)) }
  if (kept.status !== 404) return { node, reason: whyRefused(kept) }
  // An earlier release has the numbers only in its status.
  const status = await otherNodes.ask(node, { ...from, method: "GET", path: "/api/v1/cluster", body: Buffer.of() })
  if ("reason" in status) return status
  if (status.status !== 200) return { node, reason: whyRefused(status) }
  const { members } = Schema.decodeUnknownSync(ClusterStatus)(jsonOf(status))
  const owed = members.filter(({ name }) => question.members.includes(name))
  const messages = sumOf(owed, ({ owed_messages }) => owed_messages)
  const bytes = sumOf(owed, ({ owed_bytes }) => owed_bytes)
  return { node, canDeliver: false, is_done: false, messages, bytes, delivered: 0 }
}

const requireAble = ({ keepers, missing }: Responses): Effect.Effect<void, Refused> => {
  const old = keepers.filter(({ canDeliver }) => !canDeliver).map(({ node }) => ({
    node,
    reason: "its release is too old"
  }))
  const unable = [...missing, ...old].map(({ node, reason }) => `${node} (${reason})`)
  if (unable.length === 0) return Effect.void
  const message = `nothing was removed, because these members cannot deliver their messages: ${unable.join(", ")}`
  return Effect.fail(refuse(message))
}
