// The ownership of 0.3.0. One member is responsible for each client id, and responds to the claims (Directory.ts). If it
// does not respond, this node serves the client alone, and two sessions are merged later. The registry calls the methods
// of RemoteSessions in its own turn. All other code runs in the cluster's turns.
import type { Claimed, ClaimRequest, SessionState } from "../../../broker/session/move/RemoteSessions.ts"
import { isSuperseded } from "../../../broker/session/move/WaitingConnects.ts"
import type { Session } from "../../../broker/session/Session.ts"
import { whenCommitted } from "../../../store/whenCommitted.ts"
import { FrameKind, type MemberChange, Parts, type Peer } from "../../Bus.ts"
import type { OnArrival } from "../../sessions/Arrivals.ts"
import { isClaimed, Wanted, type Yield } from "../../sessions/orderFrames.ts"
import type { ArrivedSession, Order, Ownership } from "../../sessions/Ownership.ts"
import type { ClusterReconciler } from "../../sessions/reconcile/ClusterReconciler.ts"
import type { MoveName } from "../../sessions/step.ts"
import type { Takeover } from "../../sessions/Takeover.ts"
import type { Granted } from "./Claims.ts"
import { Directory, type DirectoryOptions } from "./Directory.ts"
import { Confirmations, WantedQuestion } from "./Confirmations.ts"
import { StopLists } from "./StopLists.ts"
import { type ConnectClaim, Resumptions } from "./Resumptions.ts"

/** How often one CONNECT follows a session that other claims take away. */
const maxSearches = 4
/**
 * A complete session waits this long for the response to a claim, in ms. The responsible member may hold that response
 * back until this same move has ended.
 */
const responseMillis = 500

export interface DirectoryOwnershipOptions extends Omit<DirectoryOptions, "authorizeUser" | "onYield"> {
  readonly reconciler: ClusterReconciler
}

const rankOf = ({ move }: Session): number => move.isOutdated ? 0 : move.token

/** One attempt of a claim, and how often it has asked all peers. */
interface Search extends ConnectClaim {
  readonly searches: number
}

export class DirectoryOwnership implements Ownership {
  readonly name = "gossip"
  readonly kinds: ReadonlyArray<FrameKind>
  readonly directory: Directory
  readonly stopLists: StopLists

  private readonly takeover: Takeover
  private readonly options: DirectoryOwnershipOptions
  private readonly parts = new Parts()
  private readonly confirmations: Confirmations
  private readonly resumptions: Resumptions
  /** The responses that CONNECTs wait for. */
  private readonly open = new Set<(claimed: Claimed) => void>()
  /** Client ids whose sessions have ended, but the directory does not know it yet. */
  private readonly ending = new Set<string>()
  /** The tokens of moves that have continued while a claim for their client id was open. */
  private readonly movedEarly = new Map<string, number>()

  constructor(takeover: Takeover, options: DirectoryOwnershipOptions) {
    this.takeover = takeover
    this.options = options
    const { bus, reconciler, sessions } = options
    const directory = this.directory = new Directory({
      ...options,
      onYield: this.onYield.bind(this),
      onFound: this.unsettle.bind(this),
      hasSession: this.hasResumableSession.bind(this),
      isInTransit: (clientId) => takeover.arrivals.isReceiving(clientId) || takeover.departures.isSending(clientId),
      authorizeUser: takeover.authorizeUser.bind(takeover)
    })
    const { absences, awaited, records } = reconciler
    const lists = { ...options, absences, records, services: sessions.services, absent: awaited.members }
    const stopLists = this.stopLists = new StopLists(lists)
    this.parts.add(stopLists)
    this.parts.add(directory)
    this.kinds = [...stopLists.kinds, ...directory.kinds, FrameKind.AskWanted]
    this.resumptions = new Resumptions({
      ...options,
      closing: awaited.closing,
      directory,
      takeover,
      members: stopLists,
      claimAgain: this.attempt.bind(this)
    })
    this.confirmations = new Confirmations({
      self: bus.self.name,
      sessions,
      directory,
      arrivals: takeover.arrivals,
      respond: (peer, question, isWanted) =>
        takeover.signal(isWanted ? FrameKind.SessionWanted : FrameKind.SessionUnwanted, { ...question, peer })
    })
    directory.restored(
      Array.from(sessions.all(), (session) => ({ clientId: session.clientId, token: rankOf(session) }))
    )
  }

  close(): void {
    this.resumptions.isClosed = true
    for (const done of this.open) done({ _tag: "Unavailable", reason: "the nodes change their way to find sessions" })
  }

  get counts(): Ownership["counts"] {
    return { held: this.directory.heldCount, known: this.directory.table.size, claims: this.open.size }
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

  claim(request: ClaimRequest, respond: (claimed: Claimed) => void): void {
    const { claimMillis, now } = this.options
    const done = (claimed: Claimed) => void (this.open.delete(done) && respond(claimed))
    this.open.add(done)
    this.takeover.whenResynced(
      request.clientId,
      () => this.attempt({ ...request, done, deadline: now() + claimMillis })
    )
  }

  // --- claims ------------------------------------------------------------------------------------------------------

  private attempt(claim: ConnectClaim): void {
    const { clientId, done, mark, resume } = claim
    if (isSuperseded(this.options.reconciler, claim)) return done({ _tag: "Superseded" })
    if (!this.resumptions.admits(claim)) return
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
    if (from === "" || this.movedEarly.get(clientId) === token) onArrival("none", token)
    else this.takeover.arrivals.granted({ clientId, token, peer: from }, onArrival)
  }

  private arrived(search: Search, { from, token }: Granted, state: SessionState | null): void {
    const { directory, takeover } = this
    const { clientId, done, searches } = search
    const onSearched = (granted: Granted) => this.onResponse({ ...search, searches: searches + 1 }, granted)
    const isSearching = this.needsSearch(search, from, state) &&
      directory.claims.search(clientId, Wanted.State, onSearched)
    if (!isSearching && state !== null && state.row.outdated !== true) {
      const installed = (batch: number) => this.installed({ clientId, token, peer: state.from.node }, batch)
      return done({ _tag: "Granted", token: this.tokenFor(clientId, token, state), state, installed })
    }
    if (state !== null) takeover.arrivals.adopt(state, token)
    if (isSearching) return
    const serve = () => {
      // The client has connected to another node meanwhile, which has got the session.
      if (search.resume && isSuperseded(this.options.reconciler, search)) return done({ _tag: "Superseded" })
      done({ _tag: "Granted", token: this.tokenFor(clientId, token, null), state: null })
      takeover.post(() => takeover.departures.recall(clientId))
    }
    // A session that this node has claimed before, for a node that leaves, may be on its way.
    if (state === null && from === "" && takeover.arrivals.has(clientId)) this.resumptions.postpone(search, undefined)
    else this.resumptions.confirm(search, serve)
  }

  /** After a long wait, the granted token may be older than that of another connection. */
  private tokenFor(clientId: string, granted: number, state: SessionState | null): number {
    const { reconciler, sessions } = this.options
    const { endedBefore, token } = reconciler.recordOf(clientId)
    const latest = Math.max(endedBefore, token, state?.row.token ?? 0, sessions.get(clientId)?.move.token ?? 0)
    return granted > latest ? granted : Math.max(latest, this.attached(clientId))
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
    const maySearch = hasTries && (state !== null || !isSuperseded(this.options.reconciler, search))
    return isMissing && maySearch && resume && mark === null && this.mayBeElsewhere(clientId, from)
  }

  /** True if the client had a later session on another peer before this CONNECT. The sender may have no link there. */
  private hasSuccessor({ askedAt, clientId }: Search, { from, row }: SessionState): boolean {
    const { bus, reconciler } = this.options
    const { node, token } = reconciler.records.get(clientId)
    return (row.token ?? Infinity) < token && token <= askedAt && node !== from.node && bus.peers.has(node)
  }

  /** In an unsettled cluster the directory may be out of date, so a peer may still have the session. */
  private mayBeElsewhere(clientId: string, from: string): boolean {
    const { bus, reconciler } = this.options
    if (!reconciler.absences.isUnsettled) return false
    const { endedBefore, node, token } = reconciler.records.get(clientId)
    return token >= endedBefore && (bus.peers.has(node) || bus.peers.has(from) || !this.directory.view.isShared)
  }

  claimOffered(clientId: string): void {
    const { directory, takeover } = this
    if (directory.holds(clientId) || directory.isClaiming(clientId)) return
    // The client may reach another node first, and must not lose that connection.
    directory.claim(clientId, Wanted.Idle, null, (granted) => {
      if (granted.token === 0) return
      this.awaitSession(clientId, granted, (outcome, token) => {
        if (typeof outcome !== "string") takeover.arrivals.adopt(outcome, token)
        // If a client has connected in the meantime, it holds the client id with a newer token.
        else if (directory.tokenOf(clientId) === token) directory.released(clientId)
      })
    })
  }

  // --- moves -------------------------------------------------------------------------------------------------------

  blocks(clientId: string): boolean {
    return this.takeover.arrivals.has(clientId)
  }

  /** An order may be late or repeated, so the tokens and the connection of the session count too. */
  decideOrder({ clientId, peer, token, wanted }: Order): ReturnType<Ownership["decideOrder"]> {
    const { directory, options: { bus, sessions }, takeover } = this
    const session = sessions.get(clientId)
    const staysConnected = wanted === Wanted.Idle && session?.connected === true && session.isOfClient &&
      !takeover.isOffering
    if (staysConnected || (wanted !== Wanted.End && !bus.peers.has(peer))) {
      // The directory names the wrong node until it has the new token.
      this.unsettle()
      if (staysConnected) directory.raise(clientId)
      else this.keeps(clientId)
      return "overruled"
    }
    // A client may still wait for its session, even if it has connected here after its claim.
    if (!isClaimed(wanted) && token < directory.tokenOf(clientId)) return "overruled"
    // A crash can bring back a session that had just ended. No connection record outdates its will.
    if (wanted === Wanted.Merge && session?.expiryMillis === 0) session.returned()
    directory.gaveUp(clientId)
    return "ready"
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
    if (session !== undefined) this.directory.keeps(clientId, rankOf(session))
  }

  // --- questions of the parts --------------------------------------------------------------------------------------

  private onYield(order: Yield): void {
    if (order.wanted === Wanted.Merge) this.unsettle()
    if (order.to !== this.options.bus.self.name) this.takeover.departures.order(order)
  }

  private unsettle(): void {
    this.options.reconciler.absences.unsettle()
  }

  private hasResumableSession(clientId: string): boolean {
    const { reconciler, sessions } = this.options
    return !reconciler.isResyncing && sessions.get(clientId)?.move.isOutdated === false
  }

  // --- frames ------------------------------------------------------------------------------------------------------

  receive(peer: Peer, kind: FrameKind, bytes: Buffer): void {
    if (kind === FrameKind.AskWanted) return this.confirmations.onQuestion(peer.name, WantedQuestion.read(bytes))
    this.parts.receive(peer, kind, bytes)
  }

  linkUp(peer: Peer): void {
    this.parts.linkUp(peer)
  }

  linkDown(peer: Peer): void {
    this.parts.linkDown(peer)
  }

  writable(peer: Peer): void {
    this.parts.writable(peer)
  }

  memberChanged(name: string, status: MemberChange): void {
    this.stopLists.memberChanged(name, status)
    this.directory.memberChanged(name, status)
  }

  tick(now: number): void {
    this.parts.tick(now)
    for (const clientId of this.movedEarly.keys()) {
      if (!this.directory.isClaiming(clientId)) this.movedEarly.delete(clientId)
    }
    this.confirmations.look()
    this.resumptions.tick(now)
  }
}
