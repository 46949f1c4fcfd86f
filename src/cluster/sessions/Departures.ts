// Sessions that leave this node. It turns orders, frames and time-outs into events for `step`, and has the actions of
// the sending side. Owned by Takeover. Invariants: a session ends here only after the other node has all of it on disk.
// Until every member sends the session's messages to the new node, a copy stays here and relays what arrives.
import { backoffMillis } from "../../base/std/backoff.ts"
import { invariant } from "../../base/std/invariant.ts"
import type { SessionReadout } from "../../broker/session/move/SessionReadout.ts"
import { kindOf } from "../../config/sessionIds.ts"
import { whenCommitted } from "../../store/whenCommitted.ts"
import { FrameKind } from "../Bus.ts"
import type { SetVersion } from "../routes/routeRows.ts"
import { Moves, type MovesOptions } from "./Moves.ts"
import { isClaimed, noRoutes, OwnerOrder, Wanted, type Yield } from "./orderFrames.ts"
import type { Order } from "./Ownership.ts"
import { pinAfterSlowMove } from "./pinAfterSlowMove.ts"
import { sessionFrame } from "./sessionFrames.ts"
import { noSession, SessionSender } from "./SessionSender.ts"
import type { DepartureAction } from "./step.ts"

interface Departure extends Order {
  /** Both are null until the session is detached from the registry. */
  readout: SessionReadout | null
  sender: SessionSender | null
  detachedAt: number
  /** True if the other node has refused the session, because its client has given up there. */
  wasAbandoned: boolean
  /** A confirmation can arrive before the other node reports that it has the session. */
  readonly passed: Set<string>
  /** True if a barrier has waited for a backlog. That can take too long to queue the messages of all nodes here. */
  followsBacklog: boolean
  /** The version of the other node's routes when it got the session. */
  routes: SetVersion
  /** When the copy stops waiting for members without a link. 0: it does not relay. */
  relaysUntil: number
  /** When the members in `awaited` are asked again, and how often they were asked. */
  askAt: number
  asks: number
}

export interface DeparturesOptions extends MovesOptions {
  /** The members without a link to this node. They may keep messages for its sessions. */
  readonly absent: () => ReadonlySet<string>
  /** True while the session cannot leave, for example because parts of it are still arriving. */
  readonly isBlocked: (clientId: string, wanted: Wanted) => boolean
}

/** Stands for this node as the origin of messages. */
const here = ""
/** The client's messages wait this long for members that have a link and have not confirmed, in ms. */
const barrierMillis = 1_000
/**
 * A copy waits this long for members without a link, in ms. After that, they fill the session's gap by themselves
 * (forward/SessionGaps.ts).
 */
const relayMillis = 600_000
/** Above this number of moves, copies do not wait for members without a link. Each tick looks at all moves. */
const maxRelays = 20_000
/** A member that had no link to the new node gets no request from it. So this node asks too, after this time in ms. */
const firstAskMillis = 200
const longestAskMillis = 10_000

const isPending = ({ phase }: Departure): boolean => phase === "ordered" || phase === "waiting"

/** True while the session is on its way, until the other node has both the session and its late messages. */
const isUnderWay = (move: Departure): boolean => !isPending(move) && move.phase !== "lingering"

export class Departures {
  private readonly options: DeparturesOptions
  private readonly moves: Moves<Departure>

  constructor(options: DeparturesOptions) {
    this.options = options
    this.moves = new Moves(options, this.actions())
  }

  /** The number of moves, without those that only wait for a node that has no link. */
  get size(): number {
    return [...this.moves.all].filter((move) => move.phase !== "lingering" || !this.awaitsOnlyAbsent(move)).length
  }

  get underWay(): number {
    return [...this.moves.all].filter(isUnderWay).length
  }

  get relaying(): number {
    return [...this.moves.all].filter(({ relaysUntil }) => relaysUntil > 0).length
  }

  has(clientId: string): boolean {
    return this.moves.of(clientId).some(isUnderWay)
  }

  /** True while an order for the session waits. */
  isOrdered(clientId: string): boolean {
    return this.moves.of(clientId).some(isPending)
  }

  /** True while a part of the session is still here, or an order for it. */
  knows(clientId: string): boolean {
    return this.moves.of(clientId).length > 0
  }

  // --- events ------------------------------------------------------------------------------------------------------

  order({ clientId, to, token, wanted }: Yield): void {
    this.consider(this.moves.add({
      clientId,
      token,
      peer: to,
      wanted,
      phase: "ordered",
      deadline: 0,
      readout: null,
      sender: null,
      detachedAt: 0,
      wasAbandoned: false,
      passed: new Set(),
      followsBacklog: false,
      awaited: new Set(),
      routes: noRoutes,
      relaysUntil: 0,
      askAt: 0,
      asks: 0
    }))
  }

  /** Another move of this client id has advanced, so a waiting order may continue. */
  unblock(clientId: string): void {
    for (const move of this.moves.of(clientId)) {
      if (move.phase === "waiting" && !this.isBlocked(move)) this.moves.fire(move, "ready")
    }
  }

  /**
   * The client has come back to this node. If a copy still relays messages, they belong to the client's present
   * session.
   */
  recall(clientId: string): void {
    for (const move of this.moves.of(clientId)) if (move.relaysUntil > 0) this.moves.fire(move, "failed")
  }

  /** The other node does not take the session or its late messages. */
  refused(clientId: string, token: number): void {
    for (const move of this.of(clientId, token)) {
      move.wasAbandoned ||= move.phase === "sending" && move.wanted === Wanted.State
      this.moves.fire(move, "failed")
    }
  }

  /**
   * The other node has written all sent data to disk. Its response to late messages has no routes, and no summary of
   * the first round.
   */
  taken(clientId: string, token: number, routes: SetVersion, summary = ""): void {
    for (const move of this.of(clientId, token)) {
      if (move.sender?.isDone !== true || (summary !== "" && summary !== move.sender.firstRound.text)) continue
      if (move.phase === "sending") move.routes = routes
      const event = routes.epoch === 0 ? "late stored" : "stored"
      const ownership = this.options.ownership()
      const givesCopyUp = move.phase === (event === "stored" ? "sending" : "finishing")
      if (givesCopyUp && ownership.confirmArrival !== undefined) {
        ownership.confirmArrival(move, (isSafe) => this.moves.fire(move, isSafe ? event : "failed"))
      } else this.moves.fire(move, event)
    }
  }

  /** The member confirms that the other node gets all messages for the session from now on. */
  barrierPassed(member: string, clientId: string, token: number): void {
    for (const move of this.of(clientId, token)) {
      move.passed.add(member)
      move.awaited.delete(member)
      this.checkBarriers(move)
    }
  }

  linkUp(peer: string): void {
    for (const move of this.moves.all) {
      if (!move.awaited.has(peer)) continue
      move.askAt = 0
      move.asks = 0
    }
  }

  linkDown(peer: string): void {
    for (const move of this.moves.all) {
      if (move.peer === peer) this.moves.fire(move, "failed")
      else this.checkBarriers(move)
    }
  }

  /** The store of the other node has room for more parts. */
  onRoom(clientId: string, token: number, through: number): void {
    for (const move of this.of(clientId, token)) move.sender?.onRoom(through)
  }

  writable(peer: string): void {
    for (const move of this.moves.all) if (move.peer === peer) move.sender?.goOn()
  }

  tick(now: number): void {
    const { moves } = this
    for (const move of moves.all) {
      this.checkBarriers(move)
      move.sender?.tick(now)
      if (now >= move.askAt) this.askAgain(move, now)
      if (move.phase === "waiting") this.unblock(move.clientId)
      else if (move.phase === "lingering") {
        if (move.readout?.hasUnread === true) moves.fire(move, "message")
      } else if (moves.isLate(move, now)) {
        // A session that has ended in the meantime does not report its return.
        moves.fire(
          move,
          move.phase === "flushing" ? "barrier missing" : move.phase === "returning" ? "returned" : "failed"
        )
      }
    }
  }

  private of(clientId: string, token: number): ReadonlyArray<Departure> {
    return this.moves.of(clientId).filter((move) => move.token === token && move.sender !== null)
  }

  private isBlocked({ clientId, wanted }: Departure): boolean {
    return this.options.isBlocked(clientId, wanted) || this.has(clientId)
  }

  private consider(move: Departure): void {
    this.moves.fire(move, this.isBlocked(move) ? "blocked" : this.options.ownership().decideOrder(move))
  }

  /** Takes the session out of the registry, or ends it. `reply` gets null if there is nothing to move. */
  private detach({ clientId, wanted }: Departure, reply: (readout: SessionReadout | null) => void): void {
    const { sessions } = this.options
    sessions.transfers.yieldTo(
      clientId,
      wanted === Wanted.End,
      (readout) => sessions.services.pendingEnds.after(clientId, () => reply(readout))
    )
  }

  private checkBarriers(move: Departure): void {
    if (move.phase !== "flushing" && move.phase !== "lingering") return
    const { absent, bus, now } = this.options
    if (move.phase === "flushing" && this.awaitsBacklog(move)) {
      move.followsBacklog = true
      return void (move.deadline = now() + barrierMillis)
    }
    for (const name of move.awaited) {
      if (!bus.peers.has(name) && !(this.mayAwaitAbsent(move) && absent().has(name))) move.awaited.delete(name)
    }
    if (move.awaited.size === 0) this.moves.fire(move, "barriers passed")
    else if (move.phase === "flushing" && this.awaitsOnlyAbsent(move)) this.moves.fire(move, "barrier missing")
  }

  /** A barrier follows the messages that its member has kept for this node. Newer messages must wait for them. */
  private awaitsBacklog({ awaited }: Departure): boolean {
    for (const name of awaited) if (this.options.backlogs.comesFrom(name)) return true
    return false
  }

  /** An absent member also fills the gap by itself. So the session must be able to recognise what it gets twice. */
  private mayAwaitAbsent({ clientId, readout, peer, relaysUntil }: Departure): boolean {
    const { bus, now } = this.options
    if (relaysUntil > 0 ? now() >= relaysUntil : this.moves.all.size > maxRelays) return false
    // A copy of the session of a bridge would look like a second bridge.
    return readout?.head.received !== undefined && kindOf(clientId) !== "bridge" &&
      bus.peers.has(peer)
  }

  private awaitsOnlyAbsent({ awaited }: Departure): boolean {
    for (const name of awaited) if (this.options.bus.peers.has(name)) return false
    return true
  }

  /** The request of the other node may not have reached a member. It confirms once it knows that node's routes. */
  private askAgain(move: Departure, now: number): void {
    if (move.awaited.size === 0) return
    const { bus, signal } = this.options
    const { clientId, peer, routes, token } = move
    for (const name of move.awaited) {
      if (bus.peers.has(name)) signal(FrameKind.AskBarrier, { clientId, peer: name, token }, peer, routes)
    }
    move.askAt = now + backoffMillis(firstAskMillis, longestAskMillis, move.asks++)
  }

  // --- actions -----------------------------------------------------------------------------------------------------

  private actions(): Record<DepartureAction, (move: Departure) => void> {
    const { absent, bus, gaps, journal, now, ownership, post, signal } = this.options
    return {
      consider: (move) => this.consider(move),
      sendNone: (move) => bus.send(move.peer, FrameKind.SessionPart, sessionFrame(noSession(move), 0, now()).body),
      // A clean start must not take the response "no session" for the end of the session.
      refuse: (move) => {
        if (move.wanted !== Wanted.End) return
        bus.send(move.peer, FrameKind.OwnerRefused, OwnerOrder.write({ ...move, mark: null }))
      },
      detach: (move) => {
        const others = this.moves.of(move.clientId).filter((other) => other !== move)
        invariant(!others.some(isUnderWay), "a session leaves for one node at a time")
        move.detachedAt = now()
        this.detach(move, (readout) =>
          post(() => {
            move.readout = readout
            if (readout === null) return this.moves.fire(move, "no session")
            move.sender = new SessionSender(this.options, move, readout, () => this.moves.progressed(move))
            this.moves.fire(move, "detached")
          }))
      },
      send: (move) => bus.peers.has(move.peer) ? move.sender?.sendSession() : this.moves.fire(move, "failed"),
      // An offer and a claim can leave two orders. The second one would take the session away when it comes back.
      // With the database, another token is another claim. It may be for a session that has come here meanwhile.
      endRepeats: ({ clientId, peer, token }) => {
        for (const move of this.moves.of(clientId)) {
          const isRepeat = move.token === token || ownership().name !== "database"
          if (move.peer === peer && isClaimed(move.wanted) && isRepeat) this.moves.fire(move, "served")
        }
      },
      awaitBarriers: (move) => {
        const { readout, passed, peer, awaited } = move
        readout?.passedOn()
        // This node knows the routes of the other one now, so messages that are published here go there.
        passed.add(here).add(peer)
        // [MQTT-4.6.0-6] [MQTT5-4.6.0-6] A publisher may change nodes. So the late messages need one order, without holes.
        readout?.accepts((origin, hasId) => !passed.has(origin) || (hasId && !move.followsBacklog))
        for (const name of [...bus.peers.keys(), ...absent()]) if (!passed.has(name)) awaited.add(name)
        move.deadline = now() + barrierMillis
        move.askAt = now() + firstAskMillis
        this.checkBarriers(move)
      },
      beginRelay: (move) => {
        const { clientId, readout, passed, peer, awaited } = move
        move.relaysUntil = now() + relayMillis
        readout?.accepts((origin) => awaited.has(origin))
        gaps.leaves(clientId, new Set([...passed, ...[...awaited].filter((name) => bus.peers.has(name))]), peer)
      },
      sendLate: ({ sender }) => sender?.sendLate(),
      linger: (move) => {
        gaps.hasLeft(move.clientId, move.peer)
        move.readout?.lingers()
        this.checkBarriers(move)
      },
      sendLast: ({ clientId, readout, passed, peer, sender, awaited }) => {
        invariant(awaited.size === 0, "a copy takes messages while it waits for a member")
        readout?.seal()
        gaps.leaves(clientId, passed, peer)
        sender?.sendLate()
      },
      endCopy: ({ clientId, peer, readout, sender }) => {
        invariant(readout !== null && sender?.isDone === true, "a session ends here only after all of it was sent")
        gaps.hasLeft(clientId, peer)
        // Once its end is on disk, the session with this number is never sent again.
        const ended = () => signal(FrameKind.SessionEnded, { clientId, peer, token: readout.session })
        readout.finish((batch) => whenCommitted(journal, batch, () => post(ended)))
      },
      takeBack: (move) => {
        move.sender?.stop()
        gaps.stayed(move.clientId)
        move.readout?.passedOn()
        move.readout?.abort(() => post(() => this.moves.fire(move, "returned")))
      },
      report: (move) => ownership().orderDone?.(move),
      holdAgain: ({ clientId, detachedAt, wasAbandoned }) => {
        if (wasAbandoned) pinAfterSlowMove(this.options, clientId, detachedAt)
        ownership().keeps(clientId)
      }
    }
  }
}
