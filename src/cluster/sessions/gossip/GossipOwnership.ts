// The ownership without a database (docs/internals/adr/0009-one-session-for-each-client.md). Each node has an index of
// the persistent sessions, and polls its peers before it begins one. This file has the side of the holder and the voter,
// and GossipClaim.ts that of a CONNECT. The registry calls the methods of RemoteSessions in its own turn. All other code
// runs in the cluster's turns.
// Invariants: a copy that was sent serves again only if its receiver has not stored it. A copy with a later rival only
// donates its messages.
import { forNext } from "../../../base/std/collections.ts"
import type { Claimed, ClaimRequest, OwnershipPolicy, Start } from "../../../broker/session/move/RemoteSessions.ts"
import type { Session } from "../../../broker/session/Session.ts"
import { isOfClient, kindOf } from "../../../config/sessionIds.ts"
import { FrameKind, type MemberChange, type Peer } from "../../Bus.ts"
import type { SessionGaps } from "../../forward/SessionGaps.ts"
import type { ClusterContext } from "../ClusterContext.ts"
import { claimedAfter, type OwnerOrder, Wanted } from "../orderFrames.ts"
import type { ArrivedSession, Order, Ownership } from "../Ownership.ts"
import type { ClusterReconciler } from "../reconcile/ClusterReconciler.ts"
import type { Takeover } from "../Takeover.ts"
import { type ClaimParts, GossipClaim, moved } from "./GossipClaim.ts"
import { Locator } from "./Locator.ts"
import { Asks, Has, type Poll, Polls, type Question, type Vote } from "./Polls.ts"
import { type Entry, intent, isLater, isPersistent, SessionIndex, tokenOf, unlisted } from "./SessionIndex.ts"

export interface GossipOwnershipOptions extends ClusterContext {
  readonly reconciler: ClusterReconciler
  readonly gaps: Pick<SessionGaps, "replaced">
  /** True if `$SYS` or a message rule reports the ends of connections. The next CONNACK has to follow that report. */
  readonly reportsEnds: () => boolean
}

/** A tick begins at most this many donations. */
const checksPerTick = 500
/**
 * A new session gets kept messages for the subscriptions of this time, in ms. Each SUBSCRIBE costs the other nodes a pass
 * over their outboxes, and some clients subscribe all day.
 */
const resubscribeMillis = 60_000

export const gossipPolicy: OwnershipPolicy = {
  connackAwaitsWill: false,
  claimsMissSessions: true,
  awaitsAbsentWorkers: true,
  grantOverrulesRecords: false,
  recordsOutdateStoredSessions: true,
  // `SessionMove.sendTo` commits a note before the session is read.
  sentCopiesMayServe: false
}

export class GossipOwnership implements Ownership {
  readonly name = "gossip"
  readonly policy = gossipPolicy
  readonly kinds = [FrameKind.Index]
  readonly index: SessionIndex
  readonly locator: Locator
  private readonly takeover: Takeover
  private readonly options: GossipOwnershipOptions
  private readonly polls: Polls
  private readonly parts: ClaimParts
  private readonly claims = new Map<string, GossipClaim>()
  /** The copies that were sent, and have come back from a broken move. The value is true during its poll. */
  private readonly doubted = new Map<Session, boolean>()
  /** The client ids whose copies may have to be donated. */
  private readonly due = new Set<string>()
  /** The time of the first SUBSCRIBE of each session that replaces another one, the oldest first. */
  private readonly resubscribing = new Map<string, number>()

  constructor(takeover: Takeover, options: GossipOwnershipOptions) {
    const { clock, reconciler, sessions } = this.options = options
    const shared = { ...options, post: takeover.post.bind(takeover) }
    this.takeover = takeover
    const index = this.index = new SessionIndex({
      ...shared,
      onRival: (clientId) => this.check(clientId),
      onWhole: () => this.locator.refresh()
    })
    const locator = this.locator = new Locator({ ...options, takeover, index })
    const polls = this.polls = new Polls({
      ...shared,
      unlisted: () => locator.unlisted,
      mayAwait: (member) => index.hasList(member) ? undefined : reconciler.awaited.mayAwait(member),
      vote: this.vote.bind(this),
      onUnheard: this.onUnheard.bind(this)
    })
    const onDone = (clientId: string) => void this.claims.delete(clientId)
    this.parts = { ...options, takeover, index, locator, polls, outdate: this.outdate.bind(this), onDone }
    for (const session of sessions.withDeparting()) {
      clock.observe(session.move.token)
      if (isPersistent(session)) index.own.set(session.clientId, index.copyToken(session.clientId))
      // A crash has left the will of a clean session. Its entry finds a later connection, which outdates that will.
      else if (session.lastWill !== null && !session.connected) index.own.set(session.clientId, tokenOf(session))
      if (session.move.sentTo !== "") this.doubted.set(session, false)
    }
  }

  get counts(): Ownership["counts"] {
    return { held: this.options.sessions.size, claims: this.claims.size }
  }

  // --- the registry's side -----------------------------------------------------------------------------------------

  holds(clientId: string, start: Start): boolean {
    const { index, options: { reportsEnds, sessions }, takeover } = this
    if (kindOf(clientId) === "rule") return true
    if (start === "clean" || !this.locator.isComplete || takeover.isMoving(clientId)) return false
    const latest = index.latestOf(clientId)
    if (start === "plain") return latest === undefined && !index.own.has(clientId) && !reportsEnds()
    const session = sessions.get(clientId)
    return session !== undefined && isPersistent(session) && !session.move.isOutdated && session.move.sentTo === "" &&
      !this.isOutranked(session, latest)
  }

  /** The session of a bridge that arrives without a claim has the lowest rank. */
  tokenOf(clientId: string): number {
    return this.claims.get(clientId)?.token ?? 1
  }

  attached(clientId: string, start: Start): number {
    const { reconciler, sessions } = this.options
    // After a pause, tokens are from before it. The will of this connection must still differ from the last one.
    const token = Math.max(reconciler.arrivalToken(), (sessions.get(clientId)?.move.token ?? 0) + 1)
    if (start === "plain" && isOfClient(clientId)) this.polls.ask({ clientId, token, asks: Asks.Notice })
    return token
  }

  claim(request: ClaimRequest, respond: (claimed: Claimed) => void): void {
    const { options: { reconciler: { resync } }, takeover } = this
    const begin = () => {
      const claim = new GossipClaim(this.parts, request, respond)
      this.claims.set(request.clientId, claim)
      if (this.polls.isClosed) this.close()
      else claim.attempt(true)
    }
    // A node that has just started may lack links. It could miss a session, or begin one that no member knows.
    const needsLinks = isOfClient(request.clientId) && (request.isDurable || !request.cleanStart)
    if (needsLinks) takeover.post(() => resync.afterwards(begin))
    else takeover.whenResynced(request.clientId, begin)
  }

  changed(clientId: string): void {
    this.index.changed(clientId)
  }

  stayed(clientId: string): void {
    this.takeover.post(() => this.keeps(clientId))
  }

  ended(clientId: string): void {
    this.takeover.sessionEnded(clientId)
  }

  /** The other nodes send what they have kept for the sessions that this one replaces. */
  subscribed(clientId: string): void {
    const { options: { gaps, now }, resubscribing } = this
    const absent = this.absentHolders(clientId)
    if (absent.length === 0) return
    if (!resubscribing.has(clientId)) resubscribing.set(clientId, now())
    gaps.replaced(clientId, absent)
  }

  private absentHolders(clientId: string): ReadonlyArray<string> {
    return this.index.entriesOf(clientId).flatMap(({ node }) => this.options.bus.peers.has(node) ? [] : node)
  }

  // --- polls -------------------------------------------------------------------------------------------------------

  private vote(peer: string, { asks, clientId, token }: Question): Vote | undefined {
    const { index, options: { reconciler, sessions }, takeover } = this
    const isLaterHere = token > 0 && this.claims.get(clientId)?.meets({ node: peer, token }) === true
    if (asks === Asks.Notice) {
      const isHere = sessions.get(clientId) !== undefined || sessions.claiming.has(clientId)
      // [MQTT-3.1.4-2] [MQTT5-3.1.4-3] A later connection refuses this order, which closes the peer's connection.
      if (isHere) takeover.departures.order({ clientId, token, to: peer, wanted: Wanted.End })
      return undefined
    }
    if ((asks & Asks.ToPersist) !== 0) index.enter(clientId, { node: peer, token: intent })
    reconciler.records.remind(peer, clientId)
    const entries = (asks & Asks.Entries) === 0
      ? []
      : this.locator.entriesOf(clientId).filter(({ node }) => node !== peer)
    const claim = this.claims.get(clientId)
    // The registry is about to open a session if its claim is done.
    const isOpening = claim === undefined ? sessions.claiming.has(clientId) : token === 0 || claim.phase === "ordering"
    const own = isLaterHere || isOpening
      ? { has: isLaterHere ? Has.Claim : Has.Change, token: 0 }
      : this.locator.stateOf(clientId)
    return own.has === Has.Nothing && entries.length === 0 ? undefined : { ...own, entries }
  }

  /** Connection records reach that peer later. A claim gets its record when the registry opens the session. */
  private onUnheard(questions: ReadonlyArray<Question>): void {
    const { reconciler } = this.options
    reconciler.absences.unsettle()
    for (const { asks, clientId, token } of questions) {
      if (asks === Asks.Notice) reconciler.connected(clientId, token, true)
    }
  }

  // --- moves -------------------------------------------------------------------------------------------------------

  claimOffered(clientId: string, from: string): void {
    const { options: { clock }, takeover } = this
    if (this.claims.has(clientId) || takeover.arrivals.has(clientId)) return
    takeover.order(from, { clientId, token: clock.next(), wanted: Wanted.Idle, mark: null }, (outcome, token) => {
      if (typeof outcome !== "string") takeover.arrivals.adopt(moved(outcome), token)
    })
  }

  /** A move that has not begun blocks nothing. Otherwise two nodes that ask each other would both wait. */
  blocks(clientId: string): boolean {
    const { options: { sessions }, takeover } = this
    // Without a claim, the response to the waiting CONNECT is in the mailbox of the registry.
    return takeover.arrivals.hasBegun(clientId) || (sessions.claiming.has(clientId) && !this.claims.has(clientId))
  }

  decideOrder(order: Order): ReturnType<Ownership["decideOrder"]> {
    const { clientId, peer, wanted } = order
    const session = this.options.sessions.get(clientId)
    if (session !== undefined && this.isOverruled(order, session)) return "overruled"
    const claim = this.claims.get(clientId)
    if (claim !== undefined && session !== undefined) claim.isContested = true
    const isLeaving = session !== undefined && isPersistent(session) && !session.move.isOutdated
    if (isLeaving && session.isOfClient && wanted !== Wanted.End) session.move.sendTo(peer)
    return "ready"
  }

  private isOverruled({ peer, token, wanted }: Order, session: Session): boolean {
    const { connected, isOfClient, move } = session
    const isLaterHere = !isLater({ node: peer, token }, { node: this.options.bus.self.name, token: move.token })
    if (wanted === Wanted.End) return isLaterHere
    if (!this.options.bus.peers.has(peer) || move.sentTo !== "") return true
    if (wanted === Wanted.Merge) return isOfClient ? !move.isOutdated : move.token > token
    if (wanted === Wanted.Idle) return connected && isOfClient && !this.takeover.isOffering
    return move.isOutdated || (connected && isLaterHere)
  }

  /** The holder has a later connection, or the session belongs to another user. */
  refused(peer: string, { clientId, mark, token }: OwnerOrder): void {
    const claim = this.claims.get(clientId)
    if (claim?.phase === "ordering" && claim.token === token) {
      claim.finish(claimedAfter(mark))
      this.takeover.arrivals.cancel({ clientId, peer, token })
    } else if (mark === null) this.outdate(clientId, { node: peer, token })
  }

  /** A current session stays with its holder, unless a claim waits for it. */
  decideArrival({ clientId, head, isAwaited }: ArrivedSession): "ended" | "complete" {
    return isAwaited || head?.row.outdated === true || !isOfClient(clientId) ? "complete" : "ended"
  }

  /** Each member has the new entry before it confirms the barrier, and so before the former entry goes. */
  stored(clientId: string): void {
    if (this.index.isPending(clientId)) this.index.list([clientId])
  }

  /** Without an entry, the session has moved on, or the list of its node is held up. A round trip tells which. */
  whenListed(clientId: string, node: string, run: () => void): void {
    const { index, options: { bus, reconciler }, takeover } = this
    if (index.entriesOf(clientId).some((entry) => entry.node === node)) return run()
    if (bus.peers.has(node)) {
      return index.hasList(node) ? takeover.askPeer(node, (isHeard) => isHeard && run()) : undefined
    }
    // The next link replaces the whole list.
    if (reconciler.absences.absent.has(node)) index.enter(clientId, { node, token: intent })
    run()
  }

  isElsewhere(clientId: string): boolean {
    return (this.index.latestOf(clientId)?.token ?? intent) !== intent
  }

  keeps(clientId: string): void {
    const session = this.options.sessions.get(clientId)
    if (session !== undefined && session.move.sentTo !== "") this.doubted.set(session, false)
    this.check(clientId)
  }

  // --- two copies of one client ------------------------------------------------------------------------------------

  private isOutranked(session: Session, entry: Entry | undefined): boolean {
    return entry !== undefined && isLater(entry, { node: this.options.bus.self.name, token: tokenOf(session) })
  }

  /** The session here becomes a donor, unless its token is higher than that of the entry. */
  private outdate(clientId: string, { node, token }: Entry): void {
    this.options.sessions.transfers.reconcile(clientId, { node, token: token + 1, endedBefore: 0, willsBefore: 0 })
  }

  /** The winner names its token, because the other node may not know it: a reconnect does not change the list. */
  private check(clientId: string): void {
    const { index, options: { bus, reconciler, sessions } } = this
    const [session, latest] = [sessions.get(clientId), index.latestOf(clientId)]
    if (session === undefined || latest === undefined || kindOf(clientId) === "rule") return
    const isOutranked = this.isOutranked(session, latest)
    // A stored session may have the token of its own donor, so an equal entry does not outdate it.
    if (isOutranked && latest.token === tokenOf(session) && session.move.mayRaiseToken) {
      session.move.raiseToken(latest.token + 1)
      index.changed(clientId)
    } else if (isOutranked) {
      this.outdate(clientId, latest)
      this.due.add(clientId)
    } else if (session.connected && !isPersistent(session)) {
      reconciler.records.record(clientId, { node: bus.self.name, token: session.move.token })
    } else if (latest.token >= (index.own.get(clientId) ?? Infinity)) index.changed(clientId)
  }

  /** Without a link the messages stay here. The next link brings the list again. */
  private donate(clientId: string): void {
    const { options: { bus, sessions }, takeover } = this
    if (sessions.claiming.has(clientId) || takeover.isMoving(clientId)) return
    const [session, latest] = [sessions.get(clientId), this.index.latestOf(clientId)]
    const isOutranked = session !== undefined && latest !== undefined && this.isOutranked(session, latest)
    // The registry marks a donor in its own turn. An earlier order would be overruled.
    if (isOutranked && session.isOfClient && !session.move.isOutdated) return this.outdate(clientId, latest)
    this.due.delete(clientId)
    if (!isOutranked || !bus.peers.has(latest.node)) return
    takeover.departures.order({ clientId, token: latest.token, to: latest.node, wanted: Wanted.Merge })
  }

  /** The receiver of a broken move says whether it has stored the session. Until then the client waits. */
  private resolve(session: Session): void {
    const { doubted, options: { bus, reconciler: { absences, awaited } } } = this
    const { clientId, move, move: { sentTo } } = session
    if (session.isFinished || sentTo === "") return void doubted.delete(session)
    const isMember = bus.peers.has(sentTo) || absences.absent.has(sentTo)
    const giveUp = () => this.outdate(clientId, { node: sentTo, token: move.token })
    if (isMember && !awaited.awaits(sentTo)) return giveUp()
    if (doubted.get(session) === true || session.isLeaving || (isMember && !bus.peers.has(sentTo))) return
    doubted.set(session, true)
    const done = (poll: Poll) => {
      doubted.set(session, false)
      if (move.sentTo !== sentTo || session.isLeaving) return
      const found = isMember && !poll.voters.has(sentTo) ? undefined : this.locator.locate(clientId, poll, session)
      if (found?._tag === "Held" && found.node === bus.self.name) move.thaw()
      else if (found?._tag === "Held" || found?._tag === "Lost") giveUp()
    }
    this.polls.ask({ clientId, token: 0, asks: Asks.Vote | Asks.Entries, done })
  }

  // --- frames ------------------------------------------------------------------------------------------------------

  receive({ name }: Peer, _: FrameKind, body: Buffer): void {
    this.index.receive(name, body)
  }

  linkUp({ name }: Peer): void {
    this.locator.refresh()
    this.index.linkUp(name)
  }

  linkDown({ name }: Peer): void {
    this.locator.refresh()
    this.index.linkDown(name)
  }

  writable(): void {
    this.index.sendWhole()
  }

  memberChanged(name: string, status: MemberChange): void {
    this.locator.refresh()
    if (status === "left" || status === "forgotten") this.index.forget(name)
  }

  knowsSessionOn(name: string): boolean {
    return this.index.listsSession(name)
  }

  sessionsOn(name: string) {
    return this.index.sessionsOn(name)
  }

  /** A member has returned with another store. So its denial says nothing about the sessions that were sent to it. */
  storeReplaced(name: string): void {
    for (const { clientId, move: { sentTo, token } } of this.doubted.keys()) {
      if (sentTo === name) this.outdate(clientId, { node: name, token })
    }
  }

  tick(now: number): void {
    this.locator.refresh()
    this.index.sendWhole()
    for (const claim of [...this.claims.values()]) claim.tick()
    for (const session of this.doubted.keys()) this.resolve(session)
    for (const [clientId, since] of this.resubscribing) {
      if (now - since < resubscribeMillis) break
      this.resubscribing.delete(clientId)
      // While the session is here, it outranks these entries.
      if (this.options.sessions.get(clientId) === undefined) continue
      for (const node of this.absentHolders(clientId)) this.index.enter(clientId, { node, token: unlisted })
    }
    forNext(this.due.values(), checksPerTick, (clientId) => this.donate(clientId))
  }

  /** Another ownership takes over. */
  close(): void {
    this.polls.isClosed = true
    for (const session of this.doubted.keys()) session.move.thaw()
    for (const claim of this.claims.values()) {
      claim.finish({ _tag: "Unavailable", reason: "the nodes change their way to find sessions" })
    }
  }
}
