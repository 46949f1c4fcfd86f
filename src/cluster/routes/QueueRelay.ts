// Carries messages from the queue of a shared group to its members on other nodes. A node asks before it sends, and the
// other node grants a number of messages when one of its members is idle. These messages join the group's queue there.
// A part of the cluster; the queues call it in their own turns.
// Invariant: a queue sends no more than it was granted. A node of an earlier release grants nothing, so it gets a few
// messages each second.
import type { Message } from "../../mqtt/Message.ts"
import { type MemberCounts, noMembers, type OtherMembers } from "../../router/GroupElsewhere.ts"
import type { Queues } from "../../router/Queues.ts"
import { BodyReader } from "../BodyReader.ts"
import { BodyWriter } from "../BodyWriter.ts"
import { type Bus, type BusPart, FrameKind, type Peer } from "../Bus.ts"
import { mostHops, refusedHops } from "../forward/Entry.ts"
import type { Forwarder } from "../forward/Forwarder.ts"
import type { RemoteGroup } from "./RemoteGroup.ts"
import type { RemoteTable } from "./RemoteTable.ts"
import { groupState } from "./routeKey.ts"
import { here, type Nodes, type SharedPick } from "./SharedPick.ts"

export interface QueueRelayOptions {
  readonly bus: Bus
  readonly forwarder: Forwarder
  readonly table: RemoteTable
  readonly nodes: Nodes
  readonly shared: SharedPick
  readonly queues: () => Queues
  readonly now: () => number
  /** Runs the task in a turn of the cluster. */
  readonly post: (task: () => void) => void
  /** Stores the message for the queue of the group on that node, and sends it. */
  readonly send: (node: number, key: string, message: Message, hops: number) => void
  /** True if this node has the current routes of all members. */
  readonly knowsAllRoutes: () => boolean
  /** The route of the group may have changed. */
  readonly touch: (key: string) => void
}

interface Grant {
  messages: number
  /** When this node has asked last. -Infinity: the answer has come. */
  askedAt: number
}

/** A question is repeated after this time, because a full link may have lost it or its answer. */
const askAgainMillis = 900
/** A node of an earlier release gets this many messages in that time. */
const unaskedMessages = 100
/** A node without a member of the group may send this many at a time. */
const orphanedMessages = 1_024

export class QueueRelay implements BusPart, OtherMembers {
  readonly kinds = [FrameKind.HasGroupQueues, FrameKind.GroupOffer, FrameKind.GroupGrant]
  /** True while this node leaves its cluster. */
  isLeaving = false
  private readonly options: QueueRelayOptions
  /** The linked peers whose release has queues for groups. */
  private readonly peers = new Set<string>()
  /** By the key of the group and the name of the peer. */
  private readonly grants = new Map<string, Map<string, Grant>>()
  /** The nodes take turns in keeping refused messages. */
  private passedOn = 0

  constructor(options: QueueRelayOptions) {
    this.options = options
  }

  hasQueues(node: number): boolean {
    return this.peers.has(this.options.nodes.nameOf(node))
  }

  /** A node of an earlier release would put a message into the session of an absent member, out of the group's reach. */
  wouldHide(group: RemoteGroup, node: number): boolean {
    return !this.hasQueues(node) && !group.nodes.some((one) => one.node === node && one.connected > 0)
  }

  get haveAllQueues(): boolean {
    return this.peers.size === this.options.bus.peers.size
  }

  // --- the queues of this node -------------------------------------------------------------------------------------

  count(key: string): MemberCounts {
    const { nodes, table } = this.options
    return (table.group(key)?.nodes ?? []).reduce((sum, { all, connected, node }) => ({
      all: sum.all + all,
      connected: sum.connected + connected,
      reachable: sum.reachable + (nodes.isUp(node) ? connected : 0)
    }), noMembers)
  }

  get areKnown(): boolean {
    return this.options.knowsAllRoutes()
  }

  claims(key: string, message: Message, connectedHere: number): boolean {
    const { shared, table } = this.options
    const group = shared.isByHash ? table.group(key) : undefined
    return group !== undefined && shared.node(group, groupState(connectedHere, connectedHere), message) !== here
  }

  give(key: string, message: Message, toAny: boolean): boolean {
    const { nodes, send, table } = this.options
    const group = table.group(key)
    const node = group === undefined ? undefined : this.nodeFor(group, message, toAny)
    if (group === undefined || node === undefined || (this.wouldHide(group, node) && !this.isLeaving)) return false
    if (!this.hasRoom(key, node, toAny)) return false
    this.grantOf(key, nodes.nameOf(node)).messages--
    send(node, key, message, mostHops)
    return true
  }

  passOn(key: string, message: Message): boolean {
    const { nodes, send, table } = this.options
    const resting = table.group(key)?.nodes.filter((one) => one.all > 0 && one.connected === 0 && nodes.isUp(one.node))
    const next = resting?.[this.passedOn++ % resting.length]
    if (next !== undefined) send(next.node, key, message, refusedHops)
    return next !== undefined
  }

  /** A node without room loses its turn, unless the strategy ties the message to it. */
  private nodeFor(group: RemoteGroup, message: Message, toAny: boolean): number | undefined {
    const { shared } = this.options
    const busy = toAny || shared.tiesMessages
      ? []
      : group.nodes.filter(({ connected, node }) => connected > 0 && !this.hasRoom(group.key, node, false))
    const except = busy.map(({ node }) => node)
    return shared.node(group, 0, message, { notHere: true, onlyConnected: !toAny, except })
  }

  /** Asks the node if it has granted nothing. */
  private hasRoom(key: string, node: number, isOrphan: boolean): boolean {
    const { bus, forwarder, nodes, now, post } = this.options
    const peer = nodes.nameOf(node)
    if (!nodes.isUp(node) || bus.isCongested(peer) || forwarder.stream(peer).isHalfFull) return false
    const grant = this.grantOf(key, peer)
    if (grant.messages > 0 || now() - grant.askedAt < askAgainMillis) return grant.messages > 0
    grant.askedAt = now()
    if (!this.peers.has(peer)) grant.messages = unaskedMessages
    else {
      // The question follows the messages, so that the peer counts them.
      const body = new BodyWriter().text(key).uint8(Number(isOrphan)).written()
      post(() => forwarder.whenSent(peer, () => bus.send(peer, FrameKind.GroupOffer, body)))
    }
    return grant.messages > 0
  }

  private grantOf(key: string, peer: string): Grant {
    const grants = this.grants.get(key) ?? new Map<string, Grant>()
    const grant = grants.get(peer) ?? { messages: 0, askedAt: -Infinity }
    this.grants.set(key, grants.set(peer, grant))
    return grant
  }

  queueChanged(key: string): void {
    this.grants.delete(key)
    this.options.touch(key)
  }

  // --- the bus -----------------------------------------------------------------------------------------------------

  linkUp({ name }: Peer): void {
    this.options.bus.send(name, FrameKind.HasGroupQueues, new Uint8Array(0))
    this.touchBacklogs()
  }

  linkDown({ name }: Peer): void {
    this.peers.delete(name)
    for (const grants of this.grants.values()) grants.delete(name)
    this.touchBacklogs()
  }

  receive({ name }: Peer, kind: FrameKind, body: Buffer): void {
    if (kind === FrameKind.HasGroupQueues) {
      this.peers.add(name)
      return this.touchBacklogs()
    }
    const reader = new BodyReader(body)
    const key = reader.text()
    if (kind === FrameKind.GroupOffer) return this.onOffer(name, key, reader.uint8() === 1)
    this.grants.get(key)?.set(name, { messages: reader.uint32(), askedAt: -Infinity })
    this.options.queues().get(key)?.wake()
  }

  private onOffer(peer: string, key: string, isOrphan: boolean): void {
    const { bus, queues } = this.options
    const grant = (messages: number) =>
      void bus.send(peer, FrameKind.GroupGrant, new BodyWriter().text(key).uint32(messages).written())
    if (isOrphan) grant(orphanedMessages)
    else queues().open(key)?.whenIdle(peer, grant)
  }

  /** A node announces its backlogs only while all its peers understand that. */
  private touchBacklogs(): void {
    const { queues, touch } = this.options
    for (const key of queues().keys()) touch(key)
  }
}
