// Keeps a client that wants to resume its session from getting a new one while a node restarts. Its CONNECT is repeated
// while the session is between running nodes, and gets "server unavailable" while the session is on an awaited member
// (StopLists.ts). Plain code in the cluster's turns.
// Invariant: around a planned stop and among workers, such a client gets a new session only if no awaited member may have its session
// and every peer has said that it has none.
import { isOfClient } from "../../../config/sessionIds.ts"
import type { Claimed, ClaimRequest } from "../../../broker/session/move/RemoteSessions.ts"
import { sessionReplaced } from "../../../broker/session/alerts.ts"
import { FrameKind } from "../../Bus.ts"
import * as Layout from "../../Layout.ts"
import { requestKind, shortFrames } from "../../requests/RequestKind.ts"
import type { ClusterContext } from "../../sessions/ClusterContext.ts"
import type { Absence, StopLists } from "./StopLists.ts"
import type { Takeover } from "../../sessions/Takeover.ts"
import type { Directory } from "./Directory.ts"

/** Nodes that start together meet within this time, and a crashed worker is back. A CONNECT waits for that. In ms. */
const meetMillis = 10_000

/**
 * Asks a peer whether it may have the session of a client. Unlike the directory, the response does not depend on the
 * members that each node sees. If the peer has a link to a member in `absent`, the session may have gone there.
 */
const sessionQuery = requestKind("roll call", {
  frames: shortFrames(FrameKind.SessionQuery, FrameKind.SessionQueryResponse),
  request: Layout.struct({ clientId: Layout.text, absent: Layout.texts }),
  response: {
    write: (mayExist: boolean) => Uint8Array.of(Number(mayExist)),
    read: (bytes) => bytes.readUInt8(0) !== 0
  },
  limitMillis: 1_000,
  // Each one belongs to a CONNECT, and those have their limit.
  maxOpen: Infinity,
  isUrgent: true
})

/** The claim of one CONNECT, over all its attempts. */
export interface ConnectClaim extends ClaimRequest {
  readonly done: (claimed: Claimed) => void
  /** The CONNECT waits for a session on another node until this time, in ms. */
  readonly deadline: number
}

export interface ResumptionsOptions extends Omit<ClusterContext, "members"> {
  readonly members: StopLists
  readonly takeover: Pick<Takeover, "isMoving">
  readonly closing: ReadonlySet<string>
  readonly directory: Pick<Directory, "announce" | "holds">
  readonly claimAgain: (claim: ConnectClaim) => void
}

export class Resumptions {
  isClosed = false
  private readonly options: ResumptionsOptions
  /** The claims that the next tick looks at again. */
  private readonly postponed: Array<ConnectClaim> = []

  constructor(options: ResumptionsOptions) {
    this.options = options
    options.requests.serveAtOnce(sessionQuery, ({ absent, clientId }, respond) => {
      respond(this.isClosed || this.mayHaveSession(clientId) || absent.some((name) => options.bus.peers.has(name)))
    })
  }

  /** Returns false if the claim has to wait, because even a session within reach may be outdated. */
  admits(claim: ConnectClaim): boolean {
    const unseen = resumes(claim) ? this.options.members.unseenFor(claim.clientId) : undefined
    if (unseen !== undefined) this.postpone(claim, unseen)
    return unseen === undefined
  }

  /** The claim has brought no session. Calls `serve` if there is none to wait for. */
  confirm(claim: ConnectClaim, serve: () => void): void {
    const { bus, closing, directory, members } = this.options
    const { clientId } = claim
    if (!resumes(claim) || this.isResumable(clientId)) return serve()
    if (!members.isWatchful && closing.size === 0) return this.serveAnew(clientId, serve)
    if (this.mayBeOutOfSight(clientId)) return this.postpone(claim, members.holderOf(clientId))
    const peers = [...bus.peers.keys()]
    this.queryPeers(clientId, peers, (isNowhere) => {
      const hasNewPeer = [...bus.peers.keys()].some((peer) => !peers.includes(peer))
      // Another claim may have taken the client id meanwhile.
      const isSure = isNowhere && !hasNewPeer && directory.holds(clientId) && !this.mayBeOutOfSight(clientId)
      if (isSure) this.serveAnew(clientId, serve)
      else this.postpone(claim, members.holderOf(clientId))
    })
  }

  /**
   * The result is "nowhere" only if every peer has said so. A session cannot slip between two responses: its former node
   * says yes until this node has confirmed the move, and that confirmation follows the request.
   */
  private queryPeers(clientId: string, peers: ReadonlyArray<string>, done: (isNowhere: boolean) => void): void {
    const { members, requests, slowdown } = this.options
    const query = { ...sessionQuery, limitMillis: sessionQuery.limitMillis * slowdown }
    const absent = members.awaited.map(({ name }) => name)
    let open = peers.length
    if (open === 0) return done(true)
    for (const peer of peers) {
      requests.send(query, peer, { clientId, absent }, (result) => {
        if (open === 0) return
        const mayExist = "error" in result || result.response
        open = mayExist ? 0 : open - 1
        if (open === 0) done(!mayExist)
      })
    }
  }

  tick(now: number): void {
    for (const claim of this.postponed.splice(0)) this.lookAgain(claim, now)
  }

  /** `member` is the absent member that the claim waits for. Undefined: the session may be on a running node. */
  postpone(claim: ConnectClaim, member: Absence | undefined): void {
    const { members, now } = this.options
    const mayComeSoon = member === undefined ||
      ((member.cause === "unseen" || members.isWorker(member.name)) && now() - member.since < meetMillis)
    if (mayComeSoon) this.postponed.push(claim)
    else this.refuse(claim, member)
  }

  private lookAgain(claim: ConnectClaim, now: number): void {
    const { claimAgain, members } = this.options
    const { clientId, deadline } = claim
    const isHere = this.isResumable(clientId)
    const member = isHere ? members.unseenFor(clientId) : members.holderOf(clientId)
    const isLate = now >= deadline && (!isHere || member !== undefined)
    if (isLate || claim.isAbandoned()) this.refuse(claim, member)
    else if (member === undefined) claimAgain(claim)
    else this.postpone(claim, member)
  }

  private refuse({ done }: ConnectClaim, member: Absence | undefined): void {
    const reason = member === undefined
      ? "its session may be on a node that has not handed it over in time (cluster.claim_timeout)"
      : this.options.members.isWorker(member.name)
      ? `its session may be on the worker ${member.name}, which does not run (emqttd ctl attention)`
      : `its session waits for the return of the node ${member.name} (cluster.restart_timeout)`
    done({ _tag: "Unavailable", reason })
  }

  /** True if the session may be where a session query does not find it. */
  private mayBeOutOfSight(clientId: string): boolean {
    const { bus, members, takeover } = this.options
    return members.holderOf(clientId) !== undefined || takeover.isMoving(clientId) ||
      ![...bus.peers.keys()].every((peer) => members.hasHeard(peer))
  }

  private serveAnew(clientId: string, serve: () => void): void {
    const { members, sessions: { services: { counters, log } } } = this.options
    const overdue = members.overdueHolderOf(clientId)
    if (overdue !== undefined) {
      counters.sessions_overdue_total++
      log.warning("cluster: client gets a new session, because a node is not back in time", {
        client_id: clientId,
        node: overdue.name,
        limit: "cluster.restart_timeout"
      }, sessionReplaced)
    }
    serve()
  }

  private mayHaveSession(clientId: string): boolean {
    const { directory, takeover } = this.options
    if (!this.isResumable(clientId)) return takeover.isMoving(clientId)
    // The next attempt finds the session only if the directory lists it.
    directory.announce(clientId)
    return true
  }

  private isResumable(clientId: string): boolean {
    const session = this.options.sessions.get(clientId)
    return session !== undefined && !session.isFinished && !session.move.isOutdated && session.expiryMillis > 0
  }
}

/** Bridges and message rules do not wait. They go on with new messages, and the stored ones follow. */
const resumes = ({ cleanStart, clientId }: ConnectClaim): boolean => !cleanStart && isOfClient(clientId)
