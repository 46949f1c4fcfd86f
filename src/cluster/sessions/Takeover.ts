// Moves sessions to the nodes where their clients connect. Claims of the registry go to the directory. Sessions of
// other nodes arrive in parts (Arrivals.ts), and sessions of this node leave when another node claims them
// (Departures.ts). The registry calls the methods of RemoteSessions in its own turn. They read, or post their work,
// except that `attached` and `ended` first note their change. All other code runs in the cluster's turns.
// Invariants: every claim is answered, with the session if it arrives in time. A session leaves only when all of its
// parts have arrived here.
import type { Claimed, ClaimRequest, RemoteSessions, SessionState } from "../../session/move/RemoteSessions.ts"
import type { Sessions } from "../../session/Sessions.ts"
import { whenCommitted } from "../../store/whenCommitted.ts"
import { BodyReader } from "../BodyReader.ts"
import { type BusPart, FrameKind, type Members, type Peer, reconciles } from "../Bus.ts"
import type { SessionGaps } from "../forward/SessionGaps.ts"
import type { SetVersion } from "../routes/routeFrames.ts"
import { Arrivals } from "./Arrivals.ts"
import { Confirmations, readWantedQuestion, type WantedQuestion } from "./Confirmations.ts"
import { Departures } from "./Departures.ts"
import type { Directory } from "./Directory.ts"
import { readNames, writeNames, type Yield } from "./directoryFrames.ts"
import { Wanted } from "./DirectoryTable.ts"
import { HandOver, type HandOverOptions } from "./HandOver.ts"
import { LocalSessions } from "./LocalSessions.ts"
import { MoveSignals, type MoveSignalsOptions } from "./MoveSignals.ts"
import { PeerRoundTrips } from "./PeerRoundTrips.ts"
import type { ClusterReconciler } from "./reconcile/ClusterReconciler.ts"
import type { Move, MoveEvent, Phase } from "./step.ts"
import { UnlistedSessions } from "./UnlistedSessions.ts"
import { readSessionPart, type SessionPart } from "./sessionFrames.ts"
import { asksForRoom } from "./SessionSender.ts"
import type { Granted } from "./Claims.ts"

/**
 * Late messages are refused if their session has moved on from here. The node remembers such moves for this number of
 * client ids.
 */
const movedRemembered = 10_000
/** How often one CONNECT follows a session that other claims take away. */
const mostSearches = 4
/** No session has this id. A fence with it only asks whether the peer has handled the messages before it. */
const noSessionId = ""
const nobody: ReadonlySet<string> = new Set()

export interface TakeoverOptions extends MoveSignalsOptions {
  readonly members: Pick<Members, "present">
  readonly sessions: Sessions
  /** ms since 1970. */
  readonly now: () => number
  /** The longest time that a step of the other node may take. */
  readonly moveMillis: number
  /** Runs the task in a turn of the cluster. Returns false if the mailbox is full. */
  readonly post: (task: () => void) => boolean
  /** Returns true if this node knows this version of a peer's routes. */
  readonly knowsRoutes: (peer: string, routes: SetVersion) => boolean
  /** Gets a call for each session that arrives or leaves. */
  readonly gaps?: Pick<SessionGaps, "cameIn" | "hasLeft" | "leaves" | "stayed">
  /** True if this node takes no sessions without their clients. */
  readonly isFull?: () => boolean
  readonly reconciler?: Pick<
    ClusterReconciler,
    "absences" | "consultation" | "facts" | "hasWaitedLong" | "isSuperseded"
  >
}

export class Takeover implements BusPart, RemoteSessions {
  readonly kinds = [
    FrameKind.SessionPart,
    FrameKind.SessionRoom,
    FrameKind.SessionTaken,
    FrameKind.SessionEnded,
    FrameKind.Fence,
    FrameKind.FencePassed,
    FrameKind.Offer,
    FrameKind.OfferRefused,
    FrameKind.Closing,
    FrameKind.LateRefused,
    FrameKind.AskFence,
    FrameKind.AskWanted,
    FrameKind.SessionWanted,
    FrameKind.SessionUnwanted
  ]
  readonly departures: Departures
  readonly directory: Directory
  readonly roundTrips: PeerRoundTrips
  /** Peers that are about to stop and accept no clients. */
  readonly closing = new Set<string>()
  /** Gets each step of a move. The simulator counts them. */
  onTransition: ((clientId: string, from: Phase, event: MoveEvent) => void) | undefined
  private readonly options: TakeoverOptions
  private readonly arrivals: Arrivals
  private readonly confirmations: Confirmations
  private readonly unlisted: UnlistedSessions
  private readonly local: LocalSessions
  private readonly signals: MoveSignals
  private leaving: HandOver | null = null
  /** True while this node leaves the cluster. Its copies of sessions cannot wait for absent members. */
  hasHandedOver = false
  /** Tasks that wait for a turn of the cluster, in their order. None is lost if the mailbox is full. */
  private waiting: Array<() => void> = []
  private posted = false
  /** Client ids whose sessions have ended, but the directory does not know it yet. */
  private readonly ending = new Set<string>()
  /** Client ids whose sessions have left this node recently. */
  private readonly movedOn = new Set<string>()

  constructor(options: TakeoverOptions, makeDirectory: (onYield: (order: Yield) => void) => Directory) {
    this.options = options
    const { bus, sessions } = options
    const self = bus.self.name
    const post = this.post.bind(this)
    const directory = this.directory = makeDirectory(this.onYield.bind(this))
    const local = this.local = new LocalSessions({ ...options, directory, self })
    const signals = this.signals = new MoveSignals({ ...options, post })
    const shared = { ...options, directory, local, signals, post, onStep: this.onStep.bind(this) }
    const arrivals = this.arrivals = new Arrivals({ ...shared, hasMovedOn: this.hasMovedOn.bind(this) })
    this.departures = new Departures({
      ...shared,
      absent: this.absent.bind(this),
      isBlocked: this.isBlocked.bind(this)
    })
    this.confirmations = new Confirmations({
      self,
      sessions,
      directory,
      arrivals,
      answer: this.answerWanted.bind(this)
    })
    this.roundTrips = new PeerRoundTrips(bus, this.askRoundTrip.bind(this))
    this.unlisted = new UnlistedSessions({
      clientIds: sessions.clientIds.bind(sessions),
      isKnown: this.isKnown.bind(this),
      hold: local.hold.bind(local)
    })
  }

  // --- questions of the parts --------------------------------------------------------------------------------------

  private hasMovedOn(clientId: string): boolean {
    return this.movedOn.has(clientId) || this.departures.knows(clientId)
  }

  private absent(): ReadonlySet<string> {
    return this.hasHandedOver ? nobody : this.options.reconciler?.absences.absent ?? nobody
  }

  private isBlocked(clientId: string): boolean {
    return this.arrivals.has(clientId) || this.local.mustConsult(clientId)
  }

  /** True if the directory has the client id, or will learn of it when a claim, a move or an end is complete. */
  private isKnown(clientId: string): boolean {
    const { arrivals, departures, directory } = this
    return directory.holds(clientId) || directory.isClaiming(clientId) || arrivals.has(clientId) ||
      departures.has(clientId) || departures.isOrdered(clientId) || this.ending.has(clientId)
  }

  private answerWanted(peer: string, { clientId, token }: WantedQuestion, isWanted: boolean): void {
    this.signals.send(isWanted ? FrameKind.SessionWanted : FrameKind.SessionUnwanted, { clientId, peer, token })
  }

  private askRoundTrip(peer: string, token: number): void {
    const { afterMessages, bus } = this.options
    this.post(() =>
      afterMessages(peer, () => {
        const isSent = this.signals.send(FrameKind.Fence, { clientId: noSessionId, peer, token }, bus.self.name)
        if (!isSent) this.roundTrips.answered(peer, token)
      })
    )
  }

  private onStep({ clientId, phase }: Move, from: Phase, event: MoveEvent): void {
    this.onTransition?.(clientId, from, event)
    if (event === "failed" || event === "no link" || phase === "relaying") this.options.reconciler?.absences.trouble()
    if (event === "failed" && (from === "installing" || from === "catching up")) this.local.outdateCopies(clientId)
    if (event === "detached") this.moved(clientId)
    if (phase !== "done" && phase !== "lingering") return
    this.departures.unblock(clientId)
    if (["detaching", "finishing", "relaying", "returning"].includes(from)) this.leaving?.look(clientId)
  }

  /** True if the session is moving and may be missing from the registries of both nodes. */
  isInTransit(clientId: string): boolean {
    return this.arrivals.isReceiving(clientId) || this.departures.isSending(clientId)
  }

  /** The number of sessions that are arriving or leaving. */
  get moving(): number {
    return this.arrivals.size + this.departures.size
  }

  /** The number of sessions that have arrived on this node. */
  get arrived(): number {
    return this.arrivals.arrived
  }

  /** The number of moves that took too long. The client got a new session, and the old one is merged into it later. */
  get late(): number {
    return this.arrivals.late
  }

  /** Takes the sessions of the store, before the first link is up. */
  begin(): void {
    this.directory.restored(
      Array.from(this.options.sessions.all(), ({ clientId, rank }) => ({ clientId, token: rank }))
    )
  }

  // --- the registry's side -----------------------------------------------------------------------------------------

  holds(clientId: string): boolean {
    if (!this.directory.isSureOf(clientId) || this.ending.has(clientId) || this.local.mustConsult(clientId)) {
      return false
    }
    // If there is a session here already, an arriving one is merged into it.
    const session = this.options.sessions.get(clientId)
    return session === undefined ? !this.arrivals.has(clientId) : !session.isOutdated
  }

  tokenOf(clientId: string): number {
    return this.directory.tokenOf(clientId)
  }

  attached(clientId: string): number {
    const token = this.directory.raise(clientId)
    if (token > 0) this.post(() => this.directory.announce(clientId))
    return token
  }

  claim({ askedAt, clientId, mark, resume }: ClaimRequest, done: (claimed: Claimed) => void): void {
    const { reconciler } = this.options
    const { directory } = this
    const { unanswered } = directory
    const answered = (searched: number) => ({ from, refused, token }: Granted) => {
      if (refused === true) return done({ _tag: "Refused" })
      if (token === 0) return done({ _tag: "Superseded" })
      if (searched === 0 && directory.unanswered > unanswered) reconciler?.absences.trouble()
      this.arrivals.granted(clientId, token, from, (claimed) => {
        if (claimed._tag !== "Granted") return done(claimed)
        const { state } = claimed
        const isMissing = state === null || state.row.outdated === true
        // The node that has answered a search may have given the session to another claimant first.
        const hasTries = searched === 0 || (from !== "" && searched < mostSearches)
        const maySearch = hasTries && (state !== null || !this.isOvertaken(clientId, askedAt))
        const searches = isMissing && maySearch && resume && mark === null && this.mayBeElsewhere(clientId, from)
        if (searches && directory.search(clientId, answered(searched + 1))) {
          if (state !== null) this.arrivals.adopt(state, claimed.token)
          return
        }
        done({ ...claimed, from })
        if (state === null) this.post(() => this.departures.recall(clientId))
      })
      this.confirmations.look()
    }
    const ask = () => {
      if (reconciler?.isSuperseded(clientId, askedAt) === true) done({ _tag: "Superseded" })
      else directory.claim(clientId, resume ? Wanted.State : Wanted.End, mark, answered(0))
    }
    this.post(() => {
      if (this.local.mustConsult(clientId) || reconciler?.consultation.followsPause === true) {
        reconciler?.consultation.afterwards(ask)
      } else ask()
    })
  }

  /** True if the client has connected to another node since. A search would take the session from that connection. */
  private isOvertaken(clientId: string, askedAt: number): boolean {
    const { reconciler } = this.options
    return reconciler !== undefined && reconciler.hasWaitedLong(askedAt) && reconciler.isSuperseded(clientId, askedAt)
  }

  /**
   * Returns true if the session may still be on a peer, although a claim got no current session from the node `from`.
   * In an unsettled cluster the directory may be out of date.
   */
  private mayBeElsewhere(clientId: string, from: string): boolean {
    const { bus, reconciler } = this.options
    if (reconciler?.absences.isUnsettled !== true) return false
    const { endedBefore, node, token } = reconciler.facts.get(clientId)
    return token >= endedBefore && (bus.peers.has(node) || bus.peers.has(from) || !this.directory.view.isShared)
  }

  installed({ from, row: { clientId } }: SessionState, token: number, batch: number): void {
    whenCommitted(this.options.journal, batch, () =>
      this.post(() => {
        this.arrivals.installed({ clientId, token, peer: from.node })
        this.departures.recall(clientId)
      }))
  }

  /** The session moves from here to another node. */
  private moved(clientId: string): void {
    this.movedOn.add(clientId)
    for (const oldest of this.movedOn) {
      if (this.movedOn.size <= movedRemembered) break
      this.movedOn.delete(oldest)
    }
  }

  ended(clientId: string): void {
    this.ending.add(clientId)
    this.movedOn.delete(clientId)
    this.post(() => {
      this.ending.delete(clientId)
      this.directory.released(clientId)
      this.leaving?.look(clientId)
    })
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

  linkUp(peer: Peer): void {
    this.closing.delete(peer.name)
    this.departures.linkUp(peer.name)
  }

  linkDown(peer: Peer): void {
    this.closing.delete(peer.name)
    this.departures.linkDown(peer.name)
    this.arrivals.linkDown(peer.name)
    this.roundTrips.stopAwaiting(peer.name)
  }

  receive(peer: Peer, kind: FrameKind, bytes: Buffer): void {
    switch (kind) {
      case FrameKind.SessionPart:
        return this.onPart(peer.name, readSessionPart(bytes, this.options.now()))
      case FrameKind.Offer:
        return readNames(bytes).forEach((clientId) => this.onOffer(peer.name, clientId))
      case FrameKind.OfferRefused:
        return readNames(bytes).forEach((clientId) => this.leaving?.look(clientId))
      case FrameKind.Closing:
        return void this.closing.add(peer.name)
      case FrameKind.AskWanted:
        return this.confirmations.onQuestion(peer.name, readWantedQuestion(bytes))
    }
    const reader = new BodyReader(bytes)
    const token = reader.uint64()
    const clientId = reader.text()
    const from = reader.text()
    switch (kind) {
      case FrameKind.SessionTaken:
        return this.departures.taken(clientId, token, { epoch: reader.uint64(), version: reader.uint64() })
      case FrameKind.SessionRoom:
        return this.departures.onRoom(clientId, token)
      case FrameKind.LateRefused:
        return this.departures.refused(clientId, token)
      case FrameKind.SessionWanted:
      case FrameKind.SessionUnwanted:
        return this.departures.answered(peer.name, clientId, token, kind === FrameKind.SessionWanted)
      case FrameKind.AskFence: {
        const routes = { epoch: reader.uint64(), version: reader.uint64() }
        if (!this.options.knowsRoutes(from, routes)) return
        return this.signals.passFence({ clientId, peer: peer.name, token }, peer.name)
      }
      case FrameKind.SessionEnded: {
        const { sessions } = this.options
        return sessions.with(clientId, (session) => session?.forgetTaken({ node: peer.name, session: token }))
      }
      case FrameKind.FencePassed:
        return this.fencePassed(peer.name, clientId, token, from)
      case FrameKind.Fence:
        return this.onFence(peer.name, clientId, token, from)
    }
  }

  private onPart(peer: string, part: SessionPart): void {
    this.arrivals.onPart(peer, part)
    if (!asksForRoom(part) || this.options.journal.isFull) return
    this.signals.send(FrameKind.SessionRoom, { clientId: part.clientId, peer, token: part.token })
  }

  private onFence(peer: string, clientId: string, token: number, from: string): void {
    // The former node and the present node of the session both get the confirmation, after all messages that were sent
    // to them before.
    for (const name of [from, peer]) {
      if (name === this.options.bus.self.name) this.departures.fencePassed(peer, clientId, token)
      else this.signals.passFence({ clientId, peer: name, token }, from)
    }
  }

  private fencePassed(peer: string, clientId: string, token: number, from: string): void {
    if (clientId === noSessionId) return this.roundTrips.answered(peer, token)
    if (from === this.options.bus.self.name) return this.departures.fencePassed(peer, clientId, token)
    this.arrivals.fencePassed(peer, { clientId, token, peer: from })
  }

  writable(peer: Peer): void {
    this.departures.writable(peer.name)
  }

  tick(now: number): void {
    this.takeWaiting()
    this.departures.tick(now)
    this.arrivals.tick(now)
    this.confirmations.look()
    this.leaving?.tick(now)
    this.unlisted.tick(now)
  }

  // --- a session goes ----------------------------------------------------------------------------------------------

  private onYield(order: Yield): void {
    const { bus, reconciler } = this.options
    if (order.wanted === Wanted.Merge) reconciler?.absences.trouble()
    if (order.to !== bus.self.name) this.departures.order(order)
  }

  // --- a node leaves, or stops -------------------------------------------------------------------------------------

  /**
   * This node leaves the cluster, and all its sessions move to members that stay. `done` is called in a turn of the
   * cluster.
   */
  handOver(takers: () => ReadonlyArray<string>, done: HandOverOptions["done"]): void {
    const { bus, moveMillis, now, sessions } = this.options
    this.local.areOffered = true
    this.leaving = new HandOver({
      clientIds: sessions.clientIds(),
      takers,
      isHere: (clientId) => sessions.get(clientId) !== undefined || this.departures.has(clientId),
      offer: (clientId, to) => bus.send(to, FrameKind.Offer, writeNames([clientId])),
      now,
      offerMillis: moveMillis,
      done: (result) => {
        this.leaving = null
        this.local.areOffered = false
        done(result)
      }
    })
    this.leaving.begin()
  }

  /** A node that leaves the cluster offers a session. This node claims it as if the client had connected here. */
  private onOffer(from: string, clientId: string): void {
    const { bus, isFull } = this.options
    if (this.directory.holds(clientId) || this.directory.isClaiming(clientId)) return
    if (isFull?.() === true) return void bus.send(from, FrameKind.OfferRefused, writeNames([clientId]))
    // The client may reach another node first, and must not lose that connection.
    const wanted = [...bus.peers.values()].every(reconciles) ? Wanted.Idle : Wanted.State
    this.directory.claim(clientId, wanted, null, ({ from: holder, token }) => {
      if (token === 0) return
      this.arrivals.granted(clientId, token, holder, (claimed) => {
        if (claimed._tag !== "Granted") return
        if (claimed.state === null) {
          // If a client has connected in the meantime, it holds the client id with a newer token.
          if (this.directory.tokenOf(clientId) === claimed.token) this.directory.released(clientId)
        } else this.arrivals.adopt(claimed.state, claimed.token)
      })
    })
  }

  /** Tells the peers that this node is about to stop. */
  sayClosing(): void {
    for (const name of this.options.bus.peers.keys()) this.options.bus.send(name, FrameKind.Closing, new Uint8Array(0))
  }
}
