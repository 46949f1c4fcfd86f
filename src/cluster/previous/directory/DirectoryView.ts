// The members that can be responsible for client ids, as this node sees them. These are the nodes with a link, so a
// member that has just died is not asked. Rendezvous hashing chooses among them. The view also knows whether each peer
// has announced all its sessions. Plain state. If a node sees fewer members, each remaining member keeps all its client
// ids and may get more. So if this node sees all members that a peer sees, the peer has announced all client ids for
// which this node is responsible.
import { rendezvousAmong } from "../../../base/std/hash.ts"
import type { ClusterContext } from "../../sessions/ClusterContext.ts"

/** After its start, a node waits this long for the members that it knows of, in ms. */
const startMillis = 2_000
/** This node stops waiting for a peer if the two see different members for longer than this, in ms. */
const steadyMillis = 3_000
/** After a change of the members, the reports of the peers may be out of date for this long, in ms. */
const newsMillis = 500

interface Announcement {
  readonly names: ReadonlyArray<string>
  readonly at: number
  covered: boolean
}

export class DirectoryView {
  /** The sorted names, including this node. */
  names: ReadonlyArray<string>
  private readonly options: ClusterContext
  private readonly startedAt: number
  private changedAt: number
  private readonly announcements = new Map<string, Announcement>()
  private choose: (clientId: string) => string
  /** A claim asks for the same id several times. */
  private latest: { readonly clientId: string; readonly member: string } | undefined
  /** Saves each claim a look at all peers. Only a change of the announcements or of the links can end this state. */
  private areAllCovered = false

  constructor(options: ClusterContext) {
    this.options = options
    this.startedAt = this.changedAt = options.now()
    this.names = this.seen()
    this.choose = rendezvousAmong(this.names)
  }

  memberFor(clientId: string): string {
    if (this.names.length < 2) return this.options.members.self
    if (this.latest?.clientId !== clientId) this.latest = { clientId, member: this.choose(clientId) }
    return this.latest.member
  }

  /** Returns true if the members have changed. */
  refresh(): boolean {
    const names = this.seen()
    if (names.length === this.names.length && names.every((name, at) => name === this.names[at])) return false
    this.names = names
    this.choose = rendezvousAmong(names)
    this.latest = undefined
    this.areAllCovered = false
    this.changedAt = this.options.now()
    for (const announcement of this.announcements.values()) announcement.covered = this.covers(announcement.names)
    return true
  }

  /**
   * The peer has announced all its sessions, based on this list of members. Returns true if this includes all client
   * ids for which this node is responsible.
   */
  announced(peer: string, names: ReadonlyArray<string>): boolean {
    const covered = this.covers(names)
    this.announcements.set(peer, { names, at: this.options.now(), covered })
    this.areAllCovered = false
    return covered
  }

  /** Returns true if the peer has announced all client ids for which this node is responsible. */
  hasAnnounced(peer: string): boolean {
    return this.announcements.get(peer)?.covered === true
  }

  /** True if all peers see the same members as this node. Otherwise they may announce a session to another member. */
  get isShared(): boolean {
    if (this.options.now() - this.changedAt < newsMillis) return false
    return [...this.options.bus.peers.keys()].every((peer) =>
      this.hasAnnounced(peer) && this.announcements.get(peer)?.names.length === this.names.length
    )
  }

  /** Call this when the peer's link goes up or down. */
  forget(peer: string): void {
    this.areAllCovered = false
    this.announcements.delete(peer)
  }

  /** True if all nodes have announced their sessions here, as far as this node can know. */
  get haveAllAnnounced(): boolean {
    if (this.areAllCovered) return true
    const { bus: { peers }, expectsPeers, members } = this.options
    const now = this.options.now()
    if (now - this.startedAt < startMillis) {
      if (
        peers.size === 0 ? expectsPeers() : members.present.some((name) => name !== members.self && !peers.has(name))
      ) {
        return false
      }
    }
    for (const name of peers.keys()) {
      const announcement = this.announcements.get(name)
      if (announcement === undefined) return false
      if (!announcement.covered && now - Math.max(announcement.at, this.changedAt) < steadyMillis) return false
    }
    this.areAllCovered = now - this.startedAt >= startMillis &&
      [...peers.keys()].every((name) => this.hasAnnounced(name))
    return true
  }

  private seen(): ReadonlyArray<string> {
    const { bus, members } = this.options
    return [members.self, ...bus.peers.keys()].sort()
  }

  private covers(names: ReadonlyArray<string>): boolean {
    return names.every((name) => this.names.includes(name))
  }
}
