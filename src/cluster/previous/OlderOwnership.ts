// Nodes of 0.3.0 find sessions in a hashed directory (directory/), and know no index. So while a member runs 0.3.0, all
// nodes use the directory. Each node changes by itself, and an open CONNECT then gets "server unavailable". A part of
// the cluster. Add it before the ownership.
// Invariant: a node changes before it gets the first frame of a peer that needs the directory.
import { type BusPart, FrameKind, type MemberChange, type MembersListener, type Peer } from "../Bus.ts"
import * as Layout from "../Layout.ts"
import type { Takeover } from "../sessions/Takeover.ts"
import { DirectoryOwnership, type DirectoryOwnershipOptions } from "./directory/DirectoryOwnership.ts"

const State = Layout.struct({
  knowsOlder: Layout.flag,
  /** True if the sender has just changed its ownership. It lacks what this node has sent before. */
  hasChanged: Layout.flag
})

export interface OlderOwnershipOptions extends DirectoryOwnershipOptions {
  readonly takeover: () => Takeover
  readonly isOlder: (peer: string) => boolean
  readonly makeIndex: () => Takeover["ownership"]
}

export class OlderOwnership implements BusPart, MembersListener {
  readonly kinds = [FrameKind.OlderMembers]
  private readonly options: OlderOwnershipOptions
  /** The members that ran 0.3.0 on their last link to this node. */
  private readonly older = new Set<string>()
  /** The linked peers that know of such a member. So nodes that have links to each other agree. */
  private readonly witnesses = new Set<string>()

  constructor(options: OlderOwnershipOptions) {
    this.options = options
  }

  linkUp({ name }: Peer): void {
    const knewOlder = this.older.size > 0
    if (this.options.isOlder(name)) this.older.add(name)
    else this.older.delete(name)
    if (!this.follow(knewOlder)) this.tell(name, false)
  }

  linkDown({ name }: Peer): void {
    if (this.witnesses.delete(name)) this.follow(this.older.size > 0)
  }

  memberChanged(name: string, status: MemberChange): void {
    if (status !== "left" && status !== "forgotten") return
    const knewOlder = this.older.size > 0
    this.older.delete(name)
    this.witnesses.delete(name)
    this.follow(knewOlder)
  }

  receive(peer: Peer, _: FrameKind, body: Buffer): void {
    const { hasChanged, knowsOlder } = State.read(body)
    if (knowsOlder) this.witnesses.add(peer.name)
    else this.witnesses.delete(peer.name)
    if (!this.follow(this.older.size > 0) && hasChanged) this.options.takeover().ownership.linkUp?.(peer)
  }

  /** Returns true if the ownership has changed. */
  private follow(knewOlder: boolean): boolean {
    const { bus, makeIndex } = this.options
    const takeover = this.options.takeover()
    const needsDirectory = this.older.size + this.witnesses.size > 0
    const changes = takeover.remote.name === "gossip" &&
      needsDirectory !== takeover.ownership instanceof DirectoryOwnership
    if (changes || knewOlder !== this.older.size > 0) { for (const name of bus.peers.keys()) this.tell(name, changes) }
    if (!changes) return false
    takeover.use(() => needsDirectory ? new DirectoryOwnership(takeover, this.options) : makeIndex())
    for (const peer of bus.peers.values()) takeover.ownership.linkUp?.(peer)
    const how = needsDirectory ? "as 0.3.0 does, because a member runs that release" : "in the index"
    this.options.sessions.services.log.info(`cluster: the nodes find sessions ${how}`, {})
    return true
  }

  private tell(peer: string, hasChanged: boolean): void {
    this.options.bus.send(peer, FrameKind.OlderMembers, State.write({ knowsOlder: this.older.size > 0, hasChanged }))
  }
}
