// Sessions that move to this node. It turns frames and time-outs into events for `step`, and has the actions of the
// receiving side. A complete session is installed for the client that waits for it, merged into a present session, or
// adopted without a client. Owned by Takeover. Invariants: each claim gets one response. The former holder gets a
// confirmation only for data that is on disk here.
import { invariant } from "../../base/std/invariant.ts"
import { giveUpRows } from "../../broker/session/move/giveUpRows.ts"
import { PageBudget, type Release } from "../../broker/session/move/PageBudget.ts"
import type { SessionHead, SessionState } from "../../broker/session/move/RemoteSessions.ts"
import { pageCost } from "../../broker/session/move/SessionReadout.ts"
import { isOfClient, kindOf } from "../../config/sessionIds.ts"
import type { StoredDelivery } from "../../store/Engine.ts"
import { whenCommitted } from "../../store/whenCommitted.ts"
import { FrameKind } from "../Bus.ts"
import { Moves, type MovesOptions } from "./Moves.ts"
import { noRoutes, writeRoom } from "./orderFrames.ts"
import { pinAfterSlowMove } from "./pinAfterSlowMove.ts"
import type { SessionPart } from "./sessionFrames.ts"
import { asksForRoom, roomMillis, RoundSummary } from "./SessionSender.ts"
import type { ArrivalAction, Move, MoveName } from "./step.ts"

/** After the late messages have arrived, this node waits this long for peers that have not confirmed, in ms. */
const barrierMillis = 1_000
/** The number of deliveries in an early part of a long queue. At least this many are left for the last part. */
const earlyPart = 2_048
/** All long queues together have this number of pages on their way to the disk of this node. */
const pagesAtOnce = 4

/** Gets the end of a claimed move: the session, that there is none, or that it has not arrived. */
export type OnArrival = (outcome: SessionState | "none" | "failed", token: number) => void

interface Arrival extends Move {
  session: number
  head: SessionPart["head"]
  subscriptions: Array<SessionHead["subscriptions"][number]>
  deliveries: Array<StoredDelivery>
  /** Null until the head has arrived. */
  firstRound: RoundSummary | null
  isComplete: boolean
  /** When a CONNECT has ordered the session. Undefined: no client has asked for it. */
  orderedAt: number | undefined
  remainder: SessionPart["remainder"]
  /**
   * The state of the sender's request for the next page. "storing": the last page is not on disk yet. "queued": other
   * moves use the budget.
   */
  room: "unasked" | "storing" | "queued" | "granted"
  askedAt: number
  releaseRoom: Release | null
  /** True if this node had a session of the client already. Undefined until the registry gets the first part. */
  merges: boolean | undefined
  /** Null: no claim waits for the session. */
  onArrival: OnArrival | null
}

export interface ArrivalsOptions extends MovesOptions {
  /** True if the session has moved on to another node, or is about to. */
  readonly hasMovedOn: (clientId: string) => boolean
}

export class Arrivals {
  private readonly options: ArrivalsOptions
  private readonly moves: Moves<Arrival>
  private readonly budget: PageBudget

  constructor(options: ArrivalsOptions) {
    this.options = options
    this.budget = new PageBudget(pagesAtOnce * pageCost, options.sessions.services.memory.collector)
    this.moves = new Moves(options, this.actions())
  }

  get size(): number {
    return this.moves.all.size
  }

  /** True if a part of the session is still on its way. */
  has(clientId: string): boolean {
    return this.moves.of(clientId).length > 0
  }

  hasBegun(clientId: string): boolean {
    return this.moves.of(clientId).some(({ head }) => head !== null)
  }

  /** True if a session that the client may resume has begun to arrive, and is not on disk yet. */
  isReceiving(clientId: string): boolean {
    return this.moves.of(clientId).some(({ head, phase }) =>
      (phase === "receiving" || phase === "installing") && head !== null && head.row.outdated !== true
    )
  }

  /** The moves that a CONNECT has ordered before this time, and of which no part has arrived. */
  unansweredSince(time: number): ReadonlyArray<MoveName> {
    return [...this.moves.all].filter(({ head, orderedAt = Infinity }) => head === null && orderedAt < time)
  }

  // --- events ------------------------------------------------------------------------------------------------------

  /** A claim waits for the session of the node `from`. That session may have begun to arrive. */
  granted(name: MoveName, onArrival: OnArrival, isForClient: boolean): void {
    const move = this.of(name).find((one) => one.phase === "receiving" && one.onArrival === null) ?? this.expect(name)
    move.onArrival = onArrival
    if (isForClient) move.orderedAt = this.options.now()
    this.checkComplete(move)
    if (!this.options.bus.peers.has(move.peer)) this.moves.fire(move, "failed")
  }

  onPart(peer: string, part: SessionPart): void {
    const { clientId, deliveries, head, last, late, none, session, subscriptions, token } = part
    const name = { clientId, token, peer }
    if (late) return asksForRoom(part) ? this.onRoomRequest(name, session) : this.onLate(name, part)
    if (asksForRoom(part) && !this.options.journal.admission.isFull) this.sendRoom(name, 0)
    let move = this.of(name).find(({ phase }) => phase === "receiving")
    // This is the rest of a session that took too long.
    if (move === undefined && head === null && !none) return this.refuse(name)
    move ??= this.expect(name)
    this.moves.progressed(move)
    move.session = session
    if (head !== null) {
      // The other node may begin again after an attempt that was interrupted.
      move.head = head
      move.subscriptions = []
      move.deliveries = []
      move.firstRound = new RoundSummary(head)
    }
    move.firstRound?.add(deliveries)
    for (const subscription of subscriptions) move.subscriptions.push(subscription)
    for (const delivery of deliveries) move.deliveries.push(delivery)
    if (none) move.head = null
    move.isComplete = last
    move.remainder = part.remainder
    this.passEarlyParts(move)
    this.checkComplete(move)
  }

  /**
   * A bridge may have millions of messages. Taking them all at once would fill the memory and block this node so long
   * that the others count it as dead.
   */
  private passEarlyParts(move: Arrival): void {
    const { onArrival, clientId, deliveries, head, peer, session, subscriptions } = move
    if (head?.received === undefined || kindOf(head.row.clientId) !== "bridge") return
    const { sessions } = this.options
    const isHere = sessions.get(clientId) !== undefined
    while (deliveries.length >= 2 * earlyPart && (isHere || onArrival !== null)) {
      move.merges ??= isHere
      const part = { ...head, subscriptions, deliveries: deliveries.slice(0, earlyPart), from: { node: peer, session } }
      if (!sessions.transfers.takeEarly(part)) return
      deliveries.splice(0, earlyPart)
    }
  }

  /** The session of this move is on disk. Returns false if the move has failed meanwhile. */
  installed(name: MoveName): boolean {
    const move = this.of(name).find(({ phase }) => phase === "installing")
    if (move !== undefined) this.moves.fire(move, "stored")
    else this.refuse(name)
    return move !== undefined
  }

  /** The claim has failed, so the other node keeps its session. */
  cancel(name: MoveName): void {
    for (const move of this.of(name)) {
      if (move.phase === "receiving") this.moves.fire(move, "no session")
      if (move.phase !== "installing") continue
      this.refuse(name)
      this.moves.fire(move, "failed")
    }
  }

  /** The member confirms that this node gets all messages for the session from now on. */
  barrierPassed(member: string, name: MoveName): void {
    for (const move of this.of(name)) this.stopAwaiting(member, move)
  }

  linkDown(peer: string): void {
    for (const move of this.moves.all) {
      if (move.peer === peer) this.moves.fire(move, "failed")
      else this.stopAwaiting(peer, move)
    }
  }

  tick(now: number): void {
    for (const move of this.moves.all) {
      this.checkComplete(move)
      this.waitForBacklogs(move, now)
      if (this.moves.isLate(move, now)) this.moves.fire(move, "failed")
    }
  }

  /** Takes a session for which no client has connected. */
  adopt(state: SessionState, token: number): void {
    const { from, row } = state
    const installed = () => this.installed({ clientId: row.clientId, token, peer: from.node })
    this.store(state, installed, () => this.options.ownership().keeps(row.clientId))
  }

  /** Gives the session to the registry. `onStored` is called when it is on disk. */
  store(state: SessionState, onStored: () => void, onEntered?: () => void): void {
    const { journal, post, sessions } = this.options
    sessions.transfers.adopt(state, (batch) => {
      if (onEntered !== undefined) post(onEntered)
      whenCommitted(journal, batch, () => post(onStored))
    })
  }

  private of({ clientId, peer, token }: MoveName): ReadonlyArray<Arrival> {
    return this.moves.of(clientId).filter((move) => move.peer === peer && move.token === token)
  }

  /** True if the client has ended the session that had this token. */
  private hasEnded(clientId: string, token: number): boolean {
    return token < this.options.reconciler.records.get(clientId).endedBefore
  }

  private isReplaced({ clientId, token }: MoveName): boolean {
    return token < this.options.reconciler.records.get(clientId).token
  }

  private expect(name: MoveName): Arrival {
    return this.moves.add({
      ...name,
      phase: "receiving",
      deadline: 0,
      awaited: new Set(),
      session: 0,
      head: null,
      subscriptions: [],
      deliveries: [],
      firstRound: null,
      isComplete: false,
      orderedAt: undefined,
      remainder: undefined,
      room: "unasked",
      askedAt: 0,
      releaseRoom: null,
      merges: undefined,
      onArrival: null
    })
  }

  private checkComplete(move: Arrival): void {
    const { onArrival, clientId, head, isComplete, peer, phase, token } = move
    if (phase !== "receiving" || !isComplete || this.followsLateMessages(move)) return
    const session = { clientId, token, peer, head, isAwaited: onArrival !== null }
    const event = this.options.ownership().decideArrival(session)
    this.moves.fire(
      move,
      head === null ? "no session" : this.hasEnded(clientId, head.row.token ?? Infinity) ? "ended" : event
    )
  }

  /** An outdated copy may have newer messages than those that the session's former node has not sent yet. */
  private followsLateMessages({ clientId, head, onArrival }: Arrival): boolean {
    return onArrival === null && head?.row.outdated === true &&
      this.moves.of(clientId).some(({ head, phase }) =>
        (phase === "installing" || phase === "catching up") && head?.row.outdated !== true
      )
  }

  /** The time limit begins anew while older messages are on their way, through the former node or straight here. */
  private waitForBacklogs(move: Arrival, now: number): void {
    const { backlogs } = this.options
    if (move.phase === "catching up" && backlogs.goesTo(move.peer)) this.moves.progressed(move)
    if (move.phase !== "confirming") return
    for (const name of move.awaited) if (backlogs.comesFrom(name)) move.deadline = now + barrierMillis
  }

  private stopAwaiting(member: string, move: Arrival): void {
    move.awaited.delete(member)
    if (move.awaited.size === 0) this.moves.fire(move, "barriers passed")
  }

  private catchingUp(name: MoveName): Arrival | undefined {
    return this.of(name).find(({ phase }) => phase === "catching up")
  }

  /** The sender gets room for a page when the last one is on disk, and the budget has room. It repeats its request. */
  private onRoomRequest(name: MoveName, session: number): void {
    const { journal, now, post, sessions } = this.options
    const move = this.catchingUp(name)
    if (move === undefined) return journal.admission.isFull ? this.refuse(name) : this.sendRoom(name, 0)
    if (move.room !== "storing" || now() < move.askedAt + roomMillis) this.moves.progressed(move)
    if (move.room !== "unasked") return
    move.room = "storing"
    move.askedAt = now()
    const grant = (through: number) => {
      if (move.phase === "done") return this.refuse(name)
      move.releaseRoom?.()
      move.room = "queued"
      move.releaseRoom = this.budget.request(pageCost, () => {
        move.room = "granted"
        this.sendRoom(name, through)
      })
    }
    const reply = (batch: number, through: number) => whenCommitted(journal, batch, () => post(() => grant(through)))
    // This node makes the dead letters of an ended session from its pages. The sender deletes what it has passed on.
    if (this.hasEnded(name.clientId, name.token)) return grant(0)
    const from = { node: name.peer, session }
    sessions.transfers.with(name.clientId, (found) => found === undefined ? reply(0, 0) : found.afterPages(from, reply))
  }

  private sendRoom(name: MoveName, through: number): void {
    this.options.bus.send(name.peer, FrameKind.SessionRoom, writeRoom(name, through))
  }

  /** Late messages may also come after the move, while the former holder relays them. */
  private onLate(name: MoveName, { deliveries, last, page, session }: SessionPart): void {
    const { hasMovedOn, journal, post, sessions, signal } = this.options
    const { clientId, peer, token } = name
    const taken = (batch: number) => {
      if (!last) return
      whenCommitted(journal, batch, () =>
        post(() => {
          // The former holder may end its session.
          signal(FrameKind.SessionTaken, name, "", noRoutes)
          for (const move of this.of(name)) this.moves.fire(move, "late stored")
        }))
    }
    const move = this.catchingUp(name)
    if (move !== undefined) {
      this.moves.progressed(move)
      move.room = "unasked"
    }
    const former = move?.head?.row
    // The session has ended in the meantime, so its late messages become dead letters like its other ones.
    const giveUp = () => {
      // Only the head names their user. If this node has forgotten it, the former holder has to make the letters.
      if (former === undefined && deliveries.length > 0 && isOfClient(clientId)) return this.refuse(name)
      giveUpRows(sessions.services, former, this.isReplaced(name) ? "clean_start" : "session_expired", deliveries)
      taken(former === undefined ? 0 : journal.barrier())
    }
    if (this.hasEnded(clientId, token)) return giveUp()
    const from = { node: peer, session }
    const pageOf = page !== undefined && move?.head ? { ...move.head, subscriptions: move.subscriptions } : undefined
    if (page !== undefined && pageOf === undefined) return this.refuse(name)
    const isSettled = !this.has(clientId)
    sessions.transfers.with(clientId, (found) => {
      if (found === undefined) {
        const hasContent = deliveries.length > 0 || page !== undefined
        return post(() => hasContent && hasMovedOn(clientId) ? this.refuse(name) : giveUp())
      }
      if (pageOf !== undefined) {
        const state = { ...pageOf, deliveries, from, isPartial: page === "partial" }
        return found.takePage(state, (batch) => batch === undefined ? post(() => this.abandon(name)) : taken(batch))
      }
      // The session here may belong to another user. So the other node has to send its copy again, with the head that
      // names the user.
      if (isSettled && deliveries.length > 0 && !found.hasTaken(from)) {
        return post(() => this.refuse(name))
      }
      found.arrive(from, deliveries, former, taken)
      if (isSettled) found.release()
    })
  }

  // --- actions -----------------------------------------------------------------------------------------------------

  /** The session is on disk here. Asks all peers to confirm, and tells the former holder. */
  private askBarriers(move: Arrival): void {
    const { afterMessages, bus, flushRoutes, gaps, listAgain, ownership, sessions, signal } = this.options
    const { clientId, merges = false, peer: from, token } = move
    invariant(move.onArrival === null, "a claim gets a response before its session is confirmed")
    ownership().stored?.(clientId)
    const routes = flushRoutes()
    const session = sessions.get(clientId)
    if (merges) listAgain(session?.subscriptions?.topicFilters() ?? [])
    gaps.cameIn(clientId, merges, session?.move.subscribedAt ?? null)
    for (const peer of bus.peers.keys()) {
      move.awaited.add(peer)
      signal(FrameKind.Barrier, { clientId, peer, token }, from)
    }
    afterMessages(from, () => signal(FrameKind.SessionTaken, move, move.firstRound?.text, routes))
  }

  /** The former holder has to take its session back. */
  private refuse(move: MoveName): void {
    this.options.reconciler.records.remind(move.peer, move.clientId)
    this.options.signal(FrameKind.LateRefused, move)
  }

  /** The session here lacks earlier pages. The former holder begins again as a donor. */
  private abandon(name: MoveName): void {
    this.refuse(name)
    const move = this.catchingUp(name)
    if (move !== undefined) this.moves.fire(move, "failed")
  }

  private actions(): Record<ArrivalAction, (move: Arrival) => void> {
    const { now, sessions } = this.options
    return {
      install: (move) => {
        const { onArrival, clientId, deliveries, head, peer, remainder, session, subscriptions, token } = move
        invariant(head !== null && move.isComplete, "only a complete session is installed")
        move.onArrival = null
        move.deliveries = []
        move.merges ??= sessions.get(clientId) !== undefined
        const from = { node: peer, session }
        const state: SessionState = { ...head, subscriptions, deliveries, from, isPartial: !!remainder, remainder }
        if (onArrival !== null) return onArrival(state, token)
        this.adopt(state, token)
      },
      refuse: (move) => this.refuse(move),
      giveUp: (move) => {
        const { onArrival, token } = move
        move.onArrival = null
        onArrival?.("failed", token)
      },
      askBarriers: (move) => {
        if (move.orderedAt !== undefined) pinAfterSlowMove(this.options, move.clientId, move.orderedAt)
        this.askBarriers(move)
      },
      awaitBarriers: (move) => {
        move.deadline = now() + barrierMillis
        if (move.awaited.size === 0) this.moves.fire(move, "barriers passed")
      },
      release: (move) => {
        for (const other of this.moves.of(move.clientId)) this.checkComplete(other)
        // Another node may still be sending late messages for this client.
        if (this.moves.of(move.clientId).some(({ phase }) => phase !== "receiving")) return
        sessions.transfers.with(move.clientId, (session) => session?.release())
      },
      settle: (move) => {
        move.releaseRoom?.()
        // The registry has to open the session before the next claim can take it away.
        move.onArrival?.("none", move.token)
      }
    }
  }
}
