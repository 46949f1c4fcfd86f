// Takes a node out of its cluster. `ctl cluster leave`, a recovery broker and a former worker all go this way.
// Invariant: without `force`, a node leaves only in a turn in which it holds nothing. Otherwise it stays a member.
import { Effect, Record } from "effect"
import { until } from "../../../base/otp/until.ts"
import type { SessionServices } from "../../../broker/session/SessionServices.ts"
import { inClusterTurn } from "../../../cluster/sessions/inClusterTurn.ts"
import {
  type HeldState,
  type LeaveOptions,
  leavingReason,
  type RestoredNode
} from "../../../manage/cluster/ClusteredNode.ts"
import type { Extensions } from "../../../manage/feature/Extensions.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import { callerIsTold, nothingIsLost } from "../../../metrics/generalAlerts.ts"
import { ReasonCode } from "../../../mqtt/ReasonCode.ts"
import type { HandOver, HandOvers } from "../../../store/StoredState.ts"
import { commitLastBatches } from "../../Shutdown.ts"
import { auditHandOver } from "./auditHandOver.ts"
import { strandedReplicas, untilReleased, untilReplaced } from "./heldReplicas.ts"

/** A move can bring new state, such as a will. So the kinds get further rounds. */
const maxRounds = 10

/** Returns undefined during the start. Other nodes can send requests before it is over. */
export type StartedBroker = () =>
  | Parts<"auditLog" | "currentSettings" | "listeners" | "nodeSettings" | "services">
  | undefined

type Kind = HeldState["kind"]

type Services = Pick<SessionServices, "journal" | "log" | "scheduler" | "settings">

interface LeavingNeeds {
  readonly services: Services
  readonly handOvers: Partial<HandOvers>
  readonly extensions: Extensions
  readonly started: StartedBroker
}

/** Joins two hand-overs of one kind. */
const inTurn = (first: HandOver | undefined, next: HandOver): HandOver =>
  first === undefined ? next : {
    isOptional: first.isOptional === true && next.isOptional === true,
    held: () => first.held() + next.held(),
    obstacle: (receivers) => first.obstacle?.(receivers) ?? next.obstacle?.(receivers),
    move: (receivers) => Effect.andThen(first.move(receivers), () => next.move(receivers))
  }

export class Leaving {
  /** The state that the last leave has not moved. */
  leftovers: ReadonlyArray<HeldState> = []
  private readonly ofCore: Partial<HandOvers>
  private readonly failures = new Map<Kind, string>()
  private readonly node: RestoredNode
  private readonly services: Services
  private readonly started: StartedBroker
  private readonly moveAuditLog: ReturnType<typeof auditHandOver>
  private readonly extensions: Extensions

  constructor(node: RestoredNode, { extensions, handOvers, services, started }: LeavingNeeds) {
    this.node = node
    this.services = services
    this.ofCore = handOvers
    this.extensions = extensions
    this.started = started
    this.moveAuditLog = auditHandOver(node, started)
  }

  /** The kinds move in this order. */
  private get handOvers(): ReadonlyMap<Kind, HandOver> {
    const all = new Map<Kind, HandOver>()
    for (const some of [this.ofCore, ...this.extensions.hooks.flatMap(({ handOvers }) => handOvers ?? [])]) {
      for (const [kind, next] of Record.toEntries(some as HandOvers)) all.set(kind, inTurn(all.get(kind), next))
    }
    return all
  }

  /** Lists what this node holds. A kind has a reason if it is known that it cannot move. */
  plan(options: LeaveOptions): ReadonlyArray<HeldState> {
    const receivers = () => this.receivers(options)
    const unfit = this.candidates(options).map((name) => `${name} ${this.whyUnfit(name)}`).join(", ")
    const noReceiver = receivers().length > 0 ? undefined : unfit || "no other member stays"
    const own = Array.from(this.handOvers, ([kind, handOver]) => {
      const count = handOver.held()
      const isFree = count === 0 || handOver.isOptional === true
      return { kind, count, reason: isFree ? undefined : noReceiver ?? handOver.obstacle?.(receivers) }
    })
    return [...own, ...strandedReplicas(this.node)]
  }

  /** Lists the kinds that have not moved, each with a reason. */
  held(options: LeaveOptions): ReadonlyArray<HeldState> {
    const held = this.plan(options).filter(({ count, kind }) =>
      count > 0 && this.handOvers.get(kind)?.isOptional !== true
    )
    return held.map(({ count, kind, reason }) => ({
      kind,
      count,
      reason: reason ?? this.failures.get(kind) ?? "the other members have not taken it in time"
    }))
  }

  /** Returns what has not moved. A second call waits for the first one. */
  leave(options: LeaveOptions): Effect.Effect<ReadonlyArray<HeldState>> {
    return Effect.gen({ self: this }, function* () {
      if (this.node.lifecycle.state === "member") yield* Effect.ensuring(this.attempt(options), this.stayUnlessLeft)
      yield* until(() => this.node.lifecycle.state !== "leaving")
      return this.leftovers
    })
  }

  /** The node serves clients and takes state again. */
  resume(): void {
    const { bridges, cluster, introductions, lifecycle: { isStopping } } = this.node
    this.node.lifecycle.state = "member"
    cluster.post(() => {
      introductions.change({ isLeaving: false })
      if (!isStopping) bridges.rejoin()
    })
  }

  private readonly stayUnlessLeft = Effect.sync(() => this.node.lifecycle.state === "leaving" && this.resume())

  private readonly attempt = Effect.fnUntraced(function* (this: Leaving, options: LeaveOptions) {
    const { node: { cluster, introductions, reconciler }, services: { log, settings } } = this
    this.node.lifecycle.state = "leaving"
    log.info("cluster: leaving", {})
    // A node that has just started has no links yet, and may have sessions that have ended elsewhere.
    const resynced = until(() => !reconciler.isResyncing)
    yield* Effect.timeoutOption(resynced, settings.cluster.takeoverTimeoutMillis)
    yield* untilReleased(this.node)
    this.leftovers = this.plan(options).filter(({ reason }) => reason !== undefined)
    if (this.leftovers.length === 0 || options.force === true || options.mayLeave !== undefined) {
      cluster.post(() => introductions.change({ isLeaving: true }))
      if (options.force !== true) yield* untilReplaced(this.node)
      yield* reconciler.backup.publishNow
      yield* this.moveAuditLog(this.receivers(options))
      for (let round = 1;; round++) {
        const stuck = yield* this.moveAll(options)
        yield* reconciler.backup.handOver(() => this.receivers(options))
        for (const hooks of this.extensions.hooks.toReversed()) {
          yield* hooks.afterHandOvers?.(() => this.receivers(options)) ?? Effect.void
        }
        const isStuck = (kind: Kind) => round === maxRounds || stuck.has(kind)
        if (yield* inClusterTurn(this.node.takeover, () => this.conclude(options, isStuck))) break
      }
    }
    for (const held of this.leftovers) {
      log.warning("cluster: not handed over, stays in this store", { ...held }, callerIsTold)
    }
    yield* commitLastBatches(this.services)
  })

  /** Runs one round. Returns the kinds that have made no progress. */
  private readonly moveAll = Effect.fnUntraced(function* (this: Leaving, options: LeaveOptions) {
    const stuck = new Set<Kind>()
    this.failures.clear()
    for (const [kind, handOver] of this.handOvers) {
      if (kind === "sessions") yield* this.disconnectClients
      const before = handOver.held()
      const note = ({ message }: { readonly message: string }) => Effect.sync(() => this.failures.set(kind, message))
      yield* Effect.catch(handOver.move(() => this.receivers(options)), note)
      const after = handOver.held()
      const reason = this.failures.get(kind)
      if (after === 0 && reason !== undefined) this.services.log.info("cluster: nothing to hand over", { kind, reason })
      if (after > 0 && reason !== undefined && handOver.isOptional === true) {
        const fields = { kind, count: after, reason }
        this.services.log.warning("cluster: left behind in this store", fields, nothingIsLost)
      }
      if (after < before) this.services.log.info("cluster: handed over", { kind, count: before - after })
      else if (before > 0) stuck.add(kind)
    }
    return stuck
  })

  /** Leaves the cluster if that is allowed. Returns false if another round may help. */
  private conclude(options: LeaveOptions, isStuck: (kind: Kind) => boolean): boolean {
    const { node: { links, membership, routes }, services: { log } } = this
    this.leftovers = this.held(options)
    if (!this.leftovers.every(({ kind }) => isStuck(kind))) return false
    if ((this.leftovers.length > 0 && options.force !== true) || options.mayLeave?.() === false) return true
    routes.forwarder.tellLastPositions()
    this.node.storeReplicas?.leave()
    membership.leave()
    links.withdraw("this node leaves the cluster")
    this.node.lifecycle.state = "left"
    log.info("cluster: left", {})
    return true
  }

  private readonly disconnectClients = Effect.suspend(() => {
    const open = [...this.started()?.listeners.open ?? []]
    for (const listener of open) listener.disconnectAll(ReasonCode.ServerMoved, leavingReason)
    const emptied = Effect.forEach(open, (listener) => listener.emptied)
    return Effect.timeoutOption(emptied, this.services.settings.node.shutdownTimeoutMillis)
  })

  private candidates({ notTo }: LeaveOptions): ReadonlyArray<string> {
    const { present, self } = this.node.membership
    return present.filter((name) => name !== self && !notTo.includes(name))
  }

  /** A forced leave prefers a poor store to none. */
  private receivers(options: LeaveOptions): ReadonlyArray<string> {
    const staying = this.candidates(options).filter((name) => this.whyAway(name) === undefined)
    const fit = staying.filter((name) => this.whyUnfit(name) === undefined)
    if (fit.length > 0 || options.force !== true) return fit
    return staying.filter((name) => !this.node.routes.parts.stores.down.has(name))
  }

  private whyAway(name: string): string | undefined {
    const { introductions, links, reconciler } = this.node
    const details = introductions.details.get(name)
    if (!links.peers.has(name) || details === undefined) return "has no link to this node"
    if (details.isLeaving || details.replacedEpoch !== 0) return "leaves too"
    return reconciler.awaited.closing.has(name) ? "stops" : undefined
  }

  private whyUnfit(name: string): string | undefined {
    const { introductions, routes: { parts: { stores } } } = this.node
    const settings = introductions.details.get(name)?.settings
    const isVolatile = settings?.get("store.engine") === "memory" || settings?.get("store.durability") === "memory"
    if (isVolatile && this.services.journal.enabled) return "keeps its data only in memory"
    if (stores.down.has(name)) return "cannot write to its store"
    return stores.full.has(name) ? "has a full store" : this.whyAway(name)
  }
}
