// Session takeover: moves sessions between nodes. The ownership decides which moves take place (Ownership.ts). Sessions
// of other nodes arrive in parts (Arrivals.ts), and sessions of this node leave on an order (Departures.ts). This code
// runs in the cluster's turns, but the registry calls `mustResync`, `sessionEnded` and `post` in its own.
// Invariant: a session leaves only when all of its parts have arrived here.
import { BoundedMap } from "../../base/std/BoundedMap.ts"
import { rendezvous } from "../../base/std/hash.ts"
import { invariant } from "../../base/std/invariant.ts"
import type { Objection } from "../../broker/session/move/RemoteSessions.ts"
import { tenantOfSession } from "../../config/sessionIds.ts"
import { onlyReordered } from "../alerts.ts"
import { type BusPart, FrameKind, type Parts, type Peer } from "../Bus.ts"
import { requestKind, shortFrames } from "../requests/RequestKind.ts"
import type { SetVersion } from "../routes/routeRows.ts"
import { Arrivals, type OnArrival } from "./Arrivals.ts"
import type { ClusterContext } from "./ClusterContext.ts"
import { Departures } from "./Departures.ts"
import type { MoveNeeds, MovesOptions } from "./Moves.ts"
import { Names, OwnerOrder, readRoom, readSignal, refusalOf, Wanted, writeSignal } from "./orderFrames.ts"
import type { Ownership } from "./Ownership.ts"
import { isPinned } from "./pinAfterSlowMove.ts"
import { readSessionPart } from "./sessionFrames.ts"
import type { Move, MoveEvent, MoveName, Phase } from "./step.ts"

/**
 * Late messages are refused if their session has moved on from here. The node remembers such moves for this number of
 * client ids.
 */
const movedRemembered = 10_000
/** No session has this id. A barrier with it only asks whether the peer has handled the messages before it. */
const noSessionId = ""
const roundTrip = requestKind<void, void>("round trip", {
  frames: shortFrames(FrameKind.Barrier, FrameKind.BarrierPassed),
  limitMillis: Infinity
})
/** A holder that has not responded to an order within this time may be waiting for a donor on this node, in ms. */
const holderMillis = 500
const nobody: ReadonlySet<string> = new Set()

export interface TakeoverOptions extends MoveNeeds {
  /** Runs the task in a turn of the cluster. Returns false if the mailbox is full. */
  readonly post: (task: () => void) => boolean
  readonly parts: Pick<Parts, "add" | "remove">
  readonly knowsRoutes: (peer: string, routes: SetVersion) => boolean
  /** True if this node takes no sessions without their clients. */
  readonly isFull: () => boolean
}

export class Takeover implements BusPart {
  readonly kinds = [
    FrameKind.SessionPart,
    FrameKind.SessionRoom,
    FrameKind.SessionTaken,
    FrameKind.SessionEnded,
    FrameKind.Barrier,
    FrameKind.BarrierPassed,
    FrameKind.Offer,
    FrameKind.OfferRefused,
    FrameKind.OwnerOrder,
    FrameKind.OwnerRefused,
    FrameKind.LateRefused,
    FrameKind.AskBarrier
  ]
  /** `use` changes it, for example if the cluster goes over from gossip to the database. */
  ownership: Ownership
  /** Gets the claims of the registry. In a change-over to the database, it changes before `ownership` does. */
  remote: Ownership
  readonly arrivals: Arrivals
  readonly departures: Departures
  /** Gets each step of a move. The simulator counts them. */
  onTransition: ((clientId: string, from: Phase, event: MoveEvent) => void) | undefined
  private readonly options: TakeoverOptions
  private leaving: HandOver | null = null
  /** True while this node leaves the cluster. Its copies of sessions cannot wait for absent members. */
  hasHandedOver = false
  /** True in the last moments before a stop, which would interrupt a move. Orders for sessions then wait. */
  keepsSessions = false
  /** Tasks that wait for a turn of the cluster, in their order. None is lost if the mailbox is full. */
  private waiting: Array<() => void> = []
  private posted = false
  /** The peers with an open round trip. They get no second one, so nobody waits twice for a silent peer. */
  private readonly asked = new Set<string>()
  /** Client ids whose sessions have left this node recently. */
  private readonly movedOn = new BoundedMap<string, true>(movedRemembered, tenantOfSession)

  constructor(options: TakeoverOptions, makeOwnership: (takeover: Takeover) => Ownership) {
    this.options = options
    const shared: MovesOptions = {
      ...options,
      ownership: () => this.ownership,
      signal: (...frame) => this.signal(...frame),
      post: this.post.bind(this),
      onStep: this.onStep.bind(this)
    }
    this.arrivals = new Arrivals({
      ...shared,
      hasMovedOn: (clientId) =>
        this.movedOn.has(clientId) || this.departures.knows(clientId) || this.ownership.isElsewhere?.(clientId) === true
    })
    this.departures = new Departures({
      ...shared,
      absent: () => this.hasHandedOver ? nobody : options.reconciler.absences.absent,
      isBlocked: (clientId, wanted) =>
        this.ownership.blocks(clientId, wanted) || this.mustResync(clientId) ||
        (wanted !== Wanted.End && (this.keepsSessions || options.sessions.transfers.isStaging(clientId))) ||
        (wanted === Wanted.State && isPinned(options, clientId))
    })
    this.remote = this.ownership = makeOwnership(this)
    options.parts.add(this.ownership)
  }

  use(make: () => Ownership): void {
    this.ownership.close?.()
    this.options.parts.remove(this.ownership)
    this.remote = this.ownership = make()
    this.options.parts.add(this.ownership)
  }

  /** Orders a peer to send its session, or to end it. */
  order(peer: string, order: OwnerOrder, onArrival: OnArrival): void {
    const { clientId, token } = order
    if (!this.options.bus.send(peer, FrameKind.OwnerOrder, OwnerOrder.write(order))) onArrival("failed", token)
    else this.arrivals.granted({ clientId, peer, token }, onArrival, order.wanted === Wanted.State)
  }

  private onOrder(to: string, order: OwnerOrder): void {
    const { bus, clock, sessions } = this.options
    clock.observe(order.token)
    const respond = (objection?: Objection) =>
      objection === undefined
        ? this.departures.order({ ...order, to })
        : bus.send(to, FrameKind.OwnerRefused, OwnerOrder.write(refusalOf(order, objection)))
    if (order.mark === null) respond()
    else sessions.claiming.authorizeUser(order.clientId, order.mark, (objection) => this.post(() => respond(objection)))
  }

  // --- questions of the parts --------------------------------------------------------------------------------------

  /** True if this node has a session of the client, and still waits for its peers' records of that client. */
  mustResync(clientId: string): boolean {
    const { reconciler, sessions } = this.options
    return reconciler.resync.isOpen && sessions.get(clientId)?.isOfClient === true
  }

  /** Runs a claim as soon as this node knows what the client has done while the node was away. */
  whenResynced(clientId: string, claim: () => void): void {
    const { resync } = this.options.reconciler
    this.post(() => this.mustResync(clientId) || resync.followsPause ? resync.afterwards(claim) : claim())
  }

  /**
   * Calls `done` when all peers have handled this node's messages so far, or have lost their links. Returns false if
   * there is nobody to ask. session/PendingEnds.ts calls this in its own turn.
   */
  roundTrip(done: () => void): boolean {
    const { asked, options: { bus } } = this
    const peers = [...bus.peers.keys()].filter((peer) => !asked.has(peer))
    let open = peers.length
    for (const peer of peers) {
      asked.add(peer)
      this.askPeer(peer, () => {
        asked.delete(peer)
        if (--open === 0) done()
      })
    }
    return peers.length > 0
  }

  /** The response follows all earlier frames in both directions. `done` gets false if the link breaks first. */
  askPeer(peer: string, done: (isHeard: boolean) => void): void {
    const { afterMessages, bus, requests } = this.options
    const token = requests.expect(roundTrip, peer, (result) => done("response" in result))
    const send = () => {
      if (!this.signal(FrameKind.Barrier, { clientId: noSessionId, peer, token }, bus.self.name)) requests.cancel(token)
    }
    this.post(() => afterMessages(peer, send))
  }

  private onStep(move: Move, from: Phase, event: MoveEvent): void {
    const { clientId, phase } = move
    this.onTransition?.(clientId, from, event)
    if (event === "barrier missing" || (event === "failed" && from === "confirming")) this.reportBarrier(move)
    if (event === "failed" || phase === "relaying") this.options.reconciler.absences.unsettle()
    if (event === "failed" && (from === "installing" || from === "catching up")) this.outdateCopies(clientId)
    if (event === "detached") this.movedOn.set(clientId, true)
    if (phase !== "done" && phase !== "lingering") return
    this.departures.unblock(clientId)
    if (["detaching", "finishing", "relaying", "returning"].includes(from)) this.leaving?.look(clientId)
  }

  /** A member without a link is no surprise, and has its own alert. */
  private reportBarrier({ awaited, clientId, peer }: Move): void {
    const { bus, sessions: { services: { counters, log } } } = this.options
    const slow = [...awaited].filter((name) => bus.peers.has(name))
    if (slow.length === 0 || !bus.peers.has(peer)) return
    counters.cluster_barriers_missed_total++
    log.warning("cluster: a node has not confirmed the move of a session in time; its messages may be reordered", {
      node: slow.join(", "),
      client_id: clientId
    }, onlyReordered)
  }

  /**
   * The former node may have failed before it marked its copy as outdated. This record marks the copy when
   * that node returns.
   */
  private outdateCopies(clientId: string): void {
    const { reconciler, sessions } = this.options
    const session = sessions.get(clientId)
    if (session?.isOfClient !== true || session.move.isOutdated) return
    reconciler.connected(clientId, session.move.token, false)
  }

  /** True while a part of the session is on its way, or an order for it waits. */
  isMoving(clientId: string): boolean {
    return this.arrivals.has(clientId) || this.departures.has(clientId) || this.departures.isOrdered(clientId)
  }

  /** True while this node offers its sessions to other members. Connected clients have to go too. */
  get isOffering(): boolean {
    return this.leaving !== null
  }

  get moving(): number {
    return this.arrivals.size + this.departures.size
  }

  /** The session is over on all nodes. */
  sessionEnded(clientId: string): void {
    this.movedOn.delete(clientId)
    if (this.leaving !== null) this.post(() => this.leaving?.look(clientId))
  }

  /** Runs the task in a turn of the cluster, even if its mailbox is full now. */
  post(task: () => void): void {
    this.waiting.push(task)
    if (!this.posted) this.posted = this.options.post(() => this.takeWaiting())
  }

  private takeWaiting(): void {
    this.posted = false
    const tasks = this.waiting
    this.waiting = []
    let done = 0
    try {
      while (done < tasks.length) tasks[done++]?.()
    } finally {
      // If a task throws, the others run after the restart.
      if (done < tasks.length) this.waiting = [...tasks.slice(done), ...this.waiting]
    }
  }

  // --- frames ------------------------------------------------------------------------------------------------------

  signal(kind: FrameKind, move: MoveName, node?: string, routes?: SetVersion): boolean {
    return this.options.bus.send(move.peer, kind, writeSignal(move, node, routes))
  }

  linkUp(peer: Peer): void {
    this.departures.linkUp(peer.name)
  }

  linkDown(peer: Peer): void {
    this.departures.linkDown(peer.name)
    this.arrivals.linkDown(peer.name)
  }

  receive(peer: Peer, kind: FrameKind, bytes: Buffer): void {
    switch (kind) {
      case FrameKind.SessionPart:
        return this.arrivals.onPart(peer.name, readSessionPart(bytes, this.options.now()))
      case FrameKind.SessionRoom: {
        const { clientId, through, token } = readRoom(bytes)
        return this.departures.onRoom(clientId, token, through)
      }
      case FrameKind.Offer:
        return Names.read(bytes).forEach((clientId) => this.onOffer(peer.name, clientId))
      case FrameKind.OfferRefused:
        return Names.read(bytes).forEach((clientId) => this.leaving?.look(clientId))
      case FrameKind.OwnerOrder:
        return this.onOrder(peer.name, OwnerOrder.read(bytes))
      case FrameKind.OwnerRefused:
        return this.ownership.refused?.(peer.name, OwnerOrder.read(bytes))
    }
    const { clientId, node: from, routes, token } = readSignal(bytes)
    switch (kind) {
      case FrameKind.SessionTaken:
        // This frame has the summary of the first round in the place of a node.
        return this.departures.taken(clientId, token, routes, from)
      case FrameKind.LateRefused:
        return this.departures.refused(clientId, token)
      case FrameKind.AskBarrier: {
        if (!this.options.knowsRoutes(from, routes)) return
        const confirm = () => this.passBarrier({ clientId, peer: peer.name, token }, peer.name)
        return this.ownership.whenListed === undefined ? confirm() : this.ownership.whenListed(clientId, from, confirm)
      }
      case FrameKind.SessionEnded: {
        const { sessions } = this.options
        return sessions.transfers.with(clientId, (session) => session?.forgetTaken({ node: peer.name, session: token }))
      }
      case FrameKind.BarrierPassed:
        if (clientId === noSessionId) return this.options.requests.responded(peer.name, token)
        if (from === this.options.bus.self.name) return this.departures.barrierPassed(peer.name, clientId, token)
        return this.arrivals.barrierPassed(peer.name, { clientId, token, peer: from })
      case FrameKind.Barrier:
        return this.onBarrier(peer.name, clientId, token, from)
    }
  }

  private onBarrier(peer: string, clientId: string, token: number, from: string): void {
    // The former node and the present node of the session both get the confirmation, after all messages that were sent
    // to them before.
    for (const name of [from, peer]) {
      if (name === this.options.bus.self.name) this.departures.barrierPassed(peer, clientId, token)
      else this.passBarrier({ clientId, peer: name, token }, from)
    }
  }

  /** Confirms a barrier of the move from the node `from`, after the messages that this node had for the peer before. */
  private passBarrier(move: MoveName, from: string): void {
    this.options.afterMessages(move.peer, () => this.signal(FrameKind.BarrierPassed, move, from))
  }

  writable(peer: Peer): void {
    this.departures.writable(peer.name)
  }

  tick(now: number): void {
    this.takeWaiting()
    this.departures.tick(now)
    this.arrivals.tick(now)
    this.donateToHolders(now)
    // A node that left before its backlog has arrived would lose it.
    if (!this.options.backlogs.isArriving) this.leaving?.tick(now)
  }

  /**
   * A session does not leave its holder while a donor owes it a part of its queue. But the ownerships send no donor
   * during a claim. So if the client has returned to the donor's node, both nodes would wait for each other.
   */
  private donateToHolders(now: number): void {
    const { arrivals, departures, options: { sessions, slowdown } } = this
    for (const { clientId, peer, token } of arrivals.unansweredSince(now - holderMillis * slowdown)) {
      if (sessions.get(clientId)?.move.isOutdated !== true || departures.knows(clientId)) continue
      departures.order({ clientId, token, to: peer, wanted: Wanted.Merge })
    }
  }

  // --- a node leaves -----------------------------------------------------------------------------------------------

  /**
   * This node leaves the cluster, and all its sessions move to members that stay. `done` is called in a turn of the
   * cluster.
   */
  handOver(takers: () => ReadonlyArray<string>, done: HandOverOptions["done"], clientIds: Iterable<string>): void {
    const { sessions } = this.options
    this.leaving = new HandOver({
      ...this.options,
      clientIds,
      takers,
      isHere: (clientId) => sessions.get(clientId) !== undefined || this.departures.has(clientId),
      isBusy: (clientId) =>
        this.departures.has(clientId) || this.arrivals.hasBegun(clientId) || sessions.transfers.isStaging(clientId),
      done: (result) => {
        this.leaving = null
        done(result)
      }
    })
    this.leaving.fill()
  }

  private onOffer(from: string, clientId: string): void {
    const { bus, isFull, sessions } = this.options
    const isNew = sessions.get(clientId) === undefined && !sessions.claiming.has(clientId)
    if (isNew && isFull()) bus.send(from, FrameKind.OfferRefused, Names.write([clientId]))
    else this.ownership.claimOffered(clientId, from)
  }
}

/** How many sessions are offered at the same time. */
const atATime = 128
/** How often a session is offered. Each time the present members are considered. */
const attempts = 3

interface HandOverOptions extends ClusterContext {
  readonly clientIds: Iterable<string>
  /** The members that stay and have a link. Called again for each session. */
  readonly takers: () => ReadonlyArray<string>
  /** Returns true if the session is still here or on its way. */
  readonly isHere: (clientId: string) => boolean
  /** Returns true while a long queue of the session may come or go. Such a move has its own time limits. */
  readonly isBusy: (clientId: string) => boolean
  readonly done: (result: { readonly moved: number; readonly stayed: number }) => void
}

interface Offered {
  readonly attempt: number
  readonly taker?: string
  /** At this time the session is offered to another member. */
  deadline: number
}

/**
 * Moves the sessions of a node that leaves the cluster. Each session is offered to one of the other members, a limited
 * number at a time. That member claims it as if the client had connected there. So clients that connect in the meantime
 * are served as usual.
 * Invariant: a session that no member takes stays here on disk and is counted.
 */
export class HandOver {
  private moved = 0
  private stayed = 0
  private readonly options: HandOverOptions
  private readonly left: Iterator<string>
  private readonly offered = new Map<string, Offered>()
  private over = false

  constructor(options: HandOverOptions) {
    this.options = options
    this.left = [...options.clientIds][Symbol.iterator]()
  }

  /** Checks a session again after it has ended here, was refused, or has stayed. */
  look(clientId: string): void {
    const offered = this.offered.get(clientId)
    if (offered === undefined) return
    this.offered.delete(clientId)
    if (this.options.isHere(clientId)) this.offer(clientId, offered.attempt + 1)
    else this.moved++
    this.fill()
  }

  tick(now: number): void {
    for (const [clientId, offered] of this.offered) {
      if (offered.taker !== undefined) offered.deadline += this.options.requests.delayOf(offered.taker)
      if (now >= offered.deadline && !this.options.isBusy(clientId)) this.look(clientId)
    }
  }

  fill(): void {
    while (this.offered.size < atATime) {
      const { done, value } = this.left.next()
      if (done === true) break
      if (this.options.isHere(value)) this.offer(value, 1)
    }
    if (this.offered.size > 0 || this.over) return
    this.over = true
    this.options.done({ moved: this.moved, stayed: this.stayed })
  }

  private offer(clientId: string, attempt: number): void {
    invariant(!this.offered.has(clientId), "a session is offered to one member at a time")
    const { bus, isBusy, moveMillis, now, takers } = this.options
    // The next tick after that move makes this attempt.
    if (isBusy(clientId)) return void this.offered.set(clientId, { attempt: attempt - 1, deadline: now() + 1 })
    const there = takers()
    for (let at = attempt; there.length > 0 && at <= attempts; at++) {
      const taker = rendezvous(there, `${clientId} ${at}`)
      if (!bus.send(taker, FrameKind.Offer, Names.write([clientId]))) continue
      this.offered.set(clientId, { attempt: at, taker, deadline: now() + moveMillis })
      return
    }
    this.stayed++
  }
}
