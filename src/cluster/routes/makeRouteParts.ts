// Builds the parts that exchange routes and carry messages between nodes, and connects them. They call back into the
// routing (ClusterRoutes.ts), but not while they are being made.
import type { Matches } from "../../broker/router/Matches.ts"
import type { Forward, MessageId, RouteLevel } from "../../broker/router/RemoteRoutes.ts"
import type { Router } from "../../broker/router/Router.ts"
import type { Random, SharedGroup } from "../../broker/router/SharedGroup.ts"
import type { SharedStrategy } from "../../config/Settings.ts"
import type { Message } from "../../mqtt/Message.ts"
import type { TopicName } from "../../mqtt/TopicTable.ts"
import { Backlogs } from "../forward/Backlogs.ts"
import { type ForwardCounts, Forwarder, type ForwarderNeeds, type ForwarderOptions } from "../forward/Forwarder.ts"
import { GapFiller } from "../forward/GapFiller.ts"
import { Redelivery } from "../forward/Redelivery.ts"
import { ReplacedStores, type ReplacedStoresOptions } from "../forward/ReplacedStores.ts"
import { SessionGaps } from "../forward/SessionGaps.ts"
import { StoreStates } from "../StoreStates.ts"
import { AbsentSubscribers, type AbsentSubscribersOptions, HolderLists } from "./AbsentSubscribers.ts"
import { KnownMembers, type KnownMembersOptions } from "./KnownMembers.ts"
import { GroupLoads, QueueRelay } from "./QueueRelay.ts"
import { type RemoteGroup, RemoteTable } from "./RemoteTable.ts"
import { type OwnFilters, RouteExchange } from "./RouteExchange.ts"
import type { Nodes, SharedPick } from "./SharedPick.ts"

export type ClientIds = Pick<ReadonlySet<string>, "has">

/** The router of this node. */
export interface LocalRouter
  extends Pick<Router, "durableSubscribers" | "levelOf" | "publishHere" | "publishTo" | "queues"> {
  match(topicName: TopicName): Pick<Matches, "forwardedRoutes">
  hides?(filter: string, topic: string): boolean
  filters(): Iterable<string>
  sharedGroups(): Iterable<SharedGroup>
}

/** The knowledge of the registry about sessions. */
export interface SessionKnowledge extends Pick<AbsentSubscribersOptions, "hasEnded" | "pinRecord"> {
  /** False if the session is known to have had the message. `isAgain`: this node has had it. */
  readonly mayLack: (clientId: string, id: MessageId, isAgain: boolean) => boolean
  /** True if the session has a deduplication window. A durable one has it if its client has connected during an outage. */
  readonly hasWindow: (clientId: string) => boolean
}

export interface ClusterRoutesOptions
  extends Pick<KnownMembersOptions, "members">, Pick<ReplacedStoresOptions, "onReplaced">, ForwarderNeeds {
  readonly counts: ForwardCounts & { cluster_gaps_dropped_total: number; forward_filled_total: number }
  readonly sessions: SessionKnowledge
  readonly strategy: SharedStrategy
  readonly topicCache?: number
  readonly random?: Random
  /** See config/crowding.ts. */
  readonly slowdown?: number
  /** Runs the task in a turn of the cluster. */
  readonly post: (task: () => void) => void
}

export interface Routing extends OwnFilters, Nodes, Pick<ForwarderOptions, "deliver" | "giveBack" | "needsStore"> {
  readonly router: LocalRouter
  readonly shared: SharedPick
  changed(key: string): void
  remoteGroup(group: RemoteGroup, there: boolean): void
  hasMember(key: string): boolean
  hand(node: number, message: Message, key: string, hops: number): Forward | null
  fillGap(message: Message, clientIds: ClientIds, id: MessageId): void
  nodesFor(message: Message, least: RouteLevel): ReadonlyArray<string>
  redeliver(message: Message, id: MessageId, keys: ReadonlyArray<string>): void
}

export type RouteParts = ReturnType<typeof makeRouteParts>

export const makeRouteParts = (options: ClusterRoutesOptions, routing: Routing) => {
  const { bus, post, topicCache } = options
  const table = new RemoteTable({
    topicCache,
    hides: (filter, topic) => routing.router.hides?.(filter, topic) === true,
    onGroup: (group, there) => routing.remoteGroup(group, there),
    onMembers: ({ key }) => routing.router.queues.get(key)?.membersChanged()
  })
  const members: KnownMembers = new KnownMembers(options, () => parts)
  const routes: RouteExchange = new RouteExchange({
    bus,
    own: routing,
    table,
    onDurable: (name, owed) => members.remember(name, owed),
    keepsRemoved: () => forwarder.isClosed,
    onFlush: (keys) => holders.changed(keys)
  })
  routes.onCurrent.listen(() => forwarder.wake())
  const flush = () => {
    forwarder.flush()
    replaced.work()
    filler.work()
    redelivery.work()
  }
  const stores = new StoreStates(bus, options.journal)
  const forwarder: Forwarder = new Forwarder({
    ...options,
    stores,
    replaced: () => replaced,
    needsStore: (message, target) => routing.needsStore(message, target),
    deliver: (message, target) => routing.deliver(message, target),
    giveBack: (message, groups, from) => routing.giveBack(message, groups, from),
    wake: () => post(flush),
    names: routes,
    mayOpen: (peer, upMillis) => members.mayOpen(peer, upMillis),
    isBusy: () => filler.isBusy,
    isCopying: (peer) => filler.isReading(peer),
    onOpen: () => routes.release(),
    subscriptionsOn: (peer, topicName) => absent.subscriptionsOn(peer, topicName)
  })
  const filler: GapFiller = new GapFiller({
    ...options,
    forwarder,
    names: routes,
    isCurrent: (peer) => routes.isCurrent(peer),
    matches: (peer, { topicName }) => table.match(topicName.text).nodes.includes(routes.numberOf(peer)),
    deliverTo: (message, clientIds, position) =>
      routing.fillGap(message, clientIds, { node: bus.self.name, ...position })
  })
  const gaps = new SessionGaps({
    ...options,
    reached: (peer) => forwarder.reached(peer),
    lastIds: () => forwarder.lastIds(),
    flushRoutes: () => routes.flush(),
    others: () => members.others(),
    fill: (gap) => filler.fill(bus.self.name, [gap])
  })
  const backlogs = new Backlogs({ ...options, forwarder })
  const redelivery: Redelivery = new Redelivery({
    ...options,
    forwarder,
    names: routes,
    isHeld: (peer) => replaced.holds(peer),
    nodesFor: (message, least) => routing.nodesFor(message, least),
    hasMember: (key) => routing.hasMember(key),
    deliver: (message, id, keys) => routing.redeliver(message, id, keys)
  })
  const replaced: ReplacedStores = new ReplacedStores({ ...options, forwarder, redelivery, routes })
  const holders: HolderLists = new HolderLists({
    ...options,
    holdersOf: (filter, most) =>
      routing.router.durableSubscribers(filter, most)?.map(({ clientId, inCluster }) => ({
        clientId,
        token: inCluster?.token ?? 0
      }))
  })
  const absent: AbsentSubscribers = new AbsentSubscribers({
    ...options,
    ...options.sessions,
    routes,
    lists: holders,
    routesHere: (topicName) => routing.router.match(topicName).forwardedRoutes
  })
  const loads = new GroupLoads(bus, post)
  const otherMembers = new QueueRelay({
    ...options,
    forwarder,
    table,
    nodes: routing,
    loads,
    shared: routing.shared,
    queues: () => routing.router.queues,
    send: (node, key, message, hops) => routing.hand(node, message, key, hops),
    knowsAllRoutes: () => [...members.others()].every((name) => routes.isCurrent(name)),
    touch: (key) => routing.changed(key)
  })
  const parts = {
    routes,
    forwarder,
    stores,
    filler,
    gaps,
    backlogs,
    redelivery,
    replaced,
    holders,
    absent,
    loads,
    otherMembers,
    members
  }
  return parts
}
