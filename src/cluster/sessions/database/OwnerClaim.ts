// One claim of a client id in the table of owners, from top to bottom: get a fencing token, fetch the session from its
// owner, store it, take the row. Plain code in the cluster's turns. Owned by DatabaseOwnership.
// Invariants: a claim is granted only if the row names this node and has the claim's token. The former owner may delete
// its copy only after the row names this node. A CONNECT that only one user may make takes no token before its user is
// checked, because a token supersedes all other claims.
import type { Claimed, ClaimRequest, SessionState } from "../../../broker/session/move/RemoteSessions.ts"
import { isSuperseded } from "../../../broker/session/move/WaitingConnects.ts"
import { kindOf } from "../../../config/sessionIds.ts"
import type { OwnerRow } from "../../../store/shared/OwnerTable.ts"
import { FrameKind } from "../../Bus.ts"
import type { OnArrival } from "../Arrivals.ts"
import type { ClusterContext } from "../ClusterContext.ts"
import { claimedAfter, Names, type OwnerOrder, Wanted } from "../orderFrames.ts"
import type { ClusterReconciler } from "../reconcile/ClusterReconciler.ts"
import { sessionLookup } from "../sessionLookup.ts"
import type { MoveName } from "../step.ts"
import type { Takeover } from "../Takeover.ts"
import type { OwnerBatches } from "./OwnerBatches.ts"
import type { OwnerChecks } from "./OwnerChecks.ts"

export interface ClaimParts extends ClusterContext {
  /** The longest time that a CONNECT waits for the database. */
  readonly databaseMillis: number
  readonly takeover: Pick<Takeover, "arrivals" | "departures" | "order">
  readonly reconciler: ClusterReconciler
  readonly batches: OwnerBatches
  readonly checks: Pick<OwnerChecks, "held" | "validate">
  /** The claim has nothing more to do. */
  readonly onDone: (claim: OwnerClaim) => void
}

/** A CONNECT that waits, or a session that a leaving node offers. */
export type ClaimCause =
  | { readonly _tag: "Connect"; readonly request: ClaimRequest; readonly respond: (claimed: Claimed) => void }
  | { readonly _tag: "Offer"; readonly from: string }

type Phase =
  /** An earlier claim of the client id is still open. */
  | "queued"
  /** The row is read, and its node says whether the session belongs to this user. */
  | "checking"
  /** The database has not responded yet. */
  | "asking"
  /** The owner has no link to this node, or this node is still sending the session to a former claimant. */
  | "waiting"
  /** The owner sends the session. */
  | "fetching"
  | "storing"
  | "taking"
  /** After a clean start, the former owner closes its connection. */
  | "ending"
  | "done"

/** True if the CONNECT must stop looking for its session, because it would take it from a later connection. */
const isTooLateToSearch = (reconciler: ClusterReconciler, request: ClaimRequest): boolean =>
  reconciler.hasWaitedLong(request.askedAt) && isSuperseded(reconciler, request)

/** While the owner has no link, the row is read again after this time, in ms. */
const rereadMillis = 1_000
/** A clean start waits this long until the former owner has closed its connection, in ms. */
const endMillis = 1_000
/** A database that is only busy responds within this time, in ms. */
const responseMillis = 250

export class OwnerClaim {
  readonly clientId: string
  phase: Phase = "queued"
  /** True if the session on this node is known to be the current one. */
  wasGranted = false
  /** The CONNECT that has no response yet. */
  connect: Extract<ClaimCause, { _tag: "Connect" }> | undefined

  private readonly parts: ClaimParts
  private readonly cause: ClaimCause
  private readonly openedAt: number
  private waitsSince: number
  private token = 0
  /** The node that the row has named last. */
  private owner = ""
  private nextStepAt = 0

  constructor(parts: ClaimParts, clientId: string, cause: ClaimCause) {
    this.parts = parts
    this.clientId = clientId
    this.cause = cause
    this.connect = cause._tag === "Connect" ? cause : undefined
    this.waitsSince = this.openedAt = parts.now()
  }

  /** True if the row may name this node, although the registry has not opened the session yet. */
  get mayOwn(): boolean {
    return ["asking", "storing", "taking", "ending"].includes(this.phase)
  }

  // --- the steps ---------------------------------------------------------------------------------------------------

  /** An offer takes no new token, so it does not supersede a client that waits on another node. */
  start(): void {
    if (this.cause._tag === "Connect") {
      const { mark } = this.cause.request
      // The registry has checked the user of a session on this node.
      return mark === null || this.parts.checks.held.has(this.clientId) ? this.ask("Claim") : this.checkUser(mark)
    }
    if (kindOf(this.clientId) !== "rule") return this.ask("Read")
    this.owner = this.cause.from
    this.fetch()
  }

  /** The node `without` has just said that it has no such session. */
  private checkUser(mark: string, without?: string): void {
    const { clientId, parts: { batches, bus, now, reconciler, requests, slowdown } } = this
    this.phase = "checking"
    batches.add({ _tag: "Read", clientId }, (row) => {
      if (this.connect === undefined || isTooLateToSearch(reconciler, this.connect.request)) {
        return this.finish({ _tag: "Superseded" })
      }
      if (row === undefined && this.owner !== "" && without === undefined) reconciler.resync.doubt()
      const node = row?.node ?? bus.self.name
      if (node === bus.self.name || node === without || this.goesOnWithout(node)) return this.ask("Claim")
      if (this.owner === "") this.waitsSince = now()
      this.owner = node
      requests.send(sessionLookup(slowdown), node, { clientId, mark }, (result) => {
        if (this.phase === "done") return
        if ("error" in result) return this.wait()
        // The session may have moved on since the row was read.
        if (!result.response.exists) this.checkUser(mark, node)
        else if (result.response.isOfOtherUser) this.finish({ _tag: "Refused", holder: result.response.holder })
        else this.ask("Claim")
      })
    }, () => this.phase === "done")
  }

  /**
   * A row does not show whether its session is stored. A node that has crashed leaves the rows of all its clients, and
   * those with clean sessions must not wait for it. A node that was stopped leaves only those of stored sessions.
   */
  private goesOnWithout(owner: string): boolean {
    const { cause, parts: { bus, reconciler: { awaited } } } = this
    return cause._tag === "Connect" && cause.request.cleanStart && owner !== bus.self.name && !bus.peers.has(owner) &&
      !(awaited.isStopped(owner) && awaited.awaits(owner))
  }

  private readAgain(): void {
    if (this.token === 0) this.start()
    else this.ask("Read")
  }

  private ask(_tag: "Claim" | "Read"): void {
    if (_tag === "Claim") this.token = 0
    this.phase = "asking"
    this.parts.batches.add({ _tag, clientId: this.clientId }, (row) => this.follow(row), () => this.phase === "done")
  }

  /** Decides the next step from the latest row. */
  private follow(row: OwnerRow | undefined): void {
    const { cause, clientId, parts: { bus, checks, reconciler, takeover } } = this
    // The time for the owner begins when the database has named it.
    if (this.owner === "") this.waitsSince = this.parts.now()
    this.token ||= row?.token ?? 0
    if (cause._tag === "Offer") {
      if (row?.node !== cause.from || row.token !== this.token) return this.refuseOffer(cause.from)
    } else {
      if (this.connect === undefined) return this.finish()
      // The row does not show a later session that has come and gone, or one that began while this claim was on its way.
      if (isTooLateToSearch(reconciler, cause.request)) return this.finish({ _tag: "Superseded" })
      if (row === undefined) {
        // The owner has released the row or has left the cluster, or a later session has come and gone.
        reconciler.resync.doubt()
        return this.ask("Claim")
      }
      if (row.token !== this.token) return this.finish({ _tag: "Superseded" })
      if (this.mayRevive(cause.request, row)) {
        return this.finish({ _tag: "Unavailable", reason: "its CONNECT has waited through a failure" })
      }
      // The row shows a later clean start before its node has written the connection record.
      const { askedAt } = cause.request
      const hasLaterSession = row.node !== bus.self.name && row.began > askedAt
      if (hasLaterSession && reconciler.hasWaitedLong(askedAt)) return this.finish({ _tag: "Superseded" })
    }
    this.owner = row.node
    if (cause._tag === "Connect" && (!cause.request.resume || this.goesOnWithout(row.node))) return this.startClean(row)
    checks.validate(clientId, row)
    if (row.node !== bus.self.name) this.fetch()
    // The new token makes the former claimant fail, so the session comes back.
    else if (takeover.departures.has(clientId)) this.wait()
    else this.grant()
  }

  /**
   * True if the CONNECT would begin a stored session, although its client may have given it up and ended a later session
   * on another node. That leaves no row, and a failure may hold the connection record back. A new CONNECT is served.
   */
  private mayRevive({ askedAt, isDurable }: ClaimRequest, row: OwnerRow): boolean {
    const { batches, bus, reconciler, reconciler: { absences, resync }, sessions } = this.parts
    const isInDoubt = askedAt < resync.doubtsBefore || (batches.failedAt >= this.openedAt && absences.missesMembers)
    return isInDoubt && isDurable && reconciler.hasWaitedLong(askedAt) && row.node === bus.self.name &&
      sessions.transfers.current(this.clientId) === undefined
  }

  /** The row ends the stored session at once, so its node need not be in reach. */
  private startClean(row: OwnerRow): void {
    const { bus, now, reconciler } = this.parts
    if (row.node === bus.self.name && row.began === row.token) return this.grant()
    this.take(true, () => {
      if (row.node === bus.self.name) return this.grant()
      this.phase = "ending"
      this.nextStepAt = now() + endMillis
      this.order(Wanted.End, (outcome) => {
        // The client may still have a connection on the other node, so the nodes have to keep connection records.
        if (outcome === "failed") reconciler.absences.unsettle()
        if (this.phase === "ending") this.grant()
      })
    })
  }

  private fetch(): void {
    this.phase = "fetching"
    this.order(this.cause._tag === "Offer" ? Wanted.Idle : Wanted.State, (outcome) => {
      if (this.phase === "done") return
      if (typeof outcome !== "string") this.store(outcome)
      else if (this.cause._tag === "Offer") this.finish()
      else if (outcome === "none") this.take(true, () => this.grant())
      else this.wait()
    })
  }

  private order(wanted: Wanted, onArrival: OnArrival): void {
    const { clientId, connect, owner, parts: { takeover }, token } = this
    takeover.order(owner, { clientId, token, wanted, mark: connect?.request.mark ?? null }, onArrival)
  }

  private wait(): void {
    const { bus, now } = this.parts
    this.phase = "waiting"
    this.nextStepAt = now() + (this.owner === bus.self.name || bus.peers.has(this.owner) ? 0 : rereadMillis)
  }

  /** Until the row names this node, the stored session is only a copy. */
  private store(state: SessionState): void {
    const { bus, takeover: { arrivals } } = this.parts
    const { move } = this
    this.phase = "storing"
    arrivals.store(state, () => {
      if (this.phase !== "storing") return
      const confirm = () => {
        // The former owner has taken its copy back, and has to learn that it is outdated.
        if (!arrivals.installed(move)) bus.send(move.peer, FrameKind.OwnerChanged, Names.write([move.clientId]))
      }
      if (kindOf(move.clientId) !== "rule") return this.take(false, () => this.grant(), confirm)
      confirm()
      this.finish()
    })
  }

  /** The change is never withdrawn. Only its response says which of two copies is the current one. */
  private take(begins: boolean, onTaken: () => void, onOwned?: () => void): void {
    const { clientId, move, parts: { batches, bus, checks, takeover }, token } = this
    this.phase = "taking"
    batches.add({ _tag: "Take", clientId, token, from: move.peer, begins }, (row) => {
      const isOwned = row?.node === bus.self.name
      if (!begins || this.connect?.request.resume === true) checks.validate(clientId, row)
      if (isOwned) onOwned?.()
      else takeover.arrivals.cancel(move)
      if (isOwned && row.token === token) onTaken()
      else this.follow(row)
    })
  }

  private grant(): void {
    const { cause, clientId, connect, parts: { checks, takeover }, token } = this
    checks.held.set(clientId, token)
    this.wasGranted = connect !== undefined || cause._tag === "Offer"
    this.finish({ _tag: "Granted", token, state: null })
    takeover.departures.recall(clientId)
  }

  /** The leaving node checks its session, which is outdated or has ended. */
  private refuseOffer(from: string): void {
    this.parts.bus.send(from, FrameKind.OwnerChanged, Names.write([this.clientId]))
    this.finish()
  }

  private finish(claimed?: Claimed): void {
    if (claimed !== undefined) this.connect?.respond(claimed)
    this.connect = undefined
    if (this.phase === "done") return
    this.phase = "done"
    this.parts.onDone(this)
  }

  private get move(): MoveName {
    return { clientId: this.clientId, token: this.token, peer: this.owner }
  }

  // --- events from outside -----------------------------------------------------------------------------------------

  /** Responds to the CONNECT ahead of the steps. A session that is on its way still arrives, and its row is taken. */
  respond(claimed: Claimed): void {
    if (!["fetching", "storing", "taking"].includes(this.phase)) return this.finish(claimed)
    this.connect?.respond(claimed)
    this.connect = undefined
  }

  /** The owner keeps the session, because it belongs to another user. */
  refused(peer: string, { mark, token }: OwnerOrder): void {
    if (this.phase !== "fetching" || peer !== this.owner || token !== this.token) return
    this.finish(claimedAfter(mark))
    this.parts.takeover.arrivals.cancel(this.move)
  }

  linkUp(peer: string): void {
    if (this.phase === "waiting" && peer === this.owner) this.readAgain()
  }

  tick(now: number): void {
    const { clientId, connect, parts: { reconciler, takeover }, phase } = this
    // The client may give up, and end its session on another node. That leaves no row, so it has to leave a connection
    // record.
    if (this.isStalled) reconciler.absences.unsettle()
    if (phase === "ending") {
      if (now < this.nextStepAt) return
      reconciler.absences.unsettle()
      return this.grant()
    }
    if (phase === "storing" && !takeover.arrivals.has(clientId)) return this.finish(this.unavailable)
    // A move has its own time limit for each step.
    const isLate = now - this.waitsSince >= this.patienceMillis && phase !== "fetching" && phase !== "storing"
    if (connect?.request.isAbandoned() === true) this.respond({ _tag: "Superseded" })
    else if (isLate) this.respond(this.unavailable)
    else if (phase === "waiting" && now >= this.nextStepAt) this.readAgain()
  }

  /** A claim that only queues behind a burst of others does not count, because its records would add to the load. */
  private get isStalled(): boolean {
    const { cause, owner, parts: { batches, reconciler, slowdown } } = this
    if (cause._tag !== "Connect" || (owner === "" && batches.silentMillis < responseMillis * slowdown)) return false
    return reconciler.hasWaitedLong(cause.request.askedAt)
  }

  private get awaitsDatabase(): boolean {
    return this.parts.batches.silentMillis >= rereadMillis || this.owner === ""
  }

  private get patienceMillis(): number {
    const { claimMillis, databaseMillis } = this.parts
    return this.awaitsDatabase ? Math.max(claimMillis, databaseMillis) : claimMillis
  }

  private get unavailable(): Claimed {
    return { _tag: "Unavailable", reason: this.obstacle }
  }

  private get obstacle(): string {
    const { awaitsDatabase, clientId, owner, parts: { bus, takeover } } = this
    if (awaitsDatabase) return "the database does not respond"
    if (owner !== bus.self.name) return `its session is on ${owner}, which is out of reach`
    return takeover.departures.has(clientId) ? "an earlier move of its session has not ended" : "the database is slow"
  }
}
