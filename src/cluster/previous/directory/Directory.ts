// Knows which node has the session of a client. This node claims a client id before it opens a session, hands sessions
// over on request, and announces what it holds. One member is responsible for each client id (DirectoryView.ts), and
// its table responds. This file has both sides: the claimant and the responsible member. Plain code, called in turns of
// the registry and of the cluster. Invariants: each claim gets one response, within `claimMillis`. If the member does
// not respond, this node serves the client, and announces the session as soon as there is a link.
import { invariant } from "../../../base/std/invariant.ts"
import { type BusPart, FrameKind, type MemberChange, type Peer } from "../../Bus.ts"
import type { ClusterContext } from "../../sessions/ClusterContext.ts"
import {
  type ClaimResponse,
  type Question,
  readClaim,
  readHeldSessions,
  readQuestion,
  readQuestionResponse,
  readResponse,
  writeClaim,
  writeHeldSession,
  writeQuestion,
  writeQuestionResponse,
  writeResponse,
  YieldFrame
} from "./directoryFrames.ts"
import { Names, Wanted, type Yield } from "../../sessions/orderFrames.ts"
import { Announcing, ReassignedIds } from "./Announcing.ts"
import { type ClaimRoutes, Claims, type Granted, WaitingClaims } from "./Claims.ts"
import { type Claim, type DirectoryOrders, DirectoryTable } from "./DirectoryTable.ts"
import { DirectoryView } from "./DirectoryView.ts"
import { FrameQueue, type FrameQueueCounts } from "./FrameQueue.ts"

/** How many entries of the table one slice checks. This takes some milliseconds. */
const sweptPerSlice = 10_000
/** The table waits this many times `moveMillis` for the end of a move, because the claimant may need several steps. */
const movesWaitedFor = 3

export interface DirectoryOptions extends ClusterContext {
  /** True if this node has a session that the client may resume. */
  readonly hasSession?: (clientId: string) => boolean
  /** True if such a session is on its way to this node or from it. */
  readonly isInTransit?: (clientId: string) => boolean
  /** This node responds to a search. The responsible member may give another response to the same claim. */
  readonly onFound?: () => void
  /** Checks whether the session here belongs to this user or to none. `reply` is called in a turn of the cluster. */
  readonly authorizeUser: (clientId: string, mark: string, reply: (may: boolean) => void) => void
  /** This node has to hand a session over. */
  readonly onYield: (order: Yield) => void
  readonly counts?: FrameQueueCounts
  /**
   * Continues long work in the next turn of the cluster. If it is missing or returns false, the work continues at the
   * next tick.
   */
  readonly post?: (task: () => void) => boolean
}

export class Directory implements BusPart, ClaimRoutes, DirectoryOrders {
  readonly kinds = [
    FrameKind.Claim,
    FrameKind.Search,
    FrameKind.SearchAgain,
    FrameKind.ClaimResponse,
    FrameKind.Yield,
    FrameKind.Announce,
    FrameKind.AllAnnounced,
    FrameKind.Release,
    FrameKind.Settled,
    FrameKind.Question,
    FrameKind.QuestionResponse
  ]
  readonly table: DirectoryTable
  readonly view: DirectoryView
  private readonly options: DirectoryOptions
  /** The client ids that this node holds, with their tokens. */
  private readonly held = new Map<string, number>()
  /** Client ids with a token up to this one are from the store. */
  private sureFrom = -1
  /** Client ids whose sessions have stayed here, although another node has claimed them. */
  private readonly doubted = new Set<string>()
  readonly claims: Claims
  private readonly announcing: Announcing
  private readonly frames: FrameQueue
  private readonly waitingClaims: WaitingClaims
  private readonly reassigned: ReassignedIds
  /** True while another slice of work is posted. */
  private goesOn = false
  /**
   * The member that has granted each move, and until when it waits for the end. Another member may be responsible by
   * then. The key has the token too, because several sessions of one client can arrive at the same time.
   */
  private readonly grantedBy = new Map<string, { readonly member: string; readonly until: number }>()

  constructor(options: DirectoryOptions) {
    this.options = options
    const { bus, clock, moveMillis } = options
    const table = this.table = new DirectoryTable(clock, this, moveMillis * movesWaitedFor)
    const view = this.view = new DirectoryView(options)
    this.frames = new FrameQueue(bus, options.counts ?? { cluster_words_dropped_total: 0 })
    const shared = { ...options, directory: this, table, view, held: this.held }
    const announcing = this.announcing = new Announcing(shared)
    this.waitingClaims = new WaitingClaims({ ...shared, announcing })
    this.reassigned = new ReassignedIds(shared)
    this.claims = new Claims(shared)
  }

  get heldCount(): number {
    return this.held.size
  }

  // --- this node's sessions ----------------------------------------------------------------------------------------

  holds(clientId: string): boolean {
    return this.held.has(clientId)
  }

  /**
   * Returns true if it is certain that no other node got the client id while this node was away. Then no claim is
   * needed.
   */
  isSureOf(clientId: string): boolean {
    const token = this.held.get(clientId)
    return token !== undefined && token > this.sureFrom && !this.doubted.has(clientId)
  }

  /** Returns true while a claim of this node has no response yet. The session may arrive before the response. */
  isClaiming(clientId: string): boolean {
    return this.claims.has(clientId)
  }

  /** A claim for one user never searches. So it causes only one order, and only that order can bring the session. */
  isClaimingForUser(clientId: string): boolean {
    return this.claims.hasMark(clientId)
  }

  tokenOf(clientId: string): number {
    return this.held.get(clientId) ?? 0
  }

  /**
   * With a `mark`, only this user may get the session (session/move/WaitingConnects.ts), so the node that has it is asked first.
   * Null: any user may get it.
   */
  claim(clientId: string, wanted: Wanted, mark: string | null, done: (granted: Granted) => void): void {
    this.claims.open(clientId, wanted, mark, done)
  }

  askAll(request: number): void {
    const claim = this.claims.get(request)
    if (claim === undefined) return
    const { bus } = this.options
    for (const peer of bus.peers.values()) {
      if (peer.name !== claim.member) bus.send(peer.name, FrameKind.Search, writeClaim({ ...claim, request }))
    }
  }

  private onSearch(claim: Claim): void {
    const { claimant, clientId, wanted } = claim
    const { bus, hasSession, isInTransit } = this.options
    if (hasSession?.(clientId) !== true) {
      if (isInTransit?.(clientId) === true) bus.send(claimant, FrameKind.SearchAgain, writeClaim(claim))
      return
    }
    this.options.onFound?.()
    const token = this.options.clock.next()
    this.respond(claim, token, this.self)
    this.yielding({ clientId, token, to: claimant, wanted })
  }

  askMember(request: number, member: string): void {
    const claim = this.claims.get(request)
    if (claim === undefined) return
    const { clientId, mark } = claim
    if (mark === null) return this.sendClaim(request)
    this.askAboutUser({ request, clientId, claimant: this.self, mark, passedOn: false }, member)
  }

  private sendClaim(request: number): void {
    const claim = this.claims.get(request)
    if (claim === undefined) return
    const { clientId, member, wanted } = claim
    if (member === this.self) return this.ask({ clientId, claimant: this.self, request, wanted })
    if (this.frames.send(member, FrameKind.Claim, writeClaim({ request, clientId, wanted }))) return
    this.respondHere(request)
  }

  /** The session is here, or this node continues without it. The next claim may be served. */
  settled(clientId: string, token: number): void {
    const key = moveKey(clientId, token)
    const responsible = this.view.memberFor(clientId)
    const members = new Set([this.grantedBy.get(key)?.member ?? responsible, responsible])
    this.grantedBy.delete(key)
    for (const member of members) this.saySettled(clientId, token, member)
  }

  /** Tells a member that its order is carried out, or cannot be. */
  saySettled(clientId: string, token: number, member = this.self): void {
    if (member === this.self) this.table.settled(clientId, this.self, token, this.options.now())
    else this.frames.send(member, FrameKind.Settled, writeHeldSession(clientId, token))
  }

  /**
   * Takes the sessions of the store. Token 0 means that the store had no token. Then any claim made in the meantime is
   * newer.
   */
  restored(sessions: Iterable<{ readonly clientId: string; readonly token: number }>): void {
    invariant(this.sureFrom < 0, "the sessions of the store are taken once")
    const { clock } = this.options
    for (const { clientId, token } of sessions) {
      clock.observe(token)
      if (!this.held.has(clientId)) this.held.set(clientId, token)
    }
    this.sureFrom = clock.next()
    this.announcing.inform(this.self)
  }

  /** The session is on this node without a claim. */
  keeps(clientId: string, token: number): void {
    if (!this.held.has(clientId)) this.doubted.add(clientId)
    this.held.set(clientId, Math.max(token, this.tokenOf(clientId)))
    this.announce(clientId)
  }

  /**
   * The client has connected to its session. Returns a new token, which the caller has to announce. 0: this node does
   * not hold the client id.
   */
  raise(clientId: string): number {
    if (!this.held.has(clientId)) return 0
    const token = this.options.clock.next()
    this.held.set(clientId, token)
    return token
  }

  /** Announces the client id with its token, if this node still holds it. */
  announce(clientId: string): void {
    this.announcing.one(this.view.memberFor(clientId), clientId)
  }

  /** The session has ended on this node. */
  released(clientId: string): void {
    const token = this.held.get(clientId)
    if (token === undefined) return
    this.gaveUp(clientId)
    const member = this.view.memberFor(clientId)
    if (member === this.self) this.table.release(clientId, this.self, token)
    else this.frames.send(member, FrameKind.Release, writeHeldSession(clientId, token))
  }

  /** Another node has got the session. */
  gaveUp(clientId: string): void {
    this.held.delete(clientId)
    this.doubted.delete(clientId)
  }

  // --- the user of a session ---------------------------------------------------------------------------------------

  /** The question goes through the responsible member. The result is yes if no node with the session can be reached. */
  private askAboutUser(question: Question, node: string): void {
    if (node === this.self) this.onQuestion(question)
    else if (!this.frames.send(node, FrameKind.Question, writeQuestion(question))) this.sendVerdict(question, true)
  }

  private onQuestion(question: Question): void {
    const { claimant, clientId, mark, passedOn } = question
    if (passedOn || this.holds(clientId)) {
      return this.options.authorizeUser(clientId, mark, (may) => this.sendVerdict(question, may))
    }
    // Like a claim, the question waits until a node has announced the session.
    this.waitingClaims.whenKnown(clientId, claimant, () => {
      const holder = this.table.holder(clientId) ?? this.self
      if (holder === this.self || holder === claimant || !this.reachable(holder)) this.sendVerdict(question, true)
      else this.askAboutUser({ ...question, passedOn: true }, holder)
    })
  }

  private sendVerdict({ claimant, request }: Question, may: boolean): void {
    if (claimant === this.self) this.onUserChecked(request, may)
    else this.frames.send(claimant, FrameKind.QuestionResponse, writeQuestionResponse(request, may))
  }

  private onUserChecked(request: number, may: boolean): void {
    if (may) return this.sendClaim(request)
    this.claims.take(request)?.done({ token: 0, from: "", refused: true })
  }

  // --- orders of the table -----------------------------------------------------------------------------------------

  respond(claim: Claim, token: number, from: string): void {
    const { claimant, clientId, request } = claim
    if (claimant === this.self) return this.onResponse({ request, clientId, token, from }, this.self)
    this.frames.send(claimant, FrameKind.ClaimResponse, writeResponse({ request, clientId, token, from }))
  }

  yieldTo(holder: string, clientId: string, token: number, to: string, wanted: Wanted): void {
    const order: Yield = { clientId, token, to, wanted }
    if (holder === this.self) this.yielding(order)
    else this.frames.send(holder, FrameKind.Yield, YieldFrame.write(order))
  }

  reachable(node: string): boolean {
    return node === this.self || this.options.bus.peers.has(node)
  }

  // --- frames ------------------------------------------------------------------------------------------------------

  linkUp(peer: Peer): void {
    this.view.forget(peer.name)
    this.table.doubt(peer.name)
    this.look()
    this.announcing.inform(peer.name)
    // Does one slice of the work now, because a client may connect before the next tick.
    this.work()
  }

  linkDown(peer: Peer): void {
    const { members, now } = this.options
    this.view.forget(peer.name)
    if (isGone(members.status(peer.name))) this.table.nodeGone(peer.name, now())
    else this.table.linkDown(peer.name, now())
    this.frames.linkDown(peer.name)
    this.announcing.linkDown(peer.name)
    this.look()
    this.claims.reassign(peer.name)
    this.waitingClaims.look()
  }

  writable(peer: Peer): void {
    this.frames.writable(peer.name)
    this.work()
  }

  receive(peer: Peer, kind: FrameKind, body: Buffer): void {
    const now = this.options.now()
    switch (kind) {
      case FrameKind.Claim:
        return this.ask({ ...readClaim(body), claimant: peer.name })
      case FrameKind.Search:
        return this.onSearch({ ...readClaim(body), claimant: peer.name })
      case FrameKind.SearchAgain:
        return this.claims.searchAgain(readClaim(body).request)
      case FrameKind.ClaimResponse: {
        const { clientId, from, request, token } = readResponse(body)
        this.onResponse({ request, clientId, token, from }, peer.name)
        // The responsible member does not know of a response to a search.
        if (token > 0 && peer.name !== this.view.memberFor(clientId)) this.announce(clientId)
        return
      }
      case FrameKind.Question:
        return this.onQuestion(readQuestion(body))
      case FrameKind.QuestionResponse: {
        const { may, request } = readQuestionResponse(body)
        return this.onUserChecked(request, may)
      }
      case FrameKind.Yield:
        return this.yielding({ ...YieldFrame.read(body), by: peer.name })
      case FrameKind.Announce:
        return this.onAnnounce(peer.name, body)
      case FrameKind.AllAnnounced:
        if (this.view.announced(peer.name, Names.read(body))) this.table.confirmed(peer.name)
        return this.waitingClaims.look()
      case FrameKind.Release:
        return readHeldSessions(body).forEach(({ clientId, token }) => this.table.release(clientId, peer.name, token))
      case FrameKind.Settled:
        return readHeldSessions(body).forEach(({ clientId, token }) =>
          this.table.settled(clientId, peer.name, token, now)
        )
    }
  }

  memberChanged(name: string, status: MemberChange): void {
    // A node with a link is alive, even if other nodes report otherwise.
    if (isGone(status) && !this.options.bus.peers.has(name)) this.table.nodeGone(name, this.options.now())
  }

  tick(now: number): void {
    this.claims.tick(now)
    this.table.tick(now)
    this.frames.tick()
    for (const [key, { until }] of this.grantedBy) {
      if (now < until) break
      this.grantedBy.delete(key)
    }
    this.work()
  }

  /** Does one slice of long work, so that other parts of the cluster wait for one slice at most. */
  private work(): void {
    const more = this.announcing.some() || this.table.sweep(sweptPerSlice) || this.reassigned.some()
    this.waitingClaims.look()
    if (!more || this.goesOn || this.options.post === undefined) return
    this.goesOn = this.options.post(() => {
      this.goesOn = false
      this.work()
    })
  }

  // --- inside ------------------------------------------------------------------------------------------------------

  private get self(): string {
    return this.options.members.self
  }

  /** Members may have joined or left. */
  private look(): void {
    const before = this.view.names
    if (!this.view.refresh()) return
    this.claims.reassign(this.self)
    this.announcing.start(before)
    this.reassigned.lookAtAll()
  }

  /** `by` is the node that has responded. */
  private onResponse({ clientId, from, request, token }: ClaimResponse, by: string): void {
    const claim = this.claims.take(request)
    if (token > 0) {
      this.options.clock.observe(token)
      if (claim !== undefined || this.held.has(clientId)) {
        this.held.set(clientId, Math.max(token, this.tokenOf(clientId)))
      }
    }
    if (claim !== undefined) {
      this.doubted.delete(clientId)
      const member = this.view.memberFor(clientId)
      if (token > 0 && member !== claim.member) this.announcing.one(member, clientId)
      if (from !== "" && claim.member !== "") {
        const until = this.options.now() + this.options.moveMillis * movesWaitedFor
        this.grantedBy.set(moveKey(clientId, token), { member: claim.member, until })
      }
      return claim.done({ token, from })
    }
    if (token === 0) return
    // The response is too late, and this node has continued without it. If the former holder still sends its session,
    // it is merged.
    this.settled(clientId, token)
    // That node may not be responsible any more. Its table still waits for the move.
    if (by !== this.view.memberFor(clientId)) this.saySettled(clientId, token, by)
    if (this.held.has(clientId)) return
    this.held.set(clientId, token)
    this.released(clientId)
  }

  /** The member cannot be asked. This node serves the client, and announces the session when it can. */
  respondHere(request: number): void {
    const claim = this.claims.get(request)
    if (claim === undefined) return
    if (claim.member !== "") this.claims.timedOut++
    const { clientId } = claim
    const token = this.options.clock.next()
    this.onResponse({ request, clientId, token, from: "" }, this.self)
    this.announce(clientId)
  }

  private yielding(order: Yield): void {
    this.options.clock.observe(order.token)
    this.options.onYield(order)
  }

  private ask(claim: Claim): void {
    const { clientId } = claim
    const now = this.options.now()
    const token = this.held.get(clientId)
    // This node holds the client id, but its table does not know this yet.
    if (token !== undefined && this.table.holder(clientId) === undefined) {
      this.table.announce(clientId, this.self, token, now)
    }
    this.waitingClaims.whenKnown(clientId, claim.claimant, () => {
      // Another member has joined in the meantime and got this claim.
      if (claim.claimant === this.self && this.claims.get(claim.request)?.member !== this.self) return
      this.table.claim(claim, this.options.now())
      this.reassigned.look(clientId)
    })
  }

  private onAnnounce(peer: string, body: Buffer): void {
    const now = this.options.now()
    for (const { clientId, token } of readHeldSessions(body)) {
      this.table.announce(clientId, peer, token, now)
      this.reassigned.look(clientId)
    }
    if (!this.view.hasAnnounced(peer)) this.waitingClaims.heard()
    this.waitingClaims.look()
  }
}

const moveKey = (clientId: string, token: number): string => `${token} ${clientId}`

const isGone = (status: string | undefined): boolean => status !== "alive" && status !== "suspect"
