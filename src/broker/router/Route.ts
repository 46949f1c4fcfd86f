// One subscriber with the options of its subscription. If several subscriptions of a client match a topic, their
// options are merged. The RouteTable makes routes, and any part may read them. Invariant: a route does not change while
// it is in the table, so queues can keep it. A route that was removed from the table delivers to no subscriber.
import { getOrInsert } from "../../base/std/collections.ts"
import type { Message } from "../../mqtt/Message.ts"
import type { QoS } from "../../mqtt/Packet.ts"
import type { Subscription } from "./Subscription.ts"

/** A session as the router sees it. The session implements this interface. */
export interface Subscriber {
  readonly clientId: string
  /** True while the client is connected. It must be a plain field, because each pick of a shared group reads it. */
  readonly connected: boolean
  /** Not null: messages with QoS 1 and 2 for this session are stored before the publisher gets its acknowledgement. */
  readonly durable?: object | null
  /** In a cluster, the later connection of a client id has the greater token. */
  readonly inCluster?: { readonly token: number } | null
  // A shared group asks these two. Only subscribers other than sessions have them.
  hasRoom?(message?: Message): boolean
  readonly mayRead?: ((topic: string) => boolean) | null
  /** True if `deliver` would drop the message. Asked only while the subscriber is in `Router.crowded`. */
  isInboxFull?(message: Message): boolean
  /**
   * Puts the message into the inbox of the session. It never blocks and never throws. `route` has the QoS and the
   * subscription identifiers, and may be kept.
   */
  deliver(message: Message, route: Route): void
  /** The client may not get this message with RETAIN, or not as the last of its topic (session/life/lastValues.ts). */
  mayMiss?(message: Message, qos: number, cause: MissCause): void
}

/**
 * - `dropped`: the session has dropped the message.
 * - `unconfirmed`: the message has QoS 0, and a restart or a dead link would lose it unnoticed.
 * - `repeated`: the message is sent again, perhaps after a later one with QoS 0.
 * - `unrouted`: the message has reached the retainer from another node, but not the session.
 */
export type MissCause = "dropped" | "unconfirmed" | "repeated" | "unrouted"

export interface Share {
  readonly name: string
}

/** The routes of one subscriber that match the same topic. */
export type Overlap = readonly [Route, ...ReadonlyArray<Route>]

/** A client gets at most so many copies of a message. The last one has all remaining identifiers. */
export const maxCopies = 32

/** The identifier that tells the copies of a message apart. 0: there is none. */
export const identifierOf = ({ subscriptionIdentifiers }: Pick<Route, "subscriptionIdentifiers">): number =>
  subscriptionIdentifiers?.[0] ?? 0

/** Replaces a subscriber that has ended, so that an old result keeps no session in memory. */
const nobody: Subscriber = { clientId: "", connected: false, deliver: () => {} }

export class Route {
  subscriber: Subscriber
  /**
   * The granted QoS. For merged subscriptions it is the highest one [MQTT-3.3.5-1] [MQTT5-3.3.4-2]. In a shared group
   * it is the QoS of the member [MQTT5-4.8.2-3].
   */
  readonly qos: QoS
  /** True if any of the merged subscriptions has Retain As Published. */
  readonly retainAsPublished: boolean
  /**
   * The identifier of each matching subscription that has one, in no particular order [MQTT5-3.3.4-3] [MQTT5-3.3.4-4].
   * If two subscriptions have the same number, it is here twice. Undefined: there is none.
   */
  readonly subscriptionIdentifiers: ReadonlyArray<number> | undefined
  readonly group: Share | undefined
  /** The filter as the client wrote it. For merged subscriptions it is the filter with the highest QoS. */
  readonly topicFilter: string
  /**
   * The route for messages that the subscriber has published itself. It leaves out subscriptions with No Local.
   * Undefined: the subscriber does not get its own messages.
   */
  readonly forOwn: Route | undefined
  /**
   * Set if the subscriber gets a copy for each identifier. The router then delivers these routes instead of this one,
   * the highest QoS first. `forOwn` is never this route then, so the packet path needs no further comparison.
   */
  readonly copies: ReadonlyArray<Route> | undefined

  private constructor(
    subscriber: Subscriber,
    qos: QoS,
    retainAsPublished: boolean,
    subscriptionIdentifiers: ReadonlyArray<number> | undefined,
    group: Share | undefined,
    topicFilter: string,
    forOwn: Route | undefined | "self",
    copies?: ReadonlyArray<Route>
  ) {
    this.subscriber = subscriber
    this.qos = qos
    this.retainAsPublished = retainAsPublished
    this.subscriptionIdentifiers = subscriptionIdentifiers
    this.group = group
    this.topicFilter = topicFilter
    this.forOwn = forOwn === "self" ? this : forOwn
    this.copies = copies
  }

  /**
   * `group` is set for a shared subscription. It cannot have No Local, because that was refused earlier
   * [MQTT5-3.8.3-4].
   */
  static of(subscriber: Subscriber, subscription: Subscription, group: Share | undefined): Route {
    const { noLocal, qos, retainAsPublished, subscriptionIdentifier, topicFilter } = subscription
    return new Route(
      subscriber,
      qos,
      retainAsPublished,
      subscriptionIdentifier === 0 ? undefined : identifierList(subscriptionIdentifier),
      group,
      topicFilter,
      noLocal && group === undefined ? undefined : "self"
    )
  }

  /** Makes the route of a delivery that comes from the store or from another node. */
  static stored(
    subscriber: Subscriber,
    row: {
      readonly qos: QoS
      readonly retain: boolean
      readonly topicFilter: string
      readonly subscriptionIdentifiers: ReadonlyArray<number>
    }
  ): Route {
    const { qos, retain, subscriptionIdentifiers, topicFilter } = row
    const identifiers = subscriptionIdentifiers.length === 0 ? undefined : subscriptionIdentifiers
    return new Route(subscriber, qos, retain, identifiers, undefined, topicFilter, "self")
  }

  /** Merges the routes of a subscriber whose filters overlap. A copy has each identifier only once. */
  static merge(routes: Overlap, isCopy = false): Route {
    let [best] = routes
    let retainAsPublished = false
    const identifiers: Array<number> = []
    const own: Array<Route> = []
    for (const route of routes) {
      if (route.qos > best.qos) best = route
      retainAsPublished ||= route.retainAsPublished
      for (const identifier of route.subscriptionIdentifiers ?? []) identifiers.push(identifier)
      if (route.forOwn !== undefined) own.push(route)
    }
    const [first, ...others] = own
    return new Route(
      best.subscriber,
      best.qos,
      retainAsPublished,
      identifiers.length === 0 ? undefined : isCopy ? [...new Set(identifiers)] : identifiers,
      undefined,
      best.topicFilter,
      own.length === routes.length ? "self" : first === undefined ? undefined : Route.merge([first, ...others], isCopy)
    )
  }

  /**
   * Like `merge`, but subscriptions with different identifiers keep routes of their own [MQTT5-3.3.4-5]. Those without
   * an identifier share one.
   */
  static withCopies(routes: Overlap): Route {
    const merged = Route.merge(routes)
    const byIdentifier = new Map<number, Array<Route>>()
    for (const route of routes.toSorted((one, other) => other.qos - one.qos)) {
      getOrInsert(byIdentifier, identifierOf(route), () => []).push(route)
    }
    const parts = [...byIdentifier.values()]
    if (parts.length > maxCopies) parts.push(parts.splice(maxCopies - 1).flat())
    const copies = parts.flatMap(([first, ...others]) =>
      first === undefined ? [] : Route.merge([first, ...others], true)
    )
    const { forOwn, qos, retainAsPublished, subscriber, subscriptionIdentifiers, topicFilter } = merged
    return new Route(
      subscriber,
      qos,
      retainAsPublished,
      subscriptionIdentifiers,
      undefined,
      topicFilter,
      forOwn,
      copies
    )
  }

  get noLocal(): boolean {
    return this.forOwn === undefined
  }

  /** Bridges subscribe with No Local and Retain As Published, and hardly any other client does. */
  get isForBridge(): boolean {
    return this.forOwn === undefined && this.retainAsPublished
  }

  /**
   * Returns true if both routes deliver in the same way to the same subscriber. Only for routes that are not merged.
   */
  equals(other: Route): boolean {
    return this.subscriber === other.subscriber && this.qos === other.qos && this.noLocal === other.noLocal &&
      this.retainAsPublished === other.retainAsPublished &&
      this.subscriptionIdentifiers?.[0] === other.subscriptionIdentifiers?.[0] && this.topicFilter === other.topicFilter
  }

  /** Only the table calls this, when it removes the route. */
  release(): void {
    this.subscriber = nobody
  }
}

// Routes with the same single identifier share one list, because clients often use one identifier for many filters, and
// most use small numbers.
const keptLists = 1024
const identifierLists = new Map<number, ReadonlyArray<number>>()

const identifierList = (identifier: number): ReadonlyArray<number> => {
  const known = identifierLists.get(identifier)
  if (known !== undefined) return known
  const list = [identifier]
  if (identifierLists.size < keptLists) identifierLists.set(identifier, list)
  return list
}
