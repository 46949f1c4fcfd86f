// The claims of this node that have no response yet, with the member that was asked and the deadline. Plain state.
// Invariants: a claim is removed once, when it gets a response. If its member is out of reach, the claim goes to the
// member that is responsible now.
import { increment } from "../../../base/std/collections.ts"
import { invariant } from "../../../base/std/invariant.ts"
import type { ClusterContext } from "../../sessions/ClusterContext.ts"
import type { Wanted } from "../../sessions/orderFrames.ts"
import type { Announcing } from "./Announcing.ts"
import type { DirectoryTable } from "./DirectoryTable.ts"
import type { DirectoryView } from "./DirectoryView.ts"

export interface Granted {
  /** 0: a later connection with this client id exists on another node. */
  readonly token: number
  /** The node that sends the session. "": there is no session. */
  readonly from: string
  /** True if the session belongs to another user. Then it stays where it is. */
  readonly refused?: boolean
}

export interface OpenClaim {
  readonly clientId: string
  readonly wanted: Wanted
  /** The mark of the user who may get the session. Null: any user may. */
  readonly mark: string | null
  /** The member that was asked last. "": only the holder is asked. */
  member: string
  deadline: number
  /** A search can get more time, up to this deadline. */
  readonly lastDeadline?: number
  /** When all peers are asked, because the member has not responded. Infinity: never. */
  searchAt: number
  readonly done: (granted: Granted) => void
}

/** The ways in which a claim gets its response. Directory.ts implements them. */
export interface ClaimRoutes {
  askMember(request: number, member: string): void
  /** Sends the claim to all peers. The one that holds the client id responds to it. */
  askAll(request: number): void
  /** Responds to the claim on this node, at once. */
  respondHere(request: number): void
}

export interface ClaimsOptions extends ClusterContext {
  readonly view: Pick<DirectoryView, "memberFor">
  readonly directory: ClaimRoutes
}

/** If a member does not respond within this time, in ms, it may be frozen although the holder still works. */
const usualPatienceMillis = 500
/** The time limit for a claim that only the holder can respond to, in ms. */
const searchMillis = 300
/** A search goes to all peers. Without a limit, searches would add to an overload that delays the responses. */
const searchesPerTick = 20

export class Claims {
  /** The number of claims that this node decided itself, because the member did not. */
  timedOut = 0
  private readonly options: ClaimsOptions
  private readonly claims = new Map<number, OpenClaim>()
  /** The number of open claims of each client id. */
  private readonly counts = new Map<string, number>()
  private readonly patienceMillis: number
  private last = 0
  private searchesLeft = searchesPerTick

  constructor(options: ClaimsOptions) {
    this.options = options
    this.patienceMillis = usualPatienceMillis * options.slowdown
  }

  open(clientId: string, wanted: Wanted, mark: string | null, done: (granted: Granted) => void): void {
    const { claimMillis, directory, now, view } = this.options
    const member = view.memberFor(clientId)
    // A claim for one user is never sent as a search, because the holder would not check the user.
    const searchAt = mark === null ? now() + this.patienceMillis : Infinity
    const request = this.add({ clientId, wanted, mark, member, deadline: now() + claimMillis, searchAt, done })
    directory.askMember(request, member)
  }

  /** Asks all peers, because the responsible member knows no holder. Returns false if there are too many searches. */
  search(clientId: string, wanted: Wanted, done: (granted: Granted) => void): boolean {
    const { claimMillis, directory, now } = this.options
    if (this.searchesLeft-- <= 0) return false
    const times = { deadline: now() + searchMillis, lastDeadline: now() + claimMillis, searchAt: Infinity }
    directory.askAll(this.add({ clientId, wanted, mark: null, member: "", ...times, done }))
    return true
  }

  /** The session is between two nodes, so it has no holder now. The next tick repeats the search. */
  searchAgain(request: number): void {
    const claim = this.claims.get(request)
    if (claim?.lastDeadline === undefined) return
    claim.searchAt = this.options.now()
    claim.deadline = Math.min(claim.lastDeadline, claim.searchAt + this.patienceMillis)
  }

  private add(claim: OpenClaim): number {
    const request = this.last = (this.last + 1) >>> 0
    this.claims.set(request, claim)
    increment(this.counts, claim.clientId)
    return request
  }

  get size(): number {
    return this.claims.size
  }

  has(clientId: string): boolean {
    return this.counts.has(clientId)
  }

  hasMark(clientId: string): boolean {
    return this.has(clientId) && [...this.claims.values()].some((one) => one.clientId === clientId && one.mark !== null)
  }

  get(request: number): OpenClaim | undefined {
    return this.claims.get(request)
  }

  take(request: number): OpenClaim | undefined {
    const claim = this.claims.get(request)
    if (claim === undefined) return undefined
    this.claims.delete(request)
    const left = (this.counts.get(claim.clientId) ?? 0) - 1
    invariant(left >= 0, "each open claim is counted for its client id")
    if (left > 0) this.counts.set(claim.clientId, left)
    else this.counts.delete(claim.clientId)
    return claim
  }

  /** Sends the claims that went to `former` to other members, if those are responsible now. */
  reassign(former: string): void {
    for (const [request, claim] of [...this.claims]) {
      if (claim.member !== former) continue
      claim.member = this.options.view.memberFor(claim.clientId)
      if (claim.member !== former) this.options.directory.askMember(request, claim.member)
    }
  }

  tick(now: number): void {
    this.searchesLeft = searchesPerTick
    for (const [request, claim] of this.claims) {
      if (now >= claim.deadline) this.options.directory.respondHere(request)
      else if (now >= claim.searchAt && this.searchesLeft-- > 0) {
        claim.searchAt = now + 2 * this.patienceMillis
        this.options.directory.askAll(request)
      }
    }
  }
}

/** How long a claim waits until all peers have announced their sessions, in ms. */
const waitMillis = 2_000
/** A node that has announced sessions within this time is still announcing, in ms. */
const progressMillis = 1_000

interface WaitingClaimsOptions extends ClusterContext {
  readonly table: Pick<DirectoryTable, "holder" | "isMoving">
  readonly view: Pick<DirectoryView, "haveAllAnnounced">
  readonly announcing: Pick<Announcing, "done">
}

interface Waiting {
  readonly clientId: string
  readonly claimant: string
  readonly run: () => void
  readonly since: number
}

/**
 * Delays claims and questions if this member knows no holder of their client id. They wait because some node may not
 * have announced its sessions yet.
 * Invariant: each of them runs once, after a limited time at the latest.
 */
export class WaitingClaims {
  private readonly options: WaitingClaimsOptions
  private readonly waiting: Array<Waiting> = []
  private heardAt = -Infinity

  constructor(options: WaitingClaimsOptions) {
    this.options = options
  }

  /** A node is still announcing its sessions. */
  heard(): void {
    this.heardAt = this.options.now()
  }

  /**
   * Runs `run` when a node has the session or all nodes have announced theirs, but at the latest after the waiting
   * time.
   */
  whenKnown(clientId: string, claimant: string, run: () => void): void {
    if (this.isKnown(clientId, claimant) || this.haveAllAnnounced) return run()
    this.waiting.push({ clientId, claimant, since: this.options.now(), run })
  }

  look(): void {
    if (this.waiting.length === 0) return
    const { claimMillis, now } = this.options
    const at = now()
    // The response has to arrive before the claimant stops waiting.
    const most = at - this.heardAt < progressMillis ? Math.max(waitMillis, claimMillis * 0.9) : waitMillis
    const isComplete = this.haveAllAnnounced
    for (const one of this.waiting.splice(0)) {
      if (isComplete || at - one.since >= most || this.isKnown(one.clientId, one.claimant)) one.run()
      else this.waiting.push(one)
    }
  }

  /** A node claims a client id that it holds only if its session may be outdated. So its own entry does not count. */
  private isKnown(clientId: string, claimant: string): boolean {
    const { table } = this.options
    const holder = table.holder(clientId)
    return (holder !== undefined && holder !== claimant) || table.isMoving(clientId)
  }

  private get haveAllAnnounced(): boolean {
    return this.options.announcing.done && this.options.view.haveAllAnnounced
  }
}
