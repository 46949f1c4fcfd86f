// Knows whether the cluster is unsettled: a node misses a member, or did so a short time ago. A client can have
// sessions on two nodes only in this state. So nodes record connections and received messages only then.
// Invariant: each peer knows whether this node is unsettled, even if the peer itself sees all members.
import { type BusPart, FrameKind, type MemberChange, type MembersListener, type Peer } from "../../Bus.ts"
import type { ClusterContext } from "../ClusterContext.ts"

/** The cluster stays unsettled for this long after the last sign of a failure, in ms. */
const settleMillis = 30_000
/** A member that has just joined gets its links within this time, in ms. */
const joinMillis = 2_000

export interface AbsencesOptions extends ClusterContext {
  /** All other nodes that have not left and are not forgotten. */
  readonly others: () => Iterable<string>
}

export class Absences implements BusPart, MembersListener {
  readonly kinds = [FrameKind.Unsettled]
  private readonly options: AbsencesOptions
  /** Undefined: it has to be worked out again. */
  private known: ReadonlySet<string> | undefined
  private hasHadLink = false
  private completeAt: number
  private unsettledUntil = 0
  /** The state that was last sent to the peers. */
  private isUnsettledHere = false
  private readonly unsettledPeers = new Set<string>()

  constructor(options: AbsencesOptions) {
    this.options = options
    this.completeAt = options.now()
  }

  /** The members without a link to this node. */
  get absent(): ReadonlySet<string> {
    const { bus, others } = this.options
    return this.known ??= new Set([...others()].filter((name) => !bus.peers.has(name)))
  }

  /** A node that has had no link yet does not know all members. */
  get missesMembers(): boolean {
    return this.absent.size > 0 || (!this.hasHadLink && this.options.expectsPeers())
  }

  get isUnsettled(): boolean {
    return this.isUnsettledHere || this.unsettledPeers.size > 0 || this.missesMembers
  }

  /** Something has happened that can leave a second session behind. */
  unsettle(): void {
    this.unsettledUntil = this.options.now() + settleMillis
    this.tell(true)
  }

  linkUp({ name }: Peer): void {
    this.known = undefined
    this.hasHadLink = true
    if (this.isUnsettledHere) this.options.bus.send(name, FrameKind.Unsettled, Uint8Array.of(1))
  }

  linkDown({ name }: Peer): void {
    this.known = undefined
    this.unsettledPeers.delete(name)
    this.unsettle()
  }

  memberChanged(_: string, status: MemberChange): void {
    this.known = undefined
    // The other end of a cut link may notice the cut first, and give a client of this node a second session.
    if (status === "suspect") this.unsettle()
  }

  receive({ name }: Peer, _: FrameKind, body: Buffer): void {
    if (body.readUInt8(0) === 0) this.unsettledPeers.delete(name)
    else this.unsettledPeers.add(name)
  }

  tick(now: number): void {
    // No call reports a member that a peer has named. So the set is computed again.
    this.known = undefined
    if (!this.missesMembers) this.completeAt = now
    if (now - this.completeAt > joinMillis) this.unsettle()
    else if (now >= this.unsettledUntil) this.tell(false)
  }

  private tell(isUnsettled: boolean): void {
    if (isUnsettled === this.isUnsettledHere) return
    this.isUnsettledHere = isUnsettled
    const { bus } = this.options
    for (const name of bus.peers.keys()) bus.send(name, FrameKind.Unsettled, Uint8Array.of(isUnsettled ? 1 : 0))
  }
}
