// Connects the router with the other nodes. It finds the peers that need a message, and gives the message to the
// forwarder. It delivers the messages of peers to the sessions of this node. Plain code: messages leave in the
// publisher's turn, and arrive in the cluster's turn. Invariants: a peer's message is delivered to the sessions of this
// node. The message goes on to another node only if no local member of a shared group can take it. In the whole
// cluster, one member of a shared group gets a message.
import { SetOnce } from "../../base/std/hooks.ts"
import { invariant } from "../../base/std/invariant.ts"
import { hasDurableSubscriber } from "../../broker/router/Matches.ts"
import { groupKey, noQueues } from "../../broker/router/Queues.ts"
import {
  type Forward,
  type ForwardResult,
  type MessageId,
  noSlack,
  type RemoteRoutes,
  RouteLevel
} from "../../broker/router/RemoteRoutes.ts"
import type { SharedGroup } from "../../broker/router/SharedGroup.ts"
import type { Subscription } from "../../broker/router/Subscription.ts"
import type { SharedStrategy } from "../../config/Settings.ts"
import type { Message } from "../../mqtt/Message.ts"
import type { TopicName } from "../../mqtt/TopicTable.ts"
import { setMessageId } from "../../store/messageId.ts"
import type { BusPart } from "../Bus.ts"
import {
  isGapKey,
  maxHops,
  originalPosition,
  type PeerMessage,
  searchHops,
  type Target,
  toRoutes
} from "../forward/Entry.ts"
import type { Forwarder } from "../forward/Forwarder.ts"
import type { PeerStream } from "../forward/PeerStream.ts"
import { redeliveryKeys } from "../forward/Redelivery.ts"
import { ClientPacer } from "./ClientPacer.ts"
import { groupKind, type KnownMembers } from "./KnownMembers.ts"
import {
  type ClientIds,
  type ClusterRoutesOptions,
  type LocalRouter,
  makeRouteParts,
  type RouteParts,
  type Routing
} from "./makeRouteParts.ts"
import type { QueueRelay } from "./QueueRelay.ts"
import type { RemoteGroup } from "./RemoteTable.ts"
import type { RouteBarrier } from "./RouteBarrier.ts"
import type { RouteExchange } from "./RouteExchange.ts"
import { backlogBit, groupState, isGroupKey } from "./routeRows.ts"
import { here, SharedPick } from "./SharedPick.ts"

const noRouter: LocalRouter = {
  publishHere: () => 0,
  publishTo: () => {},
  match: () => ({ forwardedRoutes: [] }),
  durableSubscribers: () => [],
  levelOf: () => 0,
  filters: () => [],
  sharedGroups: () => [],
  queues: noQueues
}

/** How many members of shared groups one tick checks for clients that came or went. */
const membersPerTick = 4_096
/** Counting of connected members stops at this number. */
const countedAtMost = 4_096

export class ClusterRoutes implements RemoteRoutes, Routing, BusPart {
  readonly parts: RouteParts
  /** The parts that each message needs. */
  readonly routes: RouteExchange
  readonly forwarder: Forwarder
  readonly otherMembers: QueueRelay
  readonly members: KnownMembers
  /** It is set before the first link is up. */
  readonly barrier = new SetOnce<RouteBarrier>()
  /** The result of `publish`, used again for each message. */
  private readonly result = { receivers: 0, forward: null as Forward | null }
  private readonly options: ClusterRoutesOptions
  readonly shared: SharedPick
  private readonly connects: ClientPacer
  private readonly subscribes: ClientPacer
  router = noRouter
  private readonly streams: Array<PeerStream | undefined> = []
  private readonly groups = new Map<string, SharedGroup>()
  private walk: IterableIterator<[string, SharedGroup]> | undefined = undefined
  /** A peer's message is being delivered to all matching sessions. */
  private spreading = false
  /** The message that is being delivered, and its id. They are set only if the message already has an id. */
  private current: Message | undefined = undefined
  private id: MessageId | undefined = undefined
  /** The message for which shared groups have chosen other nodes, with the node and the key of each group. */
  private pickedFor: Message | undefined = undefined
  private readonly pickedNodes: Array<number> = []
  private readonly pickedKeys: Array<string> = []

  constructor(options: ClusterRoutesOptions) {
    const { random, slowdown, strategy } = this.options = options
    this.connects = new ClientPacer(slowdown)
    // A claim goes to one peer, but routes go to all.
    this.subscribes = new ClientPacer(slowdown, 2)
    this.shared = new SharedPick(strategy, random ?? Math.random, this)
    const parts = this.parts = makeRouteParts(options, this)
    this.routes = parts.routes
    this.forwarder = parts.forwarder
    this.otherMembers = parts.otherMembers
    this.members = parts.members
  }

  /** All nodes that may keep messages for this one. */
  others(): ReadonlySet<string> {
    return this.members.others()
  }

  linkDown(): void {
    this.members.linkDown()
  }

  changeStrategy(strategy: SharedStrategy): void {
    this.shared.strategy = strategy
  }

  /** Called before the first message. */
  use(router: LocalRouter): void {
    invariant(this.router === noRouter, "the routes have one router")
    this.router = router
    this.replaced()
  }

  // --- what this node has ------------------------------------------------------------------------------------------

  stateOf(key: string): number {
    if (!isGroupKey(key)) return this.router.levelOf(key)
    const group = this.groups.get(key)
    const hasBacklog = this.router.queues.get(key)?.isBacklog === true
    return groupState(group?.connectedCount(countedAtMost) ?? 0, group?.size ?? 0) + (hasBacklog ? backlogBit : 0)
  }

  *keys(): IterableIterator<string> {
    for (const filter of this.router.filters()) yield filter
    yield* this.groups.keys()
  }

  changed(key: string): void {
    if (!this.routes.hasChanges) this.options.post(() => this.routes.flush())
    this.routes.touch(key)
  }

  groupChanged(group: SharedGroup): void {
    const { key } = group
    if (group.size === 0) this.groups.delete(key)
    else if (this.groups.get(key) !== group) this.groups.set(key, group)
    else return this.changed(key)
    this.parts.loads.set(key, { share: group.size === 0 ? 1 : group.capacityShare })
    this.link(key)
    this.changed(key)
  }

  replaced(): void {
    this.groups.clear()
    for (const group of this.router.sharedGroups()) {
      this.groups.set(group.key, group)
      this.link(group.key)
    }
    this.routes.touchAll()
    this.options.post(() => this.routes.flush())
  }

  holdsConnect(connection: { wake(): void }): boolean {
    return this.connects.holds(() => connection.wake(), this.options.bus.peers.size, this.options.now())
  }

  holdsSubscribe(resume: () => void): boolean {
    return this.subscribes.holds(resume, this.options.bus.peers.size, this.options.now())
  }

  awaitsRoutes(subscriptions: ReadonlyArray<Subscription>, known: () => void): boolean {
    const keys = subscriptions.filter(({ local, stream }) => !local && stream === undefined)
      .map(({ filter, group }) => group === undefined ? filter : groupKey(group, filter))
    return this.barrier.value?.holds(keys, known) === true
  }

  /** Shared groups do not report when a member connects or disconnects. So each tick compares the counts. */
  tick(now: number): void {
    this.parts.filler.work()
    this.parts.redelivery.work()
    this.members.tickExpected(now)
    if (this.groups.size === 0) return
    let looked = 0
    for (let steps = this.groups.size; steps > 0 && looked < membersPerTick; steps--) {
      let next = (this.walk ??= this.groups.entries()).next()
      if (next.done === true) next = (this.walk = this.groups.entries()).next()
      if (next.done === true) return
      const [key, group] = next.value
      looked += group.size
      this.parts.loads.set(key, { share: group.capacityShare })
      if (this.stateOf(key) !== this.routes.ownState(key)) this.changed(key)
    }
  }

  // --- shared groups -----------------------------------------------------------------------------------------------

  nameOf(number: number): string {
    return number === here ? this.options.bus.self.name : this.routes.nameOf(number)
  }

  isUp(number: number): boolean {
    const { bus, members } = this.options
    const name = this.routes.nameOf(number)
    return bus.peers.has(name) && members.status(name) !== "dead"
  }

  /** True if the shared group has a member here, or on a node with a link. */
  hasMember(key: string): boolean {
    const nodes = this.routes.table.group(key)?.nodes ?? []
    return this.groups.has(key) || nodes.some(({ all, node }) => all > 0 && this.isUp(node))
  }

  remoteGroup(group: RemoteGroup, there: boolean): void {
    const { journal } = this.options
    if (there) journal.putRecordLazily(groupKind, group.key, new Uint8Array(1))
    else journal.deleteRecordLazily(groupKind, group.key)
    const own = this.groups.get(group.key)
    if (there) this.link(group.key)
    else if (own !== undefined) own.elsewhere = undefined
  }

  /** Links a shared group of this node with the members on other nodes. */
  private link(key: string): void {
    const own = this.groups.get(key)
    const remote = this.routes.table.group(key)
    if (remote !== undefined) remote.local = own
    if (own !== undefined) own.elsewhere = remote && { takes: (message) => this.pickNode(remote, message) }
  }

  /** Returns true if another node gets this new message of the group. `sendToGroups` then sends it there. */
  private pickNode(group: RemoteGroup, message: Message): boolean {
    const node = this.nodeFor(group, message)
    if (node === here) return false
    if (this.pickedFor !== message) this.forgetPicked()
    this.pickedFor = message
    this.pickedNodes.push(node)
    this.pickedKeys.push(group.key)
    return true
  }

  /** A new message follows the messages that wait for its group. It waits here if no node with a member has a link. */
  private nodeFor(group: RemoteGroup, message: Message): number {
    const queue = this.router.queues.get(group.key)
    const keeper = queue?.isBacklog === true ? undefined : this.shared.nodeWithBacklog(group)
    if (keeper !== undefined) return keeper
    const ownState = group.local === undefined ? 0 : this.routes.ownState(group.key)
    const isBusy = queue?.isBusy === true && !queue.isBacklog
    const node = this.nodeWithRoom(group, ownState, message, isBusy) ?? this.shared.node(group, ownState, message) ??
      here
    if (node === here) return here
    if (!this.isUp(node)) return message.qos === 0 && group.local === undefined ? node : here
    return !isBusy && queue?.holdsBack(message) === true ? here : node
  }

  /** Undefined: no node is busy, or all are. */
  private nodeWithRoom(group: RemoteGroup, ownState: number, message: Message, notHere: boolean): number | undefined {
    if (message.qos === 0) return undefined
    let except: Array<number> | undefined
    for (const { node } of group.nodes) {
      if (this.parts.loads.of(this.nameOf(node), group.key).isBusy) (except ??= []).push(node)
    }
    if (except === undefined && !notHere) return undefined
    return this.shared.node(group, ownState, message, { notHere, except: except ?? [], onlyConnected: true })
  }

  /** Returns false if the group has no member. */
  private enqueue(key: string, message: Message): boolean {
    const route = this.router.queues.entrance(key)
    route?.subscriber.deliver(message, route)
    return route !== undefined
  }

  private forgetPicked(): void {
    this.pickedFor = undefined
    this.pickedNodes.length = 0
    this.pickedKeys.length = 0
  }

  // --- messages out ------------------------------------------------------------------------------------------------

  publish(message: Message, storeFirst: boolean, slack = noSlack): ForwardResult {
    const { result } = this
    const matches = this.routes.table.matchName(message.topicName)
    const { groups, levels, nodes } = matches
    result.receivers = 0
    result.forward = null
    // Most messages with QoS 0 are for one node, and arrived directly after the previous message.
    if (message.qos === 0 && matches.only >= 0 && this.pickedFor === undefined) {
      if (this.streams[matches.only]?.follow(message) === true) {
        result.receivers = 1
        return result
      }
    }
    const sequence = message.qos === 0 ? 0 : this.sequenceOf(message)
    for (const group of groups) {
      // The router has asked the groups that have a member here.
      if (group.local !== undefined || this.pickNode(group, message)) continue
      if (this.enqueue(group.key, message)) result.receivers++
    }
    for (let index = 0; index < nodes.length; index++) {
      const node = nodes[index]
      const level = levels[index]
      if (node === undefined || level === undefined) continue
      const { forward } = result
      const sent = { message, target: toRoutes, level, sequence, recipients: nodes, forward, storeFirst, slack }
      if (this.send(node, sent)) result.receivers++
    }
    if (this.pickedFor === message) this.sendToGroups(message, storeFirst)
    return result
  }

  /** Identifies the message that the router is delivering. A message of this node gets its position here. */
  idOf(message: Message): MessageId | undefined {
    if (this.current === message) return this.id
    if (message.qos === 0) return undefined
    const { forwarder, options: { bus: { self } } } = this
    const { hasId, origin } = forwarder
    if (origin !== null) return hasId ? { node: origin, ...forwarder.reached(origin) } : undefined
    this.current = message
    return this.id = { node: self.name, epoch: self.epoch, sequence: forwarder.nextSequence() }
  }

  /** The position of a message that the sessions of this node have just got. */
  private sequenceOf(message: Message): number {
    const { forwarder } = this
    if (message.recorded === undefined && this.current !== message) return forwarder.nextSequence()
    const id = this.idOf(message)
    this.current = undefined
    setMessageId(message, id)
    // The positions in a stream must grow, and another message may have been queued in between.
    const isOwn = forwarder.origin === null
    return isOwn && id?.sequence === forwarder.lastSequence ? id.sequence : forwarder.nextSequence()
  }

  fillGap(message: Message, clientIds: ClientIds, id: MessageId | undefined): void {
    this.current = message
    this.id = id
    this.router.publishTo(message, clientIds)
    this.current = undefined
    setMessageId(message, id)
  }

  nodesFor({ topicName }: Message, least: RouteLevel): ReadonlyArray<string> {
    const { levels, nodes } = this.routes.table.matchName(topicName)
    const others = nodes.filter((_, index) => (levels[index] ?? 0) >= least)
    const routes = this.router.match(topicName).forwardedRoutes
    const isHere = least === RouteLevel.Durable ? hasDurableSubscriber({ routes, groups: [] }) : routes.length > 0
    return (isHere ? [here, ...others] : others).map((node) => this.nameOf(node))
  }

  redeliver(message: Message, id: MessageId, [first, second]: ReadonlyArray<string>): void {
    const { hasWindow, mayLack } = this.options.sessions
    const lacks = (clientId: string) => mayLack(clientId, id, first === redeliveryKeys.again)
    this.fillGap(message, { has: second === redeliveryKeys.replaced ? hasWindow : lacks }, id)
  }

  get origin(): string | null | undefined {
    const { origin } = this.forwarder
    return origin === null || this.spreading ? origin : undefined
  }

  lastIdsInOutage(): ReadonlyArray<MessageId> | null {
    return this.members.areAllLinked ? null : this.lastIds()
  }

  readonly lastIds = (): ReadonlyArray<MessageId> => this.forwarder.lastIds()
  readonly behind = (ids: ReadonlyArray<MessageId>): ReadonlyArray<MessageId> => this.forwarder.behind(ids)
  readonly wasSeen = (ids: ReadonlyArray<MessageId>): boolean => this.forwarder.wasSeen(ids)

  get wantsSystem(): boolean {
    return this.routes.table.wantsSystem
  }

  concerns(topicName: TopicName): boolean {
    const { groups, nodes } = this.routes.table.matchName(topicName)
    return nodes.length > 0 || groups.length > 0
  }

  cannotKeep({ payloadLength, retain, topicName }: Message): boolean {
    const { options: { journal }, parts: { forwarder, stores } } = this
    const doPeersStore = stores.down.size + stores.full.size === 0 && !forwarder.hasStalledPeer
    if (journal.admission.takesMessages && doPeersStore) return false
    const isDeletion = retain && payloadLength === 0
    const refuses = ({ isPeerFull, refusesDurable }: PeerStream) => refusesDurable || (isPeerFull && !isDeletion)
    const { groups, levels, nodes } = this.routes.table.matchName(topicName)
    return nodes.some((node, index) => levels[index] === RouteLevel.Durable && refuses(this.stream(node))) ||
      groups.some((group) => group.nodes.some(({ node }) => this.stream(node).refusesGroups))
  }

  fullGroupOf(message: Message): string | undefined {
    for (const { key, local, nodes } of this.routes.table.matchName(message.topicName).groups) {
      // The router asks about the groups that have a member here.
      if (local === undefined && this.router.queues.isFull(key, message)) return key
      for (const { node } of nodes) {
        if (this.parts.loads.of(this.nameOf(node), key).isFull && this.isUp(node)) return key
      }
    }
    return undefined
  }

  private sendToGroups(message: Message, storeFirst: boolean): void {
    const { pickedKeys, pickedNodes, result } = this
    for (const node of new Set(pickedNodes)) {
      const groups = pickedKeys.filter((_, index) => pickedNodes[index] === node)
      const target = { routes: false, groups, hops: 0 }
      const sequence = message.qos === 0 ? 0 : this.forwarder.nextSequence()
      const { forward } = result
      const level = RouteLevel.Durable
      if (this.send(node, { message, target, level, sequence, recipients: undefined, forward, storeFirst })) {
        result.receivers += groups.length
      }
    }
    this.forgetPicked()
  }

  /** The publisher's acknowledgement waits for the peer. Returns false if the message is not kept for it. */
  private send(node: number, peerMessage: PeerMessage): boolean {
    const { forwarder, result } = this
    const { level, message, target } = peerMessage
    const stream = this.streams[node] ?? this.stream(node)
    if (message.receiptId !== undefined) this.options.observers.forwarded?.(message, stream.peer, target.groups)
    if (message.qos === 0 || level === RouteLevel.QoS0) {
      forwarder.bestEffort(stream, message, target)
      return true
    }
    const forward = forwarder.keep(stream, peerMessage)
    if (forward === null) return false
    result.forward = forward.settled && forward.batch === 0 ? null : forward
    return true
  }

  /**
   * Hands on a message of a shared group that came from another node or from the queue. Returns what must finish before
   * that node gets its acknowledgement.
   */
  hand(node: number, message: Message, key: string, hops: number): Forward | null {
    const { forwarder } = this
    const target = { routes: false, groups: [key], hops }
    const stream = this.stream(node)
    this.options.observers.forwarded?.(message, stream.peer, target.groups)
    if (message.qos === 0) {
      forwarder.bestEffort(stream, message, target)
      return null
    }
    const sequence = forwarder.nextSequence()
    // This batch deletes the former record of the message, or stores the position of its sender. So after a crash the
    // message would not come again.
    return forwarder.keep(stream, {
      message,
      target,
      level: RouteLevel.Durable,
      sequence,
      recipients: undefined,
      forward: null,
      storeFirst: true
    })
  }

  private stream(node: number): PeerStream {
    return this.streams[node] ??= this.forwarder.stream(this.routes.nameOf(node))
  }

  // --- messages in -------------------------------------------------------------------------------------------------

  /** A message for a shared group without a connected member here goes to its queue or to another node. */
  needsStore({ topicName }: Message, target: Target): boolean {
    if (target.hops >= maxHops) return true
    const routes = target.routes ? this.router.match(topicName).forwardedRoutes : []
    const groups = target.groups.flatMap((key) => this.groups.get(key) ?? []).filter((one) => one.connectedCount(1) > 0)
    return groups.length < target.groups.length || hasDurableSubscriber({ routes, groups })
  }

  /** Delivers a peer's message. Returns what must finish before the peer gets its acknowledgement. */
  deliver(message: Message, { groups, hops, routes }: Target): Forward | null {
    if (routes) {
      this.parts.absent.latestTopic = message.topicName
      this.spreading = true
      try {
        this.router.publishHere(message, true)
        if (message.receiptId !== undefined) this.options.observers.arrived?.(message)
        if (message.recorded !== undefined) setMessageId(message, this.idOf(message))
      } finally {
        this.spreading = false
      }
    }
    if (groups.length === 0) return null
    if (isGapKey(groups[0] ?? "")) {
      this.deliverCopy(message, groups)
      return null
    }
    let forward: Forward | null = null
    for (const key of groups) forward = this.serve(key, message, hops) ?? forward
    return forward
  }

  /** Delivers the copy of a message that the peer had kept for another node. */
  private deliverCopy(message: Message, keys: ReadonlyArray<string>): void {
    const inStream = this.idOf(message)
    const id = inStream && { ...inStream, ...originalPosition(keys, inStream) }
    const isRedelivery = keys[0] === redeliveryKeys.again || keys[0] === redeliveryKeys.first
    if (id !== undefined && isRedelivery) this.redeliver(message, id, keys)
    else this.fillGap(message, this.parts.gaps.clientsOf(keys), id)
  }

  /**
   * Gives a message that waited for an unreachable peer to other members of its group. Returns null if no other node
   * gets it.
   */
  giveBack(message: Message, groups: ReadonlyArray<string>, from: string): Forward | null {
    let forward: Forward | null = null
    const node = this.routes.numberOf(from)
    for (const key of groups) forward = this.serve(key, message, 0, node) ?? forward
    return forward
  }

  /** Gives a message of a shared group that has been on its way to a member, to the queue, or to a third node. */
  private serve(key: string, message: Message, hops: number, except?: number): Forward | null {
    const { queues } = this.router
    if (hops >= maxHops) {
      const queue = queues.open(key)
      const search = (["running", "awaited", "over"] as const).find((one) => searchHops[one] === hops)
      const remote = this.routes.table.group(key)
      if (queue === undefined) this.serveUnknown(key, message)
      else if (search === undefined) queue.takeOver(message)
      else queue.takeRefused(message, search, remote !== undefined && this.shared.nodeWithBacklog(remote) !== undefined)
      return null
    }
    if (queues.get(key)?.holdsBack(message) !== true) {
      const node = this.nextNode(key, message, except)
      if (node !== here) return this.hand(node, message, key, hops + 1)
      const own = this.groups.get(key)
      const member = own && queues.memberFor(own, message)
      member?.subscriber.deliver(message, member)
      if (member !== undefined) return null
    }
    if (!this.enqueue(key, message)) this.serveUnknown(key, message)
    return null
  }

  /** This node knows no member of the group. But a node out of reach may have one. */
  private serveUnknown(key: string, message: Message): void {
    if (message.qos === 0 || this.otherMembers.areKnown) this.options.counts.forward_nobody_total++
    if (message.qos > 0) this.router.queues.keep(key, message)
  }

  /** The sender has chosen this node for its connected members, unless it has only followed the backlog. */
  private nextNode(key: string, message: Message, except: number | undefined): number {
    const own = this.groups.get(key)
    const remote = this.routes.table.group(key)
    const isChosen = own !== undefined && own.connectedCount(1) > 0 && own.queue?.isBacklog !== true
    if (remote === undefined || isChosen) return here
    const node = this.shared.node(remote, this.stateOf(key), message, except === undefined ? {} : { except: [except] })
    return node !== undefined && node !== here && this.isUp(node) ? node : here
  }
}
