// The ownership of a cluster in PostgreSQL. A row in the shared database names the owner of each session
// (store/shared/OwnerTable.ts), and each CONNECT claims that row (OwnerClaim.ts). The registry calls the methods of
// RemoteSessions in its own turn, and they post their work. All other code runs in the cluster's turns.
// Invariant: a durable client gets no session without the database, and no second one while its owner is out of reach.
import { Effect, Schedule } from "effect"
import type { Claimed, ClaimRequest, OwnershipPolicy } from "../../../broker/session/move/RemoteSessions.ts"
import { isSuperseded } from "../../../broker/session/move/WaitingConnects.ts"
import { isOfClient, kindOf } from "../../../config/sessionIds.ts"
import type { EventLog } from "../../../metrics/EventLog.ts"
import type { StoreFailure } from "../../../store/Engine.ts"
import type { HeldLease } from "../../../store/shared/HeldLease.ts"
import { type OwnerTable, Stage } from "../../../store/shared/OwnerTable.ts"
import { clusterTrouble } from "../../alerts.ts"
import { FrameKind, type Peer } from "../../Bus.ts"
import type { ClusterContext } from "../ClusterContext.ts"
import { inClusterTurn } from "../inClusterTurn.ts"
import { claimedAfter, Names, type OwnerOrder, Wanted } from "../orderFrames.ts"
import type { ArrivedSession, Order, Ownership } from "../Ownership.ts"
import type { ClusterReconciler } from "../reconcile/ClusterReconciler.ts"
import type { Takeover } from "../Takeover.ts"
import { CheckedMoves, type CheckedMovesOptions } from "./CheckedMoves.ts"
import { maxChanges, OwnerBatches, type OwnerBatchesOptions } from "./OwnerBatches.ts"
import { OwnerChecks } from "./OwnerChecks.ts"
import { type ClaimCause, type ClaimParts, OwnerClaim } from "./OwnerClaim.ts"

export interface DatabaseOwnershipOptions
  extends Omit<OwnerBatchesOptions, "onWithdrawn" | "post">, Pick<ClaimParts, "databaseMillis">, CheckedMovesOptions {
  readonly lease: HeldLease
  /** True if this node sees most members, and none of them runs in this process. So another one can keep a will. */
  readonly isAmongOthers: () => boolean
  readonly reconciler: ClusterReconciler
}

/** A client with a clean session waits this long for the database, in ms. */
const cleanPatienceMillis = 1_000

const databasePolicy: OwnershipPolicy = {
  // The copy of a will on the backup node does not survive that node's stop.
  connackAwaitsWill: true,
  claimsMissSessions: false,
  // A recovery broker serves the sessions of an absent worker.
  awaitsAbsentWorkers: false,
  grantOverrulesRecords: true,
  // A crash can lose the token of the last connection. So only the row in the table outdates a stored session.
  recordsOutdateStoredSessions: false,
  // The sender stays the owner until the receiver has taken the row.
  sentCopiesMayServe: true
}

export class DatabaseOwnership implements Ownership {
  readonly name = "database"
  readonly policy = databasePolicy
  readonly kinds = [FrameKind.OwnerChanged]
  readonly batches: OwnerBatches
  readonly checks: OwnerChecks

  private readonly takeover: Takeover
  private readonly options: DatabaseOwnershipOptions
  private readonly parts: ClaimParts
  private readonly checkedMoves: CheckedMoves
  /** The open claims of each client id. Only the first one runs. */
  private readonly claims = new Map<string, Array<OwnerClaim>>()
  /** The claims for which all members were told to end their sessions, with the tokens of these orders. */
  private readonly endOrdered = new WeakMap<OwnerClaim, number>()
  private hasBegun = false
  private stalledAt = -Infinity

  constructor(takeover: Takeover, options: DatabaseOwnershipOptions) {
    this.takeover = takeover
    this.options = options
    const batches = this.batches = new OwnerBatches({
      ...options,
      post: takeover.post.bind(takeover),
      onWithdrawn: ({ _tag, clientId }, row) => {
        if (_tag === "Claim" && row !== undefined) this.checks.takeAfterLateClaim(clientId, row)
      }
    })
    const checks = this.checks = new OwnerChecks({
      ...options,
      takeover,
      batches,
      isClaiming: (clientId) => !this.hasBegun || this.claims.has(clientId)
    })
    this.parts = { ...options, takeover, batches, checks, onDone: this.claimDone.bind(this) }
    const moves = this.checkedMoves = new CheckedMoves(options)
    options.lease.onRoster.listen(() => moves.isWaiting && takeover.post(() => moves.goOn()))
  }

  /** The table has the sessions of all members. */
  begin(): void {
    this.hasBegun = true
    this.checks.addAll()
    for (const [first] of [...this.claims.values()]) first?.start()
  }

  get counts(): Ownership["counts"] {
    return { held: this.checks.held.size, claims: this.claims.size }
  }

  /** When the database has last failed or stalled, in ms. This node then loses track of changes that nobody needs. */
  get troubledAt(): number {
    return Math.max(this.stalledAt, this.batches.failedAt)
  }

  // --- the registry's side -----------------------------------------------------------------------------------------

  /** Each node has its own sessions for message rules. Every other session needs the row. */
  holds(clientId: string): boolean {
    return kindOf(clientId) === "rule"
  }

  tokenOf(clientId: string): number {
    return this.checks.held.get(clientId) ?? 0
  }

  /** Only the database gives tokens. */
  attached(): number {
    return 0
  }

  claim(request: ClaimRequest, respond: (claimed: Claimed) => void): void {
    const { clientId } = request
    this.takeover.whenResynced(clientId, () => {
      // The CONNECT may have waited in its socket during a pause. Its claim would close the client's later connection.
      if (isSuperseded(this.options.reconciler, request)) respond({ _tag: "Superseded" })
      else this.serveWithoutDatabase(this.open(clientId, { _tag: "Connect", request, respond }))
    })
  }

  stayed(clientId: string): void {
    this.takeover.post(() => this.keeps(clientId))
  }

  ended(clientId: string): void {
    this.takeover.post(() => this.release(clientId))
    this.takeover.sessionEnded(clientId)
  }

  /** The check deletes the row, unless the client id has a session here again. */
  private release(clientId: string): void {
    const { checks, options: { sessions } } = this
    const isUnentered = sessions.get(clientId) === undefined && checks.unentered.delete(clientId)
    if (isUnentered && !checks.held.has(clientId)) checks.cancel(clientId)
    else checks.add(clientId)
  }

  // --- claims ------------------------------------------------------------------------------------------------------

  claimOffered(clientId: string, from: string): void {
    if (!this.claims.has(clientId)) this.open(clientId, { _tag: "Offer", from })
  }

  private open(clientId: string, cause: ClaimCause): OwnerClaim {
    const claim = new OwnerClaim(this.parts, clientId, cause)
    const earlier = this.claims.get(clientId) ?? []
    this.claims.set(clientId, [...earlier, claim])
    this.checks.cancel(clientId)
    if (earlier.length === 0 && this.hasBegun) claim.start()
    return claim
  }

  private claimDone(claim: OwnerClaim): void {
    const { clientId } = claim
    const [next, ...later] = (this.claims.get(clientId) ?? []).filter((other) => other !== claim)
    if (next === undefined) this.claims.delete(clientId)
    else this.claims.set(clientId, [next, ...later])
    if (!claim.wasGranted && this.mayHaveLeftovers(clientId)) this.checks.add(clientId)
    if (next?.phase === "queued" && this.hasBegun) next.start()
    this.takeover.departures.unblock(clientId)
  }

  /** While the database is down, clients with ever new ids must not fill the memory with checks. */
  private mayHaveLeftovers(clientId: string): boolean {
    const { batches, checks, options: { sessions } } = this
    return batches.silentMillis < cleanPatienceMillis || checks.held.has(clientId) || checks.unentered.has(clientId) ||
      sessions.get(clientId) !== undefined
  }

  /**
   * A clean session needs no store. So the node asks all present members to end the client's other sessions, and enters
   * the new one when the database is back. It waits for their responses, because it may be cut off without knowing it.
   */
  private serveWithoutDatabase(claim: OwnerClaim): void {
    const { batches, checks, endOrdered, options: { bus, clock, isAmongOthers, members }, takeover } = this
    const { clientId, connect } = claim
    if (connect?.request.cleanStart !== true || connect.request.isDurable || !isOfClient(clientId)) return
    if (batches.silentMillis < cleanPatienceMillis || endOrdered.has(claim) || !isAmongOthers()) return
    const others = members.present.filter((name) => name !== bus.self.name)
    if (!others.every((name) => bus.peers.has(name))) return
    const token = clock.next()
    const unconfirmed = new Set(members.present)
    const confirm = (name: string) => {
      unconfirmed.delete(name)
      if (unconfirmed.size > 0 || claim.connect === undefined) return
      checks.unentered.add(clientId)
      claim.respond({ _tag: "Granted", token, state: null })
    }
    endOrdered.set(claim, token)
    this.options.reconciler.absences.unsettle()
    for (const name of others) {
      takeover.order(
        name,
        { clientId, token, wanted: Wanted.End, mark: connect.request.mark },
        (outcome) => outcome === "none" && confirm(name)
      )
    }
    confirm(bus.self.name)
  }

  // --- moves -------------------------------------------------------------------------------------------------------

  /** A donor may leave while a claim waits, because the owner may be waiting for it. */
  blocks(clientId: string, wanted: Wanted): boolean {
    const { arrivals } = this.takeover
    return wanted === Wanted.Merge ? arrivals.hasBegun(clientId) : arrivals.has(clientId)
  }

  decideOrder(order: Order): ReturnType<Ownership["decideOrder"]> {
    const { clientId, wanted } = order
    // The response "no session" would be wrong, because the registry is about to open one.
    if (this.claims.get(clientId)?.[0]?.mayOwn === true) return "blocked"
    if (this.isOverruled(order)) return "overruled"
    const { checkedMoves, checks: { held }, options: { sessions }, takeover: { departures } } = this
    const isUnknown = wanted === Wanted.State && !held.has(clientId) && sessions.get(clientId) === undefined
    if (isUnknown && !checkedMoves.mayDeny(order, () => departures.unblock(clientId))) return "blocked"
    if (wanted !== Wanted.End) held.delete(clientId)
    checkedMoves.begins(order)
    return "ready"
  }

  confirmArrival(order: Order, done: (isSafe: boolean) => void): void {
    this.checkedMoves.confirmArrival(order, done)
  }

  private isOverruled({ clientId, peer, token, wanted }: Order): boolean {
    const { checks: { held }, options: { bus, sessions }, takeover } = this
    const session = sessions.get(clientId)
    if (token < Math.max(held.get(clientId) ?? 0, session?.move.token ?? 0) && kindOf(clientId) !== "rule") return true
    if (wanted === Wanted.End) return false
    if (wanted === Wanted.Idle && session?.connected === true && session.isOfClient && !takeover.isOffering) return true
    return !bus.peers.has(peer) || (wanted === Wanted.Merge && held.has(clientId))
  }

  /** A current session stays with its owner, unless a claim waits for it. */
  decideArrival({ clientId, head, isAwaited }: ArrivedSession): "ended" | "complete" {
    return isAwaited || head?.row.outdated === true || kindOf(clientId) === "bridge" ? "complete" : "ended"
  }

  /** After a clean start without the database, the row still names this node. */
  orderDone({ clientId, wanted }: Order): void {
    const { checks } = this
    if (wanted === Wanted.End && (checks.held.has(clientId) || checks.unentered.has(clientId))) this.release(clientId)
  }

  keeps(clientId: string): void {
    this.checks.add(clientId)
  }

  // --- frames ------------------------------------------------------------------------------------------------------

  receive(_: Peer, _kind: FrameKind, bytes: Buffer): void {
    for (const clientId of Names.read(bytes)) this.checks.add(clientId)
  }

  refused(peer: string, order: OwnerOrder): void {
    const { clientId, mark, token } = order
    const claims = this.claims.get(clientId) ?? []
    const ending = claims.find((claim) => this.endOrdered.get(claim) === token)
    // The peer has a later claim or another user. If the client still waits, it connects again and gets a new token.
    if (ending !== undefined) ending.respond(claimedAfter(mark))
    else claims[0]?.refused(peer, order)
  }

  /** A move between the two nodes may have broken off, or a clean start may have ended a session here. */
  linkUp({ name }: Peer): void {
    if (this.hasBegun) this.checks.addAll()
    for (const [first] of this.claims.values()) first?.linkUp(name)
  }

  tick(now: number): void {
    if (this.batches.silentMillis >= cleanPatienceMillis) this.stalledAt = now
    for (const claim of [...this.claims.values()].flat()) {
      this.serveWithoutDatabase(claim)
      claim.tick(now)
    }
    this.checks.tick()
    this.checkedMoves.goOn()
  }
}

interface Changeover extends ClusterContext {
  readonly table: OwnerTable
  readonly database: DatabaseOwnership
  readonly takeover: Takeover
  readonly log: EventLog
  /** The other members that gossip knows. Undefined while the node still looks for them. */
  readonly others: () => ReadonlyArray<string> | undefined
  /** True for a linked member whose store is not in this database. A row with its name is outdated. */
  readonly isOutside: (name: string) => boolean
  /** True for a member that may refuse this node as foreign. */
  readonly mayRefuse: (name: string) => boolean
  /** Ends the ownership by gossip, in a turn of the cluster. */
  readonly endGossip: () => void
}

const lookMillis = 100
/** The log names the members that are awaited after this number of looks. */
const quietLooks = 50
/** A start or a rolling restart ends within this number of looks, some 10 minutes. A longer wait raises an alert. */
const stuckLooks = 1_200
/** A failed call may still take effect for this long, in ms. */
const lateCallMillis = 30_000
/** The database has to work for this long before this node reads all its rows again, in ms. */
const calmMillis = 1_000

/** True if the cluster uses the table, or is about to. */
export const hasChangedOver = (stages: ReadonlyMap<string, Stage>): boolean =>
  [...stages.values()].some((stage) => stage > Stage.Registered)

/**
 * Brings a node to the table of owners. While some member has its store elsewhere, gossip decides. Then all members pause
 * their claims, enter their sessions, and begin together. A member that has done so before begins at once.
 * Invariant: no member claims in the table before all members have entered their sessions.
 */
export const changeOver = Effect.fnUntraced(function* (changeover: Changeover, stages: ReadonlyMap<string, Stage>) {
  const { bus, database, endGossip, log, sessions, takeover } = changeover
  if (stages.get(bus.self.name) !== Stage.Entered) {
    yield* awaitMembers(changeover, Stage.Registered, (now) => unregistered(changeover, now))
    takeover.remote = database
    while (takeover.ownership.counts.claims > 0 || takeover.moving > 0) yield* Effect.sleep(lookMillis)
    yield* awaitMembers(changeover, Stage.Paused, behind(Stage.Paused))
    yield* inClusterTurn(takeover, endGossip)
    yield* enterSessions(changeover)
    log.info("cluster: the database decides which node has a session", { sessions: sessions.size })
  }
  yield* awaitMembers(changeover, Stage.Entered, behind(Stage.Entered))
  yield* inClusterTurn(takeover, () => database.begin())
  return yield* watchOwnRows(changeover)
})

/** A member enters its sessions only after all have paused. So one that has not paused by then is new, and has none. */
const behind = (stage: Stage) => (stages: ReadonlyMap<string, Stage>): ReadonlyArray<string> => {
  const least = [...stages.values()].includes(Stage.Entered) ? Stage.Paused : Stage.Registered
  return [...stages].filter(([, reached]) => least <= reached && reached < stage).map(([name]) => name)
}

/** Returns undefined while the node does not know all members. */
const unregistered = ({ isOutside, mayRefuse, others }: Changeover, stages: ReadonlyMap<string, Stage>) =>
  hasChangedOver(stages)
    ? [...stages.keys()].filter(mayRefuse)
    : others()?.filter((name) => !stages.has(name) || isOutside(name))

const awaitMembers = Effect.fnUntraced(function* (
  { log, table }: Changeover,
  stage: Stage,
  awaited: (stages: ReadonlyMap<string, Stage>) => ReadonlyArray<string> | undefined
) {
  for (let looks = 0;; looks++) {
    const stages = yield* untilSuccess(table.reach(stage))
    const names = awaited(stages)
    if (names?.length === 0) return
    // A foreign node has logged its refusal instead.
    if (looks % stuckLooks === quietLooks && !(stage === Stage.Registered && hasChangedOver(stages))) {
      const message = stage === Stage.Registered
        ? "cluster: gossip decides about sessions until all members have their stores in this database"
        : "cluster: durable clients wait until all members have entered their sessions in the database"
      const fields = { waiting_for: names?.join(", ") ?? "the first link" }
      if (looks < stuckLooks) log.info(message, fields)
      else log.warning(message, fields, clusterTrouble)
    }
    yield* Effect.sleep(looks < quietLooks ? lookMillis : 5 * lookMillis)
  }
})

/** If gossip has left two sessions of one client, the later one wins, and the first check merges the other into it. */
const enterSessions = Effect.fnUntraced(function* ({ clock, database: { batches }, sessions, takeover }: Changeover) {
  const current = [...sessions.all()].filter(({ kind, move }) => !move.isOutdated && kind !== "rule")
  for (let at = 0; at < current.length; at += maxChanges) {
    const slice = current.slice(at, at + maxChanges)
    yield* Effect.callback<void>((resume) => {
      let open = slice.length
      const done = () => --open === 0 && resume(Effect.void)
      takeover.post(() => {
        for (const { clientId, move: { token } } of slice) {
          clock.observe(token)
          batches.add({ _tag: "Enter", clientId, token, begins: false }, done)
        }
      })
    })
  }
})

/** A crash leaves the rows of sessions that were in no store. A late call can enter a session that has ended since. */
const watchOwnRows = Effect.fnUntraced(function* (changeover: Changeover) {
  const { database, now } = changeover
  for (;;) {
    const checkedAt = now()
    yield* checkOwnRows(changeover)
    do yield* Effect.sleep(calmMillis)
    while (checkedAt >= database.troubledAt + lateCallMillis || now() < database.troubledAt + calmMillis)
  }
})

const checkOwnRows = Effect.fnUntraced(function* ({ database, sessions, table, takeover }: Changeover) {
  for (let after = "";;) {
    const rows = yield* untilSuccess(table.readOwn(after, maxChanges))
    const last = rows.at(-1)
    if (last === undefined) return
    after = last.clientId
    yield* inClusterTurn(takeover, () => {
      for (const { clientId } of rows) if (sessions.get(clientId) === undefined) database.checks.add(clientId)
    })
    yield* Effect.sleep(lookMillis)
  }
})

/** The lease reports a database that does not respond. */
const untilSuccess = <A>(call: Effect.Effect<A, StoreFailure>): Effect.Effect<A> =>
  Effect.orDie(Effect.retry(call, Schedule.spaced(lookMillis)))
