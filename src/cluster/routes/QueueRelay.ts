// Carries messages from the queue of a shared group to its members on other nodes. A node asks before it sends, and the
// other node grants a number of messages when one of its members is idle (credit-based flow control). These messages
// join the group's queue there. A part of the cluster; the queues call it in their own turns.
// Invariant: a queue sends no more than it was granted, unless its node leaves.
import { sumOf } from "../../base/std/collections.ts"
import {
  type MemberCounts,
  noMembers,
  type Offer,
  type OtherMembers,
  type Queues,
  type Taker
} from "../../broker/router/Queues.ts"
import { Message } from "../../mqtt/Message.ts"
import { type Bus, type BusPart, FrameKind, type MemberChange, type MembersListener, type Peer } from "../Bus.ts"
import { maxHops, searchHops } from "../forward/Entry.ts"
import type { ForwardContext, Forwarder } from "../forward/Forwarder.ts"
import { BodyReader, BodyWriter } from "../frameBody.ts"
import type { NodeMembers, RemoteGroup, RemoteTable } from "./RemoteTable.ts"
import { frameBytes, groupState, inexactCount } from "./routeRows.ts"
import { here, type Nodes, type SharedPick } from "./SharedPick.ts"

export interface QueueRelayOptions extends ForwardContext {
  readonly forwarder: Forwarder
  readonly table: RemoteTable
  readonly nodes: Nodes
  readonly loads: GroupLoads
  readonly shared: SharedPick
  readonly queues: () => Queues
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
  /** When this node has asked last. -Infinity: the response has come. */
  askedAt: number
}

/** A question is repeated after this time, because a full link may have lost it or its response. */
const askAgainMillis = 900
/** A node without a member of the group may send this many at a time. */
const orphanedMessages = 1_024

export class QueueRelay implements BusPart, OtherMembers {
  readonly kinds = [FrameKind.GroupOffer, FrameKind.GroupGrant]
  /** True while this node leaves its cluster. */
  isLeaving = false
  private readonly options: QueueRelayOptions
  /** By the key of the group and the name of the peer. */
  private readonly grants = new Map<string, Map<string, Grant>>()
  /** The nodes take turns in keeping refused messages. */
  private passedOn = 0

  constructor(options: QueueRelayOptions) {
    this.options = options
  }

  // --- the queues of this node -------------------------------------------------------------------------------------

  count(key: string): MemberCounts {
    const { nodes } = this.options
    return this.nodesOf(key).reduce((sum, { all, connected, node }) => ({
      all: sum.all + all,
      connected: sum.connected + connected,
      reachable: sum.reachable + (nodes.isUp(node) ? connected : 0)
    }), noMembers)
  }

  private nodesOf(key: string): ReadonlyArray<NodeMembers> {
    return this.options.table.group(key)?.nodes ?? []
  }

  shares(key: string): number {
    const { loads, nodes } = this.options
    return sumOf(this.nodesOf(key), ({ all, node }) => all * loads.of(nodes.nameOf(node), key).share)
  }

  announceBusy(key: string, isBusy: boolean): void {
    this.options.loads.set(key, { isBusy })
  }

  announceFull(key: string, isFull: boolean): void {
    this.options.loads.set(key, { isFull })
  }

  get areKnown(): boolean {
    return this.options.knowsAllRoutes()
  }

  claims(key: string, message: Message, connectedHere: number): boolean {
    const { shared, table } = this.options
    const group = shared.isByHash ? table.group(key) : undefined
    return group !== undefined && shared.node(group, groupState(connectedHere, connectedHere), message) !== here
  }

  give(key: string, message: Message, taker: Taker): boolean {
    const { nodes, send, table } = this.options
    const group = table.group(key)
    const node = group === undefined ? undefined : this.nodeFor(group, message, taker)
    if (group === undefined || node === undefined) return false
    if (!this.hasRoom(key, node, message, taker)) return false
    this.grantOf(key, nodes.nameOf(node)).messages--
    send(node, key, message, maxHops)
    return true
  }

  /** The message visits the nodes in the order of their names, so that its way has an end. */
  search(key: string, message: Message, isNew: boolean, isAwaited: boolean): boolean {
    const { nodes, send } = this.options
    const after = isNew ? "" : nodes.nameOf(here)
    const [next] = this.nodesOf(key)
      .filter(({ connected, node }) => connected > 0 && nodes.isUp(node) && nodes.nameOf(node) > after)
      .sort((one, other) => nodes.nameOf(one.node) < nodes.nameOf(other.node) ? -1 : 1)
    if (next !== undefined) send(next.node, key, message, isAwaited ? searchHops.awaited : searchHops.running)
    return next !== undefined
  }

  passOn(key: string, message: Message): boolean {
    const { nodes, send } = this.options
    const resting = this.nodesOf(key).filter(({ all, connected, node }) => all > connected && nodes.isUp(node))
    const next = resting[this.passedOn++ % resting.length]
    if (next !== undefined) send(next.node, key, message, searchHops.over)
    return next !== undefined
  }

  mayHaveAbsent(key: string): boolean {
    const { nodes } = this.options
    return !this.areKnown || this.nodesOf(key).some(({ all, node }) => all >= inexactCount || !nodes.isUp(node))
  }

  isCongested(key: string): boolean {
    const { nodes } = this.options
    return this.nodesOf(key).some(({ node }) => nodes.isUp(node) && this.isFull(nodes.nameOf(node)))
  }

  private isFull(peer: string): boolean {
    return this.options.bus.isCongested(peer) || this.options.forwarder.stream(peer).isHalfFull
  }

  /** A node without room loses its turn, unless the strategy ties the message to it. */
  private nodeFor(group: RemoteGroup, message: Message, taker: Taker): number | undefined {
    const { shared } = this.options
    const toAny = taker === "any"
    const busy = toAny || shared.tiesMessages
      ? []
      : group.nodes.filter(({ connected, node }) => connected > 0 && !this.hasRoom(group.key, node, message, taker))
    const except = busy.map(({ node }) => node)
    return shared.node(group, 0, message, { notHere: true, onlyConnected: !toAny, except })
  }

  /** Asks the node if it has granted nothing. */
  private hasRoom(key: string, node: number, message: Message, taker: Taker): boolean {
    const { bus, forwarder, nodes, now, post } = this.options
    const peer = nodes.nameOf(node)
    if (!nodes.isUp(node) || this.isFull(peer)) return false
    const grant = this.grantOf(key, peer)
    if (grant.messages > 0 || now() - grant.askedAt < askAgainMillis) return grant.messages > 0
    // An overfull queue has not responded, but the messages cannot stay here.
    if (this.isLeaving && taker === "any" && grant.askedAt > -Infinity) return true
    grant.askedAt = now()
    const writer = new BodyWriter().text(key).uint8(Number(taker === "any"))
    if (taker === "accepting") writer.text(message.topic).uint8(message.qos).uint32(message.end - message.start)
    const body = writer.written()
    // The question follows the messages, so that the peer counts them.
    post(() => forwarder.whenSent(peer, () => bus.send(peer, FrameKind.GroupOffer, body)))
    return false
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

  linkDown({ name }: Peer): void {
    for (const grants of this.grants.values()) grants.delete(name)
  }

  receive({ name }: Peer, kind: FrameKind, body: Buffer): void {
    const reader = new BodyReader(body)
    const key = reader.text()
    if (kind === FrameKind.GroupOffer) return this.onOffer(name, key, reader.uint8() === 1, this.firstOf(reader))
    const queue = this.options.queues().get(key)
    this.grants.get(key)?.set(name, { messages: Math.min(reader.uint32(), queue?.spare ?? 0), askedAt: -Infinity })
    queue?.wake()
  }

  private firstOf(reader: BodyReader): Offer["first"] {
    if (reader.atEnd) return null
    const topic = reader.text()
    const qos = ([0, 1, 2] as const)[reader.uint8()] ?? 2
    const now = this.options.now()
    const head = Message.make({ topic, qos, payload: "", retain: false, publisher: "", properties: null, now })
    return { head, bytes: reader.uint32() }
  }

  private onOffer(peer: string, key: string, isOrphan: boolean, first: Offer["first"]): void {
    const { bus, queues } = this.options
    const grant = (messages: number) =>
      void bus.send(peer, FrameKind.GroupGrant, new BodyWriter().text(key).uint32(messages).written())
    if (isOrphan && queues().get(key)?.isOverfull !== true) grant(orphanedMessages)
    else queues().open(key)?.whenIdle(peer, { first, grant })
  }
}

interface Load {
  /** See `Queue.isBusy`. */
  readonly isBusy: boolean
  /** See `Queues.isFull`. */
  readonly isFull: boolean
  /** See `SharedGroup.capacityShare`. */
  readonly share: number
}

const usual: Load = { isBusy: false, isFull: false, share: 1 }

/** The bits of a load in a frame. */
const [busyBit, fullBit] = [1, 2]

const isSame = (one: Load, other: Load): boolean =>
  one.isBusy === other.isBusy && one.isFull === other.isFull && one.share === other.share

const note = (loads: Map<string, Load>, key: string, load: Load): void => {
  if (isSame(load, usual)) loads.delete(key)
  else loads.set(key, load)
}

/**
 * Tells the other nodes what the members of each shared group here can take, and keeps what they tell.
 * Invariant: only a group whose load is not the usual one has an entry.
 */
export class GroupLoads implements BusPart, MembersListener {
  readonly kinds = [FrameKind.GroupLoad]
  private readonly bus: Bus
  private readonly post: (task: () => void) => void
  private readonly own = new Map<string, Load>()
  private readonly ofPeers = new Map<string, Map<string, Load>>()
  private readonly changed = new Set<string>()
  /** These peers need all loads, because their link is new or has lost a frame. */
  private readonly behind = new Set<string>()

  constructor(bus: Bus, post: (task: () => void) => void) {
    this.bus = bus
    this.post = post
  }

  of(peer: string, key: string): Load {
    return this.ofPeers.get(peer)?.get(key) ?? usual
  }

  set(key: string, change: Partial<Load>): void {
    const before = this.own.get(key) ?? usual
    const load = { ...before, ...change }
    if (isSame(load, before)) return
    note(this.own, key, load)
    if (this.changed.size === 0) this.post(() => this.flush())
    this.changed.add(key)
  }

  private flush(): void {
    for (const peer of this.bus.peers.keys()) {
      if (!this.behind.has(peer) && !this.send(peer, [...this.changed], false)) this.behind.add(peer)
    }
    this.changed.clear()
  }

  /** The first byte of a frame says whether the peer forgets all earlier loads. Returns false if the link is full. */
  private send(peer: string, keys: Array<string>, isWhole: boolean): boolean {
    const writer = new BodyWriter().uint8(Number(isWhole))
    for (let key = keys.pop(); key !== undefined; key = writer.length < frameBytes / 2 ? keys.pop() : undefined) {
      const { isBusy, isFull, share } = this.own.get(key) ?? usual
      writer.text(key).uint8((isBusy ? busyBit : 0) | (isFull ? fullBit : 0)).float64(share)
    }
    if (!this.bus.send(peer, FrameKind.GroupLoad, writer.written())) return false
    return keys.length === 0 || this.send(peer, keys, false)
  }

  tick(): void {
    for (const peer of this.behind) {
      if (!this.bus.isCongested(peer) && this.send(peer, [...this.own.keys()], true)) this.behind.delete(peer)
    }
  }

  linkUp({ name }: Peer): void {
    this.ofPeers.delete(name)
    if (this.own.size > 0) this.behind.add(name)
  }

  linkDown({ name }: Peer): void {
    this.behind.delete(name)
  }

  memberChanged(name: string, status: MemberChange): void {
    if (status === "left" || status === "forgotten") this.ofPeers.delete(name)
  }

  receive({ name }: Peer, _kind: FrameKind, body: Buffer): void {
    const reader = new BodyReader(body)
    const loads = (reader.uint8() === 1 ? undefined : this.ofPeers.get(name)) ?? new Map<string, Load>()
    while (!reader.atEnd) {
      const [key, bits, share] = [reader.text(), reader.uint8(), reader.float64()]
      note(loads, key, { isBusy: (bits & busyBit) !== 0, isFull: (bits & fullBit) !== 0, share })
    }
    if (loads.size === 0) this.ofPeers.delete(name)
    else this.ofPeers.set(name, loads)
  }
}
