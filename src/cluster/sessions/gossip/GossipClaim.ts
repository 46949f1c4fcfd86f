// The claim of one CONNECT, from top to bottom: find the session in the index or by a poll, and fetch it from its holder.
// A clean start ends it instead. Plain code in the cluster's turns. Owned by GossipOwnership.
// Invariant: a client that wants to resume gets a new session only if no member has one, or that member is overdue.
import { sessionReplaced } from "../../../broker/session/alerts.ts"
import type { Claimed, ClaimRequest, SessionState } from "../../../broker/session/move/RemoteSessions.ts"
import { isSuperseded } from "../../../broker/session/move/WaitingConnects.ts"
import { isOfClient } from "../../../config/sessionIds.ts"
import { whenCommitted } from "../../../store/whenCommitted.ts"
import type { OnArrival } from "../Arrivals.ts"
import { Wanted } from "../orderFrames.ts"
import type { Locator, LocatorOptions } from "./Locator.ts"
import { Asks, Has, type Poll, type Polls } from "./Polls.ts"
import { type Entry, intent, isLater, tokenOf } from "./SessionIndex.ts"

export interface ClaimParts extends LocatorOptions {
  readonly locator: Locator
  readonly polls: Polls
  /** Makes the session on this node a donor, unless its token is higher than that of the entry. */
  readonly outdate: (clientId: string, entry: Entry) => void
  readonly onDone: (clientId: string) => void
}

/** A CONNECT that has waited this long may be one that its client has given up, in ms. */
const lateMillis = 250

/** An arriving session outranks the copy on its former node. */
export const moved = (state: SessionState): SessionState =>
  state.row.outdated === true ? state : { ...state, row: { ...state.row, token: (state.row.token || 1) + 1 } }

export class GossipClaim {
  readonly request: ClaimRequest
  /** It grows above each token that the claim meets. */
  token: number
  /** "waiting": the next tick begins another attempt. "ordering": other nodes send or end the session. */
  phase: "waiting" | "polling" | "ordering" | "done" = "waiting"
  /** True if the poll is out of date, because this node has given the session away or has voted for another claim. */
  isContested = false
  private readonly parts: ClaimParts
  private readonly respond: (claimed: Claimed) => void
  private readonly lateAt: number
  private readonly deadline: number

  constructor(parts: ClaimParts, request: ClaimRequest, respond: (claimed: Claimed) => void) {
    const { claimMillis, now, reconciler } = this.parts = parts
    this.request = request
    this.respond = respond
    this.token = request.askedAt
    this.lateAt = now() + (reconciler.hasWaitedLong(request.askedAt) ? 0 : lateMillis)
    this.deadline = now() + claimMillis
  }

  /** Bridges and clean starts go on without an absent member. */
  private get waitsForMembers(): boolean {
    return !this.request.cleanStart && isOfClient(this.request.clientId)
  }

  /** A clean start would end the persistent session on this member, which alone knows the user of that session. */
  private needsConsentOf(member: string): boolean {
    const { clientId, mark } = this.request
    const latest = this.parts.index.latestOf(clientId)
    return mark !== null && latest?.node === member && latest.token !== intent
  }

  /** After a pause, a clean start has a token from before it. An absent member may have resumed the session since. */
  private get mayBeUndone(): boolean {
    const { askedAt, cleanStart, clientId } = this.request
    const { reconciler } = this.parts
    return cleanStart && isOfClient(clientId) && askedAt < reconciler.resync.doubtsBefore
  }

  // --- the steps ---------------------------------------------------------------------------------------------------

  /** A complete index names the holder. Only the first attempt trusts it, because the session may have moved on. */
  attempt(isFirst = false): void {
    const { parts: { bus, index, locator, polls, reconciler, sessions }, request } = this
    const { clientId, isDurable, resume } = request
    if (request.isAbandoned() || isSuperseded(reconciler, request)) return this.finish({ _tag: "Superseded" })
    const latest = resume && locator.isComplete ? index.latestOf(clientId) : undefined
    const session = sessions.get(clientId)
    if (latest !== undefined && latest.token !== intent && (session === undefined || latest.token > tokenOf(session))) {
      const isLinked = bus.peers.has(latest.node)
      if (isLinked && isFirst) return this.fetch(latest.node)
      if (!isLinked && this.waitsForMembers && reconciler.awaited.awaits(latest.node)) return this.wait(latest.node)
    }
    this.phase = "polling"
    this.isContested = false
    if (isDurable && !index.own.has(clientId)) index.own.set(clientId, intent)
    const asks = Asks.Vote | (resume ? Asks.Entries : 0) | (isDurable ? Asks.ToPersist : 0)
    polls.ask({ clientId, token: this.token, asks, done: (poll) => this.count(poll) })
  }

  private count(poll: Poll): void {
    const { parts: { bus, locator, now, reconciler }, request } = this
    if (this.phase !== "polling") return
    if (isSuperseded(reconciler, request)) return this.finish({ _tag: "Superseded" })
    for (const { has, token } of poll.votes.values()) {
      // The claim of a stranger must not keep the user of the session out. So with a user, the earlier claim only waits.
      const isOutdated = has === Has.Claim ? request.mark === null : token > this.token && now() >= this.lateAt
      if (isOutdated) return this.finish({ _tag: "Superseded" })
    }
    for (const { has, token } of poll.votes.values()) if (has !== Has.Claim) this.outrank(token)
    const found = locator.locate(request.clientId, poll)
    const mayWait = this.waitsForMembers || now() < this.deadline
    if (this.isContested || (found._tag === "Changing" && mayWait)) return this.wait()
    if (this.mayBeUndone && (found._tag === "Absent" || found._tag === "Lost")) {
      return this.finish({ _tag: "Unavailable", reason: "its CONNECT has waited through a failure" })
    }
    if (!request.resume) return this.endAll(poll)
    if (found._tag === "Held") return found.node === bus.self.name ? this.grant() : this.fetch(found.node)
    if (found._tag === "Absent" && (this.waitsForMembers || this.needsConsentOf(found.node))) {
      return this.wait(found.node)
    }
    // A member that has voted may have the session too, and has to check the user before it ends it.
    if (request.cleanStart && (found._tag === "Absent" || found._tag === "Changing")) return this.endAll(poll)
    if (found._tag === "Lost") this.replace(found.entries)
    this.grant()
  }

  private fetch(holder: string): void {
    const { journal, takeover } = this.parts
    this.order(holder, Wanted.State, (outcome, token) => {
      if (typeof outcome === "string") {
        if (this.phase !== "ordering") return
        return outcome === "none" && !this.isOver ? this.attempt() : this.wait()
      }
      const state = moved(outcome)
      if (this.phase === "done" || state.row.outdated === true) {
        takeover.arrivals.adopt(state, token)
        return this.phase === "done" ? undefined : this.wait()
      }
      const { clientId } = this.request
      const confirm = () => {
        takeover.arrivals.installed({ clientId, token, peer: holder })
        takeover.departures.recall(clientId)
      }
      this.outrank(state.row.token ?? 0)
      this.grant(state, (batch) => whenCommitted(journal, batch, () => takeover.post(confirm)))
    })
  }

  /** [MQTT-3.1.4-2] [MQTT5-3.1.4-3] Other nodes close their connections, and end their sessions. */
  private endAll({ votes }: Poll): void {
    const latestToken = () => this.parts.index.latestOf(this.request.clientId)?.token ?? intent
    const polledToken = latestToken()
    let open = 1
    const ended: OnArrival = (outcome) => {
      if (outcome === "failed") this.parts.reconciler.absences.unsettle()
      if (--open > 0 || this.phase === "done") return
      // The session can move between the vote and the order. Its next holder lists it before the former one responds.
      if (latestToken() > polledToken) this.attempt()
      else this.grant()
    }
    for (const [node, { has }] of votes) {
      if (has === Has.Nothing) continue
      open++
      this.order(node, Wanted.End, ended)
    }
    ended("none", this.token)
  }

  private order(peer: string, wanted: Wanted, onArrival: OnArrival): void {
    const { request: { clientId, mark }, token } = this
    this.phase = "ordering"
    this.parts.takeover.order(peer, { clientId, token, wanted, mark }, onArrival)
  }

  /** The latest session is on an overdue member, or only a donor is left of it. */
  private replace(entries: ReadonlyArray<Entry>): void {
    const { parts: { bus, index, outdate, sessions: { services: { counters, log } } }, request: { clientId } } = this
    const isAbsent = ({ node }: Entry) => node !== bus.self.name && !bus.peers.has(node)
    for (const entry of entries) {
      this.outrank(entry.token)
      if (entry.token !== intent) outdate(clientId, entry)
      // A later SUBSCRIBE finds the member here, also if only a voter knew the entry.
      if (isAbsent(entry)) index.enter(clientId, entry)
    }
    if (!this.waitsForMembers) return
    counters.sessions_overdue_total++
    log.warning("cluster: client gets a new session, because a node is not back in time", {
      client_id: clientId,
      // The node of a donor is healthy, and its vote does not name the node that is away.
      node: entries.find(isAbsent)?.node
    }, sessionReplaced)
  }

  private grant(state: SessionState | null = null, installed: (batch: number) => void = () => {}): void {
    const { parts: { clock, index, reconciler, takeover }, request: { clientId } } = this
    const { endedBefore, token } = reconciler.recordOf(clientId)
    this.outrank(Math.max(endedBefore, token, index.copyToken(clientId), index.latestOf(clientId)?.token ?? 0))
    clock.observe(this.token)
    this.finish({ _tag: "Granted", token: this.token, state, installed })
    if (state === null) takeover.post(() => takeover.departures.recall(clientId))
  }

  private outrank(token: number): void {
    this.token = Math.max(this.token, token + 1)
  }

  private get isOver(): boolean {
    return this.parts.now() >= this.deadline
  }

  /** `member` is absent, and may have the session. The CONNECT stays open only if that member may be back at once. */
  private wait(member?: string): void {
    const { awaited } = this.parts.reconciler
    this.phase = "waiting"
    if (!this.isOver && (member === undefined || awaited.mayComeSoon(member))) return
    const reason = member === undefined
      ? "its session may be on a node that has not handed it over in time (cluster.claim_timeout)"
      : awaited.explain(member)
    this.finish({ _tag: "Unavailable", reason, isPlanned: member !== undefined && awaited.isStopped(member) })
  }

  // --- events from outside -----------------------------------------------------------------------------------------

  tick(): void {
    if (this.phase === "waiting") return this.attempt()
    if (this.phase !== "ordering" || this.request.resume || !this.isOver) return
    // The connection record of the clean start ends the other sessions later.
    this.parts.reconciler.absences.unsettle()
    this.grant()
  }

  /** Another node has a CONNECT of this client. Returns true if this claim is the later one. */
  meets(other: Entry): boolean {
    if (!isLater(other, { node: this.parts.bus.self.name, token: this.token })) return true
    if (this.request.mark === null) this.finish({ _tag: "Superseded" })
    this.isContested = true
    return false
  }

  /** A session that is on its way still arrives. */
  finish(claimed: Claimed): void {
    if (this.phase === "done") return
    this.phase = "done"
    this.parts.onDone(this.request.clientId)
    this.respond(claimed)
  }
}
