// The ownership without a database. One member is responsible for each client id, and responds to the claims
// (Directory.ts). If it does not respond, this node serves the client alone, and two sessions are merged later
// (../reconcile/). The registry calls the methods of RemoteSessions in its own turn. They read, or post their work,
// except that `attached` and `ended` first note their change. All other code runs in the cluster's turns.
import type { Claimed, ClaimRequest, SessionState } from "../../../session/move/RemoteSessions.ts"
import { isSuperseded, isTooLateToSearch } from "../../../session/move/WaitingConnects.ts"
import { forNext } from "../../../std/collections.ts"
import { whenCommitted } from "../../../store/whenCommitted.ts"
import { FrameKind, type MemberChange, type Peer, reconciles } from "../../Bus.ts"
import type { OnArrival } from "../Arrivals.ts"
import { readSignal, Wanted, type Yield } from "../orderFrames.ts"
import type { ArrivedSession, Order, Ownership } from "../Ownership.ts"
import type { ClusterReconciler } from "../reconcile/ClusterReconciler.ts"
import type { MoveName } from "../step.ts"
import type { Takeover } from "../Takeover.ts"
import type { Granted } from "./Claims.ts"
import { Directory, type DirectoryOptions } from "./Directory.ts"
import { Confirmations, Orders, WantedQuestion } from "./Orders.ts"
import { type ConnectClaim, Resumptions } from "./Resumptions.ts"

/** How often one CONNECT follows a session that other claims take away. */
const maxSearches = 4
/**
 * A complete session waits this long for the response to a claim, in ms. The responsible member may hold that response
 * back until this same move has ended.
 */
const responseMillis = 500

export interface GossipOwnershipOptions extends Omit<DirectoryOptions, "authorizeUser" | "onYield"> {
  readonly reconciler?: ClusterReconciler
}

/** One attempt of a claim, and how often it has asked all peers. */
interface Search extends ConnectClaim {
  readonly searches: number
}

export class GossipOwnership implements Ownership {
  readonly name = "gossip"
  readonly kinds: ReadonlyArray<FrameKind>
  readonly directory: Directory

  private readonly takeover: Takeover
  private readonly options: GossipOwnershipOptions
  private readonly orders: Orders
  private readonly confirmations: Confirmations
  private readonly resumptions: Resumptions | undefined
  private readonly unlisted: UnlistedSessions
  /** Client ids whose sessions have ended, but the directory does not know it yet. */
  private readonly ending = new Set<string>()
  /** The tokens of moves that have continued while a claim for their client id was open. */
  private readonly movedEarly = new Map<string, number>()

  constructor(takeover: Takeover, options: GossipOwnershipOptions) {
    this.takeover = takeover
    this.options = options
    const { bus, reconciler, sessions } = options
    const directory = this.directory = new Directory({
      ...options,
      onYield: this.onYield.bind(this),
      onFound: this.unsettle.bind(this),
      hasSession: this.hasResumableSession.bind(this),
      isInTransit: takeover.isInTransit.bind(takeover),
      authorizeUser: takeover.authorizeUser.bind(takeover)
    })
    this.kinds = [...directory.kinds, FrameKind.AskWanted, FrameKind.SessionWanted, FrameKind.SessionUnwanted]
    this.resumptions = reconciler && new Resumptions({
      ...options,
      directory,
      takeover,
      members: reconciler.awaited,
      claimAgain: this.attempt.bind(this)
    })
    this.orders = new Orders({ ...options, directory, takeover })
    this.confirmations = new Confirmations({
      self: bus.self.name,
      sessions,
      directory,
      arrivals: takeover.arrivals,
      respond: (peer, question, isWanted) =>
        takeover.signal(isWanted ? FrameKind.SessionWanted : FrameKind.SessionUnwanted, { ...question, peer })
    })
    this.unlisted = new UnlistedSessions({
      clientIds: sessions.clientIds.bind(sessions),
      isKnown: this.isKnown.bind(this),
      hold: this.keeps.bind(this)
    })
  }

  /** Takes the sessions of the store, before the first link is up. */
  begin(): void {
    this.directory.restored(
      Array.from(this.options.sessions.all(), ({ clientId, move }) => ({ clientId, token: move.rank }))
    )
  }

  get counts(): Ownership["counts"] {
    return { held: this.directory.heldCount, known: this.directory.table.size }
  }

  // --- the registry's side -----------------------------------------------------------------------------------------

  holds(clientId: string): boolean {
    const { directory, takeover } = this
    if (!directory.isSureOf(clientId) || this.ending.has(clientId) || takeover.mustResync(clientId)) return false
    // If there is a session here already, an arriving one is merged into it.
    const session = this.options.sessions.get(clientId)
    return session === undefined ? !takeover.arrivals.has(clientId) : !session.move.isOutdated
  }

  tokenOf(clientId: string): number {
    return this.directory.tokenOf(clientId)
  }

  attached(clientId: string): number {
    const token = this.directory.raise(clientId)
    if (token > 0) this.takeover.post(() => this.directory.announce(clientId))
    return token
  }

  stayed(clientId: string): void {
    this.takeover.post(() => this.keeps(clientId))
  }

  ended(clientId: string): void {
    this.ending.add(clientId)
    this.takeover.post(() => {
      this.ending.delete(clientId)
      this.directory.released(clientId)
    })
    this.takeover.sessionEnded(clientId)
  }

  claim(request: ClaimRequest, done: (claimed: Claimed) => void): void {
    const { claimMillis, now } = this.options
    this.takeover.whenResynced(
      request.clientId,
      () => this.attempt({ ...request, done, deadline: now() + claimMillis })
    )
  }

  // --- claims ------------------------------------------------------------------------------------------------------

  private attempt(claim: ConnectClaim): void {
    const { clientId, done, mark, resume } = claim
    if (isSuperseded(this.options.reconciler ?? null, claim)) return done({ _tag: "Superseded" })
    if (this.resumptions?.admits(claim) === false) return
    const { directory } = this
    const { timedOut } = directory.claims
    directory.claim(clientId, resume ? Wanted.State : Wanted.End, mark, (granted) => {
      if (granted.token > 0 && directory.claims.timedOut > timedOut) this.unsettle()
      this.onResponse({ ...claim, searches: 0 }, granted)
    })
  }

  private onResponse(search: Search, granted: Granted): void {
    if (granted.refused === true) return search.done({ _tag: "Refused" })
    if (granted.token === 0) return search.done({ _tag: "Superseded" })
    this.awaitSession(search.clientId, granted, (outcome, token) => {
      if (outcome === "failed") this.unsettle()
      this.arrived(search, { token, from: granted.from }, typeof outcome === "string" ? null : outcome)
    })
    this.confirmations.look()
  }

  private awaitSession(clientId: string, { from, token }: Granted, onArrival: OnArrival): void {
    if (this.movedEarly.get(clientId) === token) onArrival("none", token)
    else this.takeover.arrivals.granted(clientId, token, from, onArrival)
  }

  private arrived(search: Search, { from, token }: Granted, state: SessionState | null): void {
    const { directory, takeover } = this
    const { clientId, done, searches } = search
    const onSearched = (granted: Granted) => this.onResponse({ ...search, searches: searches + 1 }, granted)
    const isSearching = this.needsSearch(search, from, state) &&
      directory.claims.search(clientId, Wanted.State, onSearched)
    if (!isSearching && state !== null && state.row.outdated !== true) {
      const installed = (batch: number) => this.installed({ clientId, token, peer: state.from.node }, batch)
      return done({ _tag: "Granted", token, state, from, installed })
    }
    if (state !== null) takeover.arrivals.adopt(state, token)
    if (isSearching) return
    const serve = () => {
      done({ _tag: "Granted", token, state: null, from })
      takeover.post(() => takeover.departures.recall(clientId))
    }
    if (this.resumptions === undefined) serve()
    else this.resumptions.confirm(search, serve)
  }

  private installed(move: MoveName, batch: number): void {
    const { options: { sessions }, takeover } = this
    whenCommitted(sessions.services.journal, batch, () =>
      takeover.post(() => {
        takeover.arrivals.installed(move)
        takeover.departures.recall(move.clientId)
      }))
  }

  /** True if all peers have to be asked, because the node `from` has sent no current session. */
  private needsSearch(search: Search, from: string, state: SessionState | null): boolean {
    const { clientId, mark, resume, searches } = search
    const isMissing = state === null || state.row.outdated === true || this.hasSuccessor(search, state)
    // The node that has responded to a search may have given the session to another claimant first.
    const hasTries = searches === 0 || (from !== "" && searches < maxSearches)
    const maySearch = hasTries && (state !== null || !isTooLateToSearch(this.options.reconciler ?? null, search))
    return isMissing && maySearch && resume && mark === null && this.mayBeElsewhere(clientId, from)
  }

  /** True if the client had a later session on another peer before this CONNECT. The sender may have no link there. */
  private hasSuccessor({ askedAt, clientId }: Search, { from, row }: SessionState): boolean {
    const { bus, reconciler } = this.options
    if (reconciler === undefined) return false
    const { node, token } = reconciler.records.get(clientId)
    return (row.token ?? Infinity) < token && token <= askedAt && node !== from.node && bus.peers.has(node)
  }

  /** In an unsettled cluster the directory may be out of date, so a peer may still have the session. */
  private mayBeElsewhere(clientId: string, from: string): boolean {
    const { bus, reconciler } = this.options
    if (reconciler?.absences.isUnsettled !== true) return false
    const { endedBefore, node, token } = reconciler.records.get(clientId)
    return token >= endedBefore && (bus.peers.has(node) || bus.peers.has(from) || !this.directory.view.isShared)
  }

  claimOffered(clientId: string): void {
    const { directory, options: { bus }, takeover } = this
    if (directory.holds(clientId) || directory.isClaiming(clientId)) return
    // The client may reach another node first, and must not lose that connection.
    const wanted = [...bus.peers.values()].every(reconciles) ? Wanted.Idle : Wanted.State
    directory.claim(clientId, wanted, null, (granted) => {
      if (granted.token === 0) return
      this.awaitSession(clientId, granted, (outcome, token) => {
        if (typeof outcome !== "string") takeover.arrivals.adopt(outcome, token)
        // If a client has connected in the meantime, it holds the client id with a newer token.
        else if (directory.tokenOf(clientId) === token) directory.released(clientId)
      })
    })
  }

  // --- moves -------------------------------------------------------------------------------------------------------

  decideOrder(order: Order): ReturnType<Ownership["decideOrder"]> {
    return this.orders.decide(order)
  }

  /** A complete session waits for the response to a claim, because it may be the session that was claimed. */
  decideArrival({ clientId, isAwaited, token, waitedMillis }: ArrivedSession): "wait" | "complete" {
    const { directory } = this
    if (isAwaited || !directory.isClaiming(clientId) || token <= directory.tokenOf(clientId)) return "complete"
    if (waitedMillis < responseMillis) return "wait"
    this.movedEarly.set(clientId, token)
    return "complete"
  }

  orderDone({ by, clientId, token, wanted }: Order): void {
    // If this node has a newer session, the responsible member has to learn of it.
    this.directory.announce(clientId)
    // A node that has claimed a session reports the end of the move itself. It may not know of a merge.
    if (wanted === Wanted.Merge) this.directory.saySettled(clientId, token, by)
  }

  arrivalDone({ clientId, token }: MoveName): void {
    this.directory.settled(clientId, token)
  }

  keeps(clientId: string): void {
    const session = this.options.sessions.get(clientId)
    if (session !== undefined) this.directory.keeps(clientId, session.move.rank)
  }

  // --- questions of the parts --------------------------------------------------------------------------------------

  private onYield(order: Yield): void {
    if (order.wanted === Wanted.Merge) this.unsettle()
    if (order.to !== this.options.bus.self.name) this.takeover.departures.order(order)
  }

  private unsettle(): void {
    this.options.reconciler?.absences.unsettle()
  }

  private hasResumableSession(clientId: string): boolean {
    const { reconciler, sessions } = this.options
    return reconciler?.isResyncing === false && sessions.get(clientId)?.move.isOutdated === false
  }

  /** True if the directory has the client id, or will learn of it when a claim, a move or an end is complete. */
  private isKnown(clientId: string): boolean {
    const { directory, ending, takeover } = this
    return directory.holds(clientId) || directory.isClaiming(clientId) || takeover.isMoving(clientId) ||
      ending.has(clientId)
  }

  // --- frames ------------------------------------------------------------------------------------------------------

  receive(peer: Peer, kind: FrameKind, bytes: Buffer): void {
    if (kind === FrameKind.AskWanted) return this.confirmations.onQuestion(peer.name, WantedQuestion.read(bytes))
    if (kind !== FrameKind.SessionWanted && kind !== FrameKind.SessionUnwanted) {
      return this.directory.receive(peer, kind, bytes)
    }
    this.orders.onResponse({ ...readSignal(bytes), peer: peer.name }, kind === FrameKind.SessionWanted)
  }

  linkUp(peer: Peer): void {
    this.directory.linkUp(peer)
  }

  linkDown(peer: Peer): void {
    this.directory.linkDown(peer)
  }

  writable(peer: Peer): void {
    this.directory.writable(peer)
  }

  memberChanged(name: string, status: MemberChange): void {
    this.directory.memberChanged(name, status)
  }

  tick(now: number): void {
    this.directory.tick(now)
    for (const clientId of this.movedEarly.keys()) {
      if (!this.directory.isClaiming(clientId)) this.movedEarly.delete(clientId)
    }
    this.confirmations.look()
    this.resumptions?.tick(now)
    this.unlisted.tick(now)
  }
}

/** How many client ids are checked in one tick. A million take less than a minute. */
const lookedAtPerTick = 2_000
/** After each search the node rests for this long for each session, in ms. So an idle node needs little CPU time. */
const restPerSession = 10
const longestRestMillis = 60_000
/** How long a session has to be unknown, in ms. This is longer than any turn of the registry. */
const unlistedMillis = 2_000

interface UnlistedSessionsOptions {
  readonly clientIds: () => Iterable<string>
  /** Returns true if this node holds the client id, or if its session is moving. */
  readonly isKnown: (clientId: string) => boolean
  readonly hold: (clientId: string) => void
}

/**
 * Finds sessions of this node that the directory does not know, for example after a defect. It searches at intervals,
 * in slices. If a session stays unknown, this node holds its client id again. If the client also has a session on
 * another node, the two are then merged.
 * Sessions that are moving or about to move are not touched.
 */
export class UnlistedSessions {
  private readonly options: UnlistedSessionsOptions
  private left: Iterator<string> | null = null
  private looked = 0
  private restsUntil = 0
  /** The time at which each client id was found unknown, in ms. */
  private readonly since = new Map<string, number>()

  constructor(options: UnlistedSessionsOptions) {
    this.options = options
  }

  tick(now: number): void {
    const { clientIds, hold, isKnown } = this.options
    for (const [clientId, at] of this.since) {
      if (isKnown(clientId)) this.since.delete(clientId)
      else if (now - at >= unlistedMillis) {
        this.since.delete(clientId)
        hold(clientId)
      }
    }
    if (now < this.restsUntil) return
    this.left = forNext(this.left ?? clientIds()[Symbol.iterator](), lookedAtPerTick, (clientId) => {
      this.looked++
      if (!isKnown(clientId) && !this.since.has(clientId)) this.since.set(clientId, now)
    })
    if (this.left !== null) return
    this.restsUntil = now + Math.min(longestRestMillis, this.looked * restPerSession)
    this.looked = 0
  }
}
