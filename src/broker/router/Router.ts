// The actor that owns the RouteTable. Sessions send it requests to subscribe and unsubscribe, and it responds by a
// callback. Publishing does not use the mailbox: it reads the table at once, in the publisher's turn. When
// the response comes, the table has all subscriptions that the session recorded before its request, even if the router
// crashed in between. After a crash, waiting requests are kept, and readers use the old table until the new one is
// ready.
import { MailboxActor } from "../../base/otp/MailboxActor.ts"
import type { Scheduler } from "../../base/otp/Scheduler.ts"
import type { SharedStrategy } from "../../config/Settings.ts"
import type { Message } from "../../mqtt/Message.ts"
import type { TopicName } from "../../mqtt/TopicTable.ts"
import type { Matches } from "./Matches.ts"
import { noQueues, type Queues } from "./Queues.ts"
import { noRemoteRoutes, type RemoteRoutes, type RouteLevel } from "./RemoteRoutes.ts"
import type { Route, Subscriber } from "./Route.ts"
import { type FilterUse, RouteTable, type RouteTableOptions } from "./RouteTable.ts"
import type { SharedGroup } from "./SharedGroup.ts"
import type { Subscription } from "./Subscription.ts"

/**
 * Says for each filter, in order, whether the session had it before. Undefined: the router has failed on the request
 * twice, and nothing was subscribed.
 */
export type RouterReply = (existed: ReadonlyArray<boolean> | undefined) => void

interface Subscribe {
  readonly _tag: "Subscribe"
  readonly subscriber: Subscriber
  readonly subscriptions: ReadonlyArray<Subscription>
  readonly reply: RouterReply
}

interface Unsubscribe {
  readonly _tag: "Unsubscribe"
  readonly subscriber: Subscriber
  readonly topicFilters: ReadonlyArray<string>
  readonly reply: RouterReply
}

/** The subscriptions of a session that has ended. */
interface Removal {
  readonly subscriber: Subscriber
  readonly topicFilters: Iterator<string>
}

type Request = Subscribe | Unsubscribe

/** Bridges recognise copies of a message by its mark. publish/BridgeMarks.ts implements this. */
export interface Marks {
  /** Called before a message without a mark goes to a bridge. */
  mark(message: Message): void
  /**
   * Called for a message with a mark, after it has passed all other checks. Returns false if it was in this broker
   * before. `batch` is the batch of the journal that will have the message. `isChanged`: a plugin has replaced it.
   */
  enter(message: Message, batch: number, isChanged: boolean): boolean
  /**
   * Another node of the cluster has forwarded the message. Returns false if this node has had it before: two nodes may
   * get the same message over two bridges.
   */
  enterFromNode(message: Message): boolean
  /** The name of this broker or cluster in marks. The first use makes it. */
  readonly ownName: string
  /** True if this broker or cluster has this name in marks, or had it before. */
  isOwnName(name: string): boolean
  /**
   * True if bridges on other nodes may take the topic. Then this node marks the message, so that the copies sent over
   * two bridges have the same mark. Null: there are fewer than two bridges.
   */
  concernsOthers: ((topic: string) => boolean) | null
  /** The acknowledgement of a copy waits for this batch, because the first instance may not be stored yet. */
  readonly batch: number
}

export const noMarks: Marks = {
  mark: () => {},
  enter: () => true,
  enterFromNode: () => true,
  ownName: "",
  isOwnName: () => false,
  concernsOthers: null,
  batch: 0
}

export interface RouterOptions extends Omit<RouteTableOptions, "spend"> {
  readonly scheduler: Scheduler
  /** The subscriptions that the sessions have recorded. The router makes a new table of them after a crash. */
  readonly subscriptionsOfSessions: () => Iterable<readonly [Subscriber, Iterable<Subscription>]>
  /** `router.mailbox_capacity` */
  readonly mailboxCapacity?: number
  readonly marks?: Marks
  /**
   * The router has made a new table, without the `failed` subscriptions that threw. `defect` is the error that caused
   * the rebuild. After a crash the supervisor has reported that error already, so `defect` is then the error of the
   * first failed subscription.
   */
  readonly onRebuild?: (
    report: { readonly subscriptions: number; readonly failed: number; readonly defect: unknown }
  ) => void
  /** Called when this node gets its first subscription under `$SYS`. */
  readonly onSystemWanted?: () => void
  /** For tests, which need a table that throws. */
  readonly makeTable?: (options: RouteTableOptions) => RouteTable
}

const repairPauseMillis = 10_000

/** Costs for `Scheduler.spend`. */
const stepsPerDelivery = 1
const stepsPerVisit = 4
const stepsPerFilter = 64

export class Router extends MailboxActor<Request> {
  readonly marks: Marks
  /** True if a message would go round if this subscriber with No Local got it. Null: no bridge has found a loop. */
  withholds: ((message: Message, subscriber: string) => boolean) | null = null
  /** Hears of each message with RETAIN that another node has forwarded. Null: there is no cluster. */
  onForwardedValue: ((message: Message) => void) | null = null
  private table: RouteTable
  private options: RouterOptions
  /**
   * Subscribers other than sessions, such as event streams. They add themselves here before they subscribe, so that the
   * router can rebuild its table after a crash.
   */
  readonly others = new Map<Subscriber, ReadonlyArray<Subscription>>()
  /** The sessions whose inboxes have reached `session.mailbox_capacity` since their last turn. */
  readonly crowded = new Set<Subscriber>()
  /** The subscribers on other nodes. */
  readonly remote: RemoteRoutes
  /** The messages that wait for shared groups. */
  readonly queues: Queues
  /**
   * Requests to unsubscribe that arrived while the mailbox was full, oldest first. The router never refuses them,
   * because their routes would stay for ever. Their number never exceeds the number of subscriptions.
   */
  private readonly overflow: Array<Unsubscribe> = []
  /**
   * Subscriptions of ended sessions. Nobody waits for their removal, so the order does not matter, and the last entry
   * comes first.
   */
  private readonly removals: Array<Removal> = []
  /** The request that the router was working on when it crashed. */
  private handling: Request | undefined = undefined
  private noRepairBefore = 0
  /** How many new tables the router has made. */
  rebuilds = 0

  constructor(options: RouterOptions) {
    super("router", options.scheduler, options.mailboxCapacity ?? 65_536)
    this.options = options
    this.marks = options.marks ?? noMarks
    this.remote = options.remote ?? noRemoteRoutes
    this.queues = options.queues ?? noQueues
    this.table = this.makeTable(this.remote)
  }

  /** See `RouteTable.hides`. */
  hides(filter: string, topic: string): boolean {
    return this.table.hides(filter, topic)
  }

  /** The number of subscriptions on this node, including shared ones. */
  get subscriptionCount(): number {
    return this.table.size
  }

  /** The number of subscriptions without those of bridges and message rules. */
  get clientSubscriptionCount(): number {
    return this.table.clientSize
  }

  get sharedSubscriptionCount(): number {
    return this.table.sharedSize
  }

  /** The number of different filters. */
  get filterCount(): number {
    return this.table.filterCount
  }

  /** True if a client of any node may have subscribed to something under `$SYS`. */
  get wantsSystem(): boolean {
    return this.table.wantsSystem || this.remote.wantsSystem
  }

  /** True if a message on this topic would reach a subscriber on any node. */
  concerns(topicName: TopicName): boolean {
    const { groups, routes } = this.match(topicName)
    return routes.length > 0 || groups.length > 0 || this.remote.concerns(topicName)
  }

  /**
   * Returns the subscribers of a topic. If the table throws, the router makes a new one at once. This method throws if
   * the new table fails too, or if the last rebuild was only a moment ago. The error then reaches only the publisher on
   * this topic.
   */
  match(topicName: TopicName): Matches {
    try {
      return this.table.match(topicName)
    } catch (defect) {
      const now = this.scheduler.now
      if (now < this.noRepairBefore) throw defect
      this.noRepairBefore = now + repairPauseMillis
      this.rebuild(defect)
      return this.table.match(topicName)
    }
  }

  /**
   * Delivers a message to the sessions of this node that have a matching subscription [MQTT-4.5.0-1] [MQTT5-4.5.0-1]
   * [MQTT-3.3.2-3] [MQTT5-3.3.2-3]: to each matching session, and to one member or the queue of each shared group. Returns
   * how many got it. `publish/publish.ts` calls it, and hands the message to other nodes afterwards.
   */
  publish(message: Message): number {
    const { groups, routes } = this.match(message.topicName)
    let receivers = 0
    for (const route of routes) {
      // [MQTT5-3.8.3-3] `forOwn` differs only if a matching subscription has No Local, or the route has copies
      if (route.forOwn !== route) {
        if (this.deliverByOptions(message, route)) receivers++
        continue
      }
      route.subscriber.deliver(message, route)
      receivers++
    }
    for (const group of groups) {
      const route = group.pick(message)
      if (route === undefined) continue
      route.subscriber.deliver(message, route)
      receivers++
    }
    this.scheduler.spend(receivers * stepsPerDelivery)
    return receivers
  }

  /**
   * Names a shared group or a session that has no room for a message with QoS 1 or 2, and wants its publisher refused.
   * Ask this before any subscriber gets the message, because the publisher will repeat it.
   */
  fullReceiverOf(message: Message): string | undefined {
    const { groups, routes } = this.match(message.topicName)
    for (const { key } of groups) if (this.queues.isFull(key, message)) return key
    if (this.crowded.size > 0) {
      for (const { qos, subscriber } of routes) {
        if (qos > 0 && this.crowded.has(subscriber) && subscriber.isInboxFull?.(message) === true) {
          return subscriber.clientId
        }
      }
    }
    return this.remote.fullGroupOf(message)
  }

  /** Counts the subscribers of one filter, for the management API. */
  useOf(filter: string, local: boolean): FilterUse | undefined {
    return this.table.useOf(filter, local)
  }

  /** Returns the group of a shared filter, "$share/name/filter". */
  share(topicFilter: string): SharedGroup | undefined {
    return this.table.share(topicFilter)
  }

  /**
   * Delivers a message to the sessions of this node, but not to shared groups. A message that another node has
   * forwarded skips "$local/" subscriptions.
   */
  publishHere(message: Message, isForwarded = false): number {
    if (isForwarded && message.retain) this.onForwardedValue?.(message)
    if (message.mark !== undefined && !this.marks.enterFromNode(message)) return 0
    let receivers = 0
    const matches = this.match(message.topicName)
    for (const route of isForwarded ? matches.forwardedRoutes : matches.routes) {
      if (route.forOwn !== route) {
        if (this.deliverByOptions(message, route)) receivers++
        continue
      }
      route.subscriber.deliver(message, route)
      receivers++
    }
    return receivers
  }

  /** Applies No Local, and makes the copies of a route. Returns false if the subscriber gets nothing. */
  private deliverByOptions(message: Message, route: Route): boolean {
    if (route.copies !== undefined) {
      let isDelivered = false
      for (const copy of route.copies) if (this.deliverByOptions(message, copy)) isDelivered = true
      this.scheduler.spend(route.copies.length * stepsPerDelivery)
      return isDelivered
    }
    const allowed = route.forOwn === route ? route : this.withNoLocal(route, message)
    allowed?.subscriber.deliver(message, allowed)
    return allowed !== undefined
  }

  /**
   * Returns undefined if No Local keeps the publisher's own message from this route. A message gets its mark before it
   * goes to a bridge.
   */
  private withNoLocal(route: Route, message: Message): Route | undefined {
    if (route.subscriber.clientId === message.publisher) {
      return typeof message.origin !== "string" && message.origin.passesNoLocal === true ? route : route.forOwn
    }
    if (this.withholds !== null && this.withholds(message, route.subscriber.clientId)) return undefined
    if (message.mark === undefined && route.isForBridge) this.marks.mark(message)
    return route
  }

  /** Delivers a message that these sessions have missed on their former nodes. */
  publishTo(message: Message, clientIds: Pick<ReadonlySet<string>, "has">): void {
    for (const route of this.match(message.topicName).forwardedRoutes) {
      if (clientIds.has(route.subscriber.clientId)) this.deliverByOptions(message, route)
    }
  }

  // The cluster tells the other nodes what these methods return.

  filters(): IterableIterator<string> {
    return this.table.filters()
  }

  levelOf(filter: string): RouteLevel | 0 {
    return this.table.levelOf(filter)
  }

  durableSubscribers(filter: string, most: number): ReadonlyArray<Subscriber> | undefined {
    return this.table.durableSubscribers(filter, most)
  }

  sharedGroups(): IterableIterator<SharedGroup> {
    return this.table.sharedGroups()
  }

  /** Applies to the next message of each shared group. */
  changeStrategy(strategy: SharedStrategy): void {
    this.options = { ...this.options, strategy }
    this.table.changeStrategy(strategy)
  }

  /** Applies to the next message. Queued messages stay as they are. */
  changeCopyPatterns(copyPerSubscription: ReadonlyArray<string>): void {
    this.options = { ...this.options, copyPerSubscription }
    this.table.changeCopyPatterns(copyPerSubscription)
  }

  /** See `RouteTable.getsCopies`. */
  getsCopies(sessionId: string): boolean {
    return this.table.getsCopies(sessionId)
  }

  /**
   * The session records the subscriptions before it calls this. Returns false if the mailbox is full: then nothing is
   * subscribed and `reply` is not called.
   */
  subscribe(subscriber: Subscriber, subscriptions: ReadonlyArray<Subscription>, reply: RouterReply): boolean {
    if (this.overflow.length > 0 || !this.cast({ _tag: "Subscribe", subscriber, subscriptions, reply })) return false
    // The router runs before other actors, so that a later message of another client finds the subscription.
    this.wakeNext()
    return true
  }

  /**
   * Takes the filters as the client wrote them. The session removes them from its own record first. The router always
   * accepts this request, and returns true.
   */
  unsubscribe(subscriber: Subscriber, topicFilters: ReadonlyArray<string>, reply: RouterReply): boolean {
    const request: Unsubscribe = { _tag: "Unsubscribe", subscriber, topicFilters, reply }
    // Requests in the overflow are older than this one.
    if (this.overflow.length > 0 || !this.cast(request)) this.overflow.push(request)
    return true
  }

  /**
   * The session has ended. Takes all its filters, as the client wrote them. The router always accepts this, and removes
   * them after the session's earlier requests.
   */
  removeSubscriber(subscriber: Subscriber, topicFilters: Iterable<string>): void {
    this.removals.push({ subscriber, topicFilters: topicFilters[Symbol.iterator]() })
    this.wakeLast()
  }

  protected override receive(): void {
    super.receive()
    const overflow = this.overflow
    let taken = 0
    try {
      while (taken < overflow.length && !this.ended) {
        const request = overflow[taken++]
        if (request !== undefined) this.handle(request)
      }
    } finally {
      if (taken > 0) overflow.splice(0, taken)
    }
    this.removeEnded()
  }

  protected override handle(request: Request): void {
    this.handling = request
    const { wantsSystem } = this.table
    const existed = this.apply(request)
    if (!wantsSystem && this.table.wantsSystem) this.options.onSystemWanted?.()
    this.handling = undefined
    request.reply(existed)
  }

  protected override restarted(): void {
    super.restarted()
    this.rebuild(undefined)
    const request = this.handling
    this.handling = undefined
    if (request !== undefined) this.retry(request)
  }

  private apply(request: Request): ReadonlyArray<boolean> {
    const { subscriber } = request
    switch (request._tag) {
      case "Subscribe":
        return this.table.subscribe(subscriber, request.subscriptions)
      case "Unsubscribe":
        return this.table.unsubscribe(subscriber, request.topicFilters)
    }
  }

  /**
   * A session may have had a million subscriptions. The router removes them in many runs, and serves other requests in
   * between.
   */
  private removeEnded(): void {
    for (let last = this.removals.at(-1); last !== undefined; last = this.removals.at(-1)) {
      if (this.scheduler.spend(stepsPerFilter)) return this.wakeLast()
      const next = last.topicFilters.next()
      if (next.done === true) this.removals.pop()
      else this.table.unsubscribe(last.subscriber, [next.value])
    }
  }

  /**
   * Repeats the request that the router has crashed on, with a new table. If the request itself is to blame, it must
   * not crash the router again.
   */
  private retry(request: Request): void {
    let existed: ReadonlyArray<boolean> | undefined
    try {
      existed = this.apply(request)
    } catch (defect) {
      this.rebuild(defect)
    }
    request.reply(existed)
  }

  private rebuild(cause: unknown): void {
    const old = this.table
    const table = this.makeTable(noRemoteRoutes)
    let subscriptions = 0
    let failed = 0
    let firstDefect = cause
    for (const [subscriber, recorded] of this.allSubscriptions()) {
      for (const subscription of recorded) {
        // A subscription that makes the table throw must not keep the others out.
        try {
          table.subscribe(subscriber, [subscription])
          subscriptions++
        } catch (defect) {
          if (failed++ === 0) firstDefect ??= defect
        }
      }
    }
    table.remote = this.remote
    this.table = table
    this.rebuilds++
    old.retire()
    this.remote.replaced()
    this.options.onRebuild?.({ subscriptions, failed, defect: firstDefect })
  }

  private *allSubscriptions(): Iterable<readonly [Subscriber, Iterable<Subscription>]> {
    yield* this.options.subscriptionsOfSessions()
    yield* this.others
  }

  private makeTable(remote: RemoteRoutes): RouteTable {
    const options = { ...this.options, remote, spend: (visits: number) => this.scheduler.spend(visits * stepsPerVisit) }
    return this.options.makeTable?.(options) ?? new RouteTable(options)
  }
}
