// The other nodes as the routes know them: peers with routes, present members, and the members from before this node's
// start, which it expects back. It also decides when a new link may carry messages with a position.
import type { Journal } from "../../store/Journal.ts"
import type { Bus, MemberChange, Members } from "../Bus.ts"
import type { Forwarder } from "../forward/Forwarder.ts"
import type { GapFiller } from "../forward/GapFiller.ts"
import { silentMillis } from "../membership/RememberedMembers.ts"
import type { HolderLists } from "./AbsentSubscribers.ts"
import type { RouteExchange } from "./RouteExchange.ts"
import { groupState } from "./routeRows.ts"

export interface KnownMembersOptions {
  readonly bus: Bus
  readonly journal: Pick<Journal, "deleteRecordLazily" | "putRecord">
  readonly members: Pick<Members, "status" | "present">
  readonly now: () => number
}

type Parts = () => { routes: RouteExchange; forwarder: Forwarder; filler: GapFiller; holders: HolderLists }

/**
 * The kind of the records that name peers with durable sessions. A starting node needs them before it has a link to
 * these peers.
 */
export const peerKind = "cluster_peer"
/** The kind of the records that name shared groups with members on other nodes. */
export const groupKind = "cluster_group"
/**
 * On a new link, messages with a position wait for the routes and gaps of all nodes. They wait at most this long, in
 * ms.
 */
const closedAtMost = 3_000
/** How long these messages wait for a node that counts as dead, in ms. The peer may know that the node is alive. */
const closedForDead = 500
/**
 * These messages wait at least this long if this node has kept messages for the peer, because one of its sessions may
 * be moving.
 */
const closedAtLeast = 200

export class KnownMembers {
  private readonly options: KnownMembersOptions
  private readonly parts: Parts
  /** Members from before the start that have not sent their routes yet. */
  private readonly expected = new Set<string>()
  /** The list of members at a time when all others had a link. So a SUBSCRIBE need not look at each of them. */
  private allLinkedWith: ReadonlyArray<string> | undefined
  private readonly silent = new Set<string>()
  private readonly startedAt: number

  constructor(options: KnownMembersOptions, parts: Parts) {
    this.options = options
    this.parts = parts
    this.startedAt = options.now()
  }

  get areAllLinked(): boolean {
    const { bus: { peers, self }, members } = this.options
    if (this.allLinkedWith === members.present) return true
    // The loop visits the same names as `others` returns. Making that set for each SUBSCRIBE would cost too much.
    for (const names of [this.parts().routes.peerNames(), this.expected, members.present]) {
      for (const name of names) if (!peers.has(name) && name !== self.name) return false
    }
    this.allLinkedWith = members.present
    return true
  }

  /** All nodes that may keep messages for this one. */
  others(): ReadonlySet<string> {
    const names = new Set([...this.parts().routes.peerNames(), ...this.expected])
    for (const name of this.options.members.present) names.add(name)
    names.delete(this.options.bus.self.name)
    return names
  }

  mayOpen(peer: string, upMillis: number): boolean {
    if (upMillis >= closedAtMost) return true
    if (upMillis < closedAtLeast && (this.parts().forwarder.known(peer)?.size ?? 0) > 0) return false
    const { bus, members } = this.options
    for (const name of this.others()) {
      if (bus.peers.has(name)) {
        if (!this.parts().routes.isCurrent(name) || !this.parts().filler.isDone(name)) return false
        continue
      }
      const status = members.status(name)
      if (status === "alive" || status === "suspect" || upMillis < closedForDead) return false
    }
    return true
  }

  /** The store or the table of members names this peer. Called before the first message. */
  expect(name: string): void {
    this.expectMember(name)
    this.parts().routes.expect(name, this.parts().holders.ofPeers.get(name)?.keys())
  }

  /** Like `expect`, but this node keeps no messages for the member. Sessions that move wait for its messages. */
  expectMember(name: string): void {
    this.expected.add(name)
    this.allLinkedWith = undefined
  }

  memberChanged(name: string, status: MemberChange): void {
    if (status === "left" || status === "forgotten") this.expected.delete(name)
  }

  linkDown(): void {
    this.allLinkedWith = undefined
  }

  /**
   * The store has a record of this shared group. Until its routes arrive, each expected peer counts as having a member.
   * A peer without a member passes the messages on.
   */
  expectGroup(key: string): void {
    const [{ expected }, { routes }] = [this, this.parts()]
    for (const name of expected) routes.table.set(routes.numberOf(name), key, groupState(0, 1))
    if (expected.size === 0) this.options.journal.deleteRecordLazily(groupKind, key)
  }

  /** True if some members from before the start have given no sign of life yet. */
  get expectsPeers(): boolean {
    return this.expected.size > 0
  }

  remember(name: string, owed: boolean): void {
    const { journal } = this.options
    if (owed) journal.putRecord(peerKind, name, new Uint8Array(1))
    else journal.deleteRecordLazily(peerKind, name)
  }

  /** Members that give no sign of life count as dead. A recovery broker has only this to go by. */
  tickExpected(now: number): void {
    const { members } = this.options
    for (const name of this.expected) {
      if (this.parts().routes.knows(name)) this.expected.delete(name)
      else if (now - this.startedAt > silentMillis && members.status(name) === undefined && !this.silent.has(name)) {
        this.silent.add(name)
        this.parts().forwarder.memberChanged(name, "dead")
      }
    }
  }
}
