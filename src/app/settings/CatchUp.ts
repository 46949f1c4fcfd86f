// A node that starts lets nobody in until it has the replicated records of its linked peers: stored settings, users,
// access rules, keys and bans. This wait has a time-out.
// With database ownership, it needs the records of one member that has caught up, or else those of all members. There,
// a node whose store has never caught up waits without a time-out.
import { Effect } from "effect"
import { clientsLockedOut } from "../../access/alerts.ts"
import { until } from "../../base/otp/until.ts"
import { requestKind } from "../../cluster/requests/RequestKind.ts"
import type { ClusteredNode } from "../../manage/cluster/ClusteredNode.ts"
import type { NodeParts } from "../../manage/server/NodeParts.ts"
import { type HeldLease, leaseOf } from "../../store/shared/HeldLease.ts"
import type { DurableStore } from "../store/openStore.ts"

/** A store has one record of this kind once it has caught up. */
const caughtUpKind = "cluster_caught_up"

/** With `compares`, the peer sends its digest before it responds. This node then asks for the records that differ. */
const progress = requestKind<{ compares: boolean }, { hasCaughtUp: boolean; hasSentAll: boolean }>("records progress", {
  limitMillis: 2_000
})

const waitingReason = "this node waits for the settings, users and access rules of its cluster"

const retryMillis = 100
/** The start itself waits this long for running members. */
const startMillis = 5_000

type Host = Pick<NodeParts, "nodeSettings" | "services">

export class CatchUp {
  private isWaiting: boolean
  private readonly node: ClusteredNode | undefined
  private readonly store: DurableStore
  private readonly lease: HeldLease | undefined

  /** Call this before the first link is up. */
  constructor(node: ClusteredNode | undefined, store: DurableStore) {
    this.node = node
    this.store = store
    this.lease = node && leaseOf(store.engine)
    this.isWaiting = this.lease !== undefined
    node?.requests.serve(progress, ({ compares }, { peer }) => {
      if (compares) node.records.sendDigest([peer])
      return { hasCaughtUp: !this.isWaiting, hasSentAll: node.records.hasSentAll(peer) }
    })
  }

  get closedBecause(): string | undefined {
    return this.isWaiting ? waitingReason : undefined
  }

  /** Waits for a moment, and then goes on in the background, because an adoption begins only after the start. */
  readonly run = Effect.fnUntraced({ self: this }, function* (this: CatchUp, host: Host) {
    const { lease, node, store: { engine, journal } } = this
    if (node === undefined) return
    // A recovery broker has no clients, and it never counts as a member that has caught up.
    if (engine === undefined || lease === undefined || this.isRecoveryBroker(lease.name)) {
      return yield* catchUpWithLinked(node, host)
    }
    const { log } = host.services
    const { peers } = node.links
    const isNew = node.guard?.isOutsider === true || (yield* engine.readRecords(caughtUpKind, "", 1)).length === 0
    const sources = () => isNew ? this.others(node) : [...peers.keys()]
    const fetch = Effect.gen({ self: this }, function* () {
      // The stored settings may raise the limits for users and access rules, so a second pass fetches the rest.
      for (let pass = 0; pass < 2; pass++) {
        for (let linked = peers.size; !(yield* this.fetchRecords(node, sources())); linked = peers.size) {
          yield* Effect.timeoutOption(until(() => peers.size > linked), retryMillis)
        }
        yield* host.nodeSettings.applyLatest({ isStarting: true })
      }
      if (isNew) journal.putRecord(caughtUpKind, "records", new Uint8Array(1))
    })
    const open = Effect.sync(() => void (this.isWaiting = false))
    if (!isNew) {
      yield* Effect.timeoutOption(fetch, startMillis)
      return yield* Effect.andThen(host.nodeSettings.applyLatest({ isStarting: true }), open)
    }
    yield* Effect.forkScoped(Effect.andThen(fetch, open))
    const isDown = (name: string) => ["disconnected", "released"].includes(lease.watch.row(name)?.holder ?? "")
    const needsAdoption = () => this.others(node).length > 0 && this.others(node).every(isDown)
    yield* Effect.timeoutOption(until(() => !this.isWaiting || needsAdoption()), startMillis)
    if (this.isWaiting) {
      log.warning(`cluster: clients are refused while ${waitingReason}`, {
        waiting_for: this.others(node).filter((name) => !peers.has(name)).join(", ")
      }, clientsLockedOut)
    }
  })

  private isRecoveryBroker(name: string): boolean {
    return Boolean(this.lease?.watch.row(name)?.host)
  }

  private others({ guard, membership }: ClusteredNode): ReadonlyArray<string> {
    // A foreign node waits for the members, but they do not wait for it.
    const foreign = guard?.isOutsider === false ? guard.refusals.map(({ node }) => node) : []
    return (this.lease?.watch.members ?? []).map(({ name }) => name)
      .filter((name) => name !== membership.self && membership.status(name) !== "left" && !foreign.includes(name))
  }

  /** Returns false if the linked members are not enough, or if a link has failed. */
  private fetchRecords(
    node: ClusteredNode,
    others: ReadonlyArray<string>
  ): Effect.Effect<boolean> {
    const { peers } = node.links
    return Effect.gen({ self: this }, function* () {
      for (const peer of [...peers.keys()].filter((name) => !this.isRecoveryBroker(name))) {
        const result = yield* askProgress(node, peer)
        if ("response" in result && result.response.hasCaughtUp && (yield* fetchFrom(node, peer))) return true
      }
      return others.every((name) => peers.has(name)) && (yield* fetchFromAll(node, others))
    })
  }
}

const askProgress = ({ requests }: ClusteredNode, peer: string, compares = false) =>
  Effect.promise(() => requests.ask(progress, peer, { compares }))

/** Waits until the peer has sent all records that are newer there. Returns false if the link has failed. */
const fetchFrom = Effect.fnUntraced(function* (node: ClusteredNode, peer: string) {
  const { peers } = node.links
  const link = peers.get(peer)
  let result = yield* askProgress(node, peer, true)
  while ("response" in result) {
    result = yield* askProgress(node, peer)
    if ("response" in result && result.response.hasSentAll) return peers.get(peer) === link
    yield* Effect.sleep(retryMillis)
  }
  return false
})

const fetchFromAll = (node: ClusteredNode, peers: ReadonlyArray<string>): Effect.Effect<boolean> =>
  Effect.map(
    Effect.forEach(peers, (peer) => fetchFrom(node, peer), { concurrency: "unbounded" }),
    (results) => results.every(Boolean)
  )

/** The records come first, because applying a revision opens the listeners. */
const catchUpWithLinked = Effect.fnUntraced(function* (node: ClusteredNode, { nodeSettings }: Host) {
  const fetch = () => Effect.timeoutOption(fetchFromAll(node, [...node.links.peers.keys()]), startMillis)
  const former = nodeSettings.inForce
  yield* fetch()
  yield* nodeSettings.applyLatest({ isStarting: true })
  // The stored settings may raise the limits for users and access rules, so a second pass fetches the rest.
  if (nodeSettings.inForce !== former) yield* fetch()
})
