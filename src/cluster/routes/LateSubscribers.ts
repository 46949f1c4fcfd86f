// Notices that this node has acknowledged messages before it knew of a member's durable subscriptions. That happens only
// if no store and no peer within reach knew them, so nothing could be kept. A part of the cluster.
import type { Journal } from "../../store/Journal.ts"
import type { BusPart, MemberChange, MembersListener, Peer } from "../Bus.ts"
import type { RouteExchange } from "./RouteExchange.ts"

/** A store has one record of this kind once its node has acknowledged a message as a member. */
export const acknowledgedKind = "cluster_acknowledged"

export interface LateSubscribersOptions {
  readonly routes: RouteExchange
  readonly journal: Pick<Journal, "putRecordLazily">
  /** True if a client has published a message with QoS 1 or 2 since this node's start. */
  readonly hasMessages: () => boolean
  /** The members that the store of this node has named at its start. */
  readonly remembered: ReadonlySet<string>
  /** True if the store has had the record of `acknowledgedKind` at the start. */
  readonly hadMessagesBefore: boolean
  /** True if the store of this peer was in a cluster before the store of this node. Otherwise the peer is the new one. */
  readonly isSenior: (peer: string) => boolean
  readonly onMissed: (member: string) => void
}

/** What this node has kept messages for. */
interface Expected {
  readonly isDurable: boolean
  readonly groups: ReadonlySet<string>
  readonly hadMessages: boolean
}

export class LateSubscribers implements BusPart, MembersListener {
  private readonly options: LateSubscribersOptions
  /** The peers whose first routes are on their way. */
  private readonly awaited = new Map<string, Expected>()
  private readonly remembered: Set<string>
  private isRecorded: boolean

  constructor(options: LateSubscribersOptions) {
    this.options = options
    this.remembered = new Set(options.remembered)
    this.isRecorded = options.hadMessagesBefore
    options.routes.onCurrent.listen((name) => this.compare(name))
  }

  /** A peer names a member with durable subscriptions. Call this before this node expects that member. */
  named(member: string, peer: string): void {
    const { isDurable, hadMessages } = this.expectedOf(member)
    if (!isDurable && hadMessages && !this.awaited.has(member)) this.report(member, peer)
  }

  /** A node that joins under the name of one that has left is new, as after a reinstall. */
  memberChanged(name: string, status: MemberChange): void {
    if (status === "left") this.remembered.delete(name)
  }

  linkUp({ name }: Peer): void {
    if (!this.options.routes.knows(name) && !this.awaited.has(name)) this.awaited.set(name, this.expectedOf(name))
  }

  linkDown({ name }: Peer): void {
    this.awaited.delete(name)
  }

  tick(): void {
    const { hasMessages, journal } = this.options
    if (this.isRecorded || !hasMessages()) return
    this.isRecorded = true
    journal.putRecordLazily(acknowledgedKind, "messages", new Uint8Array(1))
  }

  /** Only the first routes count. A later subscription, such as that of a session that moves there, misses nothing. */
  private compare(name: string): void {
    const [expected, { routes, routes: { table } }] = [this.awaited.get(name), this.options]
    this.awaited.delete(name)
    if (expected?.hadMessages !== true || !routes.hasDurable(name)) return
    // Any other member of a group has got its messages.
    const isOnlyThere = (key: string) => table.group(key)?.nodes.length === 1 && table.group(key)?.local === undefined
    const isNew = (key: string) => !expected.groups.has(key) && isOnlyThere(key)
    if (!expected.isDurable || table.groupsOf(routes.numberOf(name)).some(isNew)) this.report(name, name)
  }

  private expectedOf(name: string): Expected {
    const { hadMessagesBefore, hasMessages, routes } = this.options
    return {
      isDurable: routes.hasDurable(name),
      groups: new Set(routes.table.groupsOf(routes.numberOf(name))),
      hadMessages: hasMessages() || (hadMessagesBefore && !this.remembered.has(name))
    }
  }

  private report(member: string, witness: string): void {
    const { isSenior, onMissed } = this.options
    if (this.remembered.has(member) || isSenior(witness)) onMissed(member)
  }
}
