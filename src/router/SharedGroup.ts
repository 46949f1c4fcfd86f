// A shared group: the sessions that subscribed to one filter with one share name. It chooses the member that gets a
// message. Owned by the RouteTable. Sessions keep a reference in their routes, to give back messages that they could
// not deliver. Invariant: a message goes to one member, and each session is a member once.
import type { SharedStrategy } from "../config/Settings.ts"
import type { Message } from "../mqtt/Message.ts"
import { invariant } from "../otp/invariant.ts"
import type { GroupElsewhere } from "./GroupElsewhere.ts"
import { Route, type Share, type Subscriber } from "./Route.ts"
import type { Subscription } from "./Subscription.ts"
import { fnv1a } from "./textHash.ts"

/** A random number in [0, 1). */
export type Random = () => number

/** After this many random draws of disconnected members, the next connected member in the list is taken. */
const randomDraws = 8

export class SharedGroup implements Share {
  /** The share name; "$queue" for "$queue/…". */
  readonly name: string
  readonly filter: string
  strategy: SharedStrategy
  private readonly random: Random
  private readonly members: Array<Route> = []
  private readonly positions = new Map<Subscriber, number>()
  private turn = 0
  private favourite: Subscriber | undefined = undefined
  /** The members on other nodes. The cluster sets it. */
  elsewhere: GroupElsewhere | undefined = undefined

  constructor(name: string, filter: string, strategy: SharedStrategy, random: Random) {
    this.name = name
    this.filter = filter
    this.strategy = strategy
    this.random = random
  }

  get size(): number {
    return this.members.length
  }

  /** The members in no particular order. Do not change the array. */
  get routes(): ReadonlyArray<Route> {
    return this.members
  }

  has(subscriber: Subscriber): boolean {
    return this.positions.has(subscriber)
  }

  /**
   * Returns true if the session was a member already. Then its options are replaced and it keeps its position
   * [MQTT-3.8.4-3].
   */
  join(subscriber: Subscriber, subscription: Subscription): boolean {
    const route = Route.of(subscriber, subscription, this)
    const position = this.positions.get(subscriber)
    if (position !== undefined) {
      this.members[position] = route
      return true
    }
    this.positions.set(subscriber, this.members.length)
    this.members.push(route)
    return false
  }

  /** Returns false if the session was not a member. The last member moves to the free position, so this is O(1). */
  leave(subscriber: Subscriber): boolean {
    const position = this.positions.get(subscriber)
    if (position === undefined) return false
    this.positions.delete(subscriber)
    const gone = this.members[position]
    invariant(gone?.subscriber === subscriber, "a shared group knows the position of each member")
    const last = this.members.pop()
    if (last !== undefined && last !== gone) {
      this.members[position] = last
      this.positions.set(last.subscriber, position)
    }
    gone.release()
    if (this.favourite === subscriber) this.favourite = undefined
    return true
  }

  /**
   * Returns the member that gets the message. If no member is connected, it returns an offline member, whose session
   * queues the message. Undefined: there is no member, or a member on another node gets it.
   */
  pick(message: Message, except?: Subscriber): Route | undefined {
    return this.elsewhere === undefined ? this.pickHere(message, except) : this.elsewhere.pick(message)
  }

  /** Like `pick`, but only among the members of this node. */
  pickHere(message: Message, except?: Subscriber): Route | undefined {
    return this.pickConnected(message, except) ?? this.pickAny(message, except)
  }

  /** Counts the connected members and stops at `enough`. The cost grows with the number of disconnected members. */
  connectedCount(enough = Infinity): number {
    let count = 0
    for (const { subscriber } of this.members) if (subscriber.connected && ++count >= enough) break
    return count
  }

  /**
   * `from` has not acknowledged the message, so another connected member gets it. Returns false if there is none: then
   * `from` keeps the message. Do not call it for a QoS 2 message that was sent once, because such a message stays with
   * its session [MQTT-4.8.2-5].
   */
  redispatch(message: Message, from: Subscriber): boolean {
    const route = this.pickConnected(message, from)
    if (route === undefined) return this.elsewhere?.redispatch(message) === true
    route.subscriber.deliver(message, route)
    return true
  }

  /**
   * `from` may not read the message, so another member of this node gets it. Connected members come first. `refused`
   * has all members that may not read it, including `from`. Returns false if no other member is left.
   */
  passOn(message: Message, from: Subscriber, refused: ReadonlySet<Subscriber>): boolean {
    const { members } = this
    const count = members.length
    // The search starts after `from`, because the members before it may have refused the message already.
    const start = (this.positions.get(from) ?? -1) + 1
    let away: Route | undefined
    for (let step = 0; step < count; step++) {
      const route = members[(start + step) % count]
      if (route === undefined || refused.has(route.subscriber)) continue
      if (route.subscriber.connected) {
        route.subscriber.deliver(message, route)
        return true
      }
      away ??= route
    }
    away?.subscriber.deliver(message, away)
    return away !== undefined
  }

  pickConnected(message: Message, except: Subscriber | undefined): Route | undefined {
    const count = this.members.length
    if (count === 0) return undefined
    switch (this.strategy) {
      case "round_robin":
      case "local": { // Prefers this node to others. Within a node it is like round_robin.
        const position = this.nextConnected(this.turn, except)
        if (position < 0) return undefined
        this.turn = position + 1
        return this.members[position]
      }
      case "random":
        return this.members[this.randomConnected(except)]
      case "hash_clientid":
        return this.members[this.nextConnected(hash(message.publisher) % count, except)]
      case "hash_topic":
        return this.members[this.nextConnected(hash(message.topic) % count, except)]
      case "sticky": {
        const favourite = this.favourite
        if (favourite !== undefined && favourite.connected && favourite !== except) {
          const position = this.positions.get(favourite)
          if (position !== undefined) return this.members[position]
        }
        const route = this.members[this.randomConnected(except)]
        if (route !== undefined) this.favourite = route.subscriber
        return route
      }
    }
  }

  /** For the case that no member is connected. Uses the order of the strategy. */
  private pickAny(message: Message, except: Subscriber | undefined): Route | undefined {
    const count = this.members.length
    if (count === 0) return undefined
    let start: number
    switch (this.strategy) {
      case "hash_clientid":
        start = hash(message.publisher) % count
        break
      case "hash_topic":
        start = hash(message.topic) % count
        break
      case "random":
        start = Math.floor(this.random() * count)
        break
      case "sticky":
        start = (this.favourite === undefined ? undefined : this.positions.get(this.favourite)) ?? 0
        break
      case "round_robin":
      case "local":
        start = this.turn % count
    }
    let route = this.members[start]
    if (route?.subscriber === except) {
      if (count === 1) return undefined
      start = (start + 1) % count
      route = this.members[start]
    }
    this.turn = start + 1
    return route
  }

  /**
   * Returns the position of the first connected member from `start` on. The search continues at the beginning of the
   * list. Returns -1 if no member is connected. The cost grows with the number of disconnected members.
   */
  private nextConnected(start: number, except: Subscriber | undefined): number {
    const members = this.members
    const count = members.length
    for (let step = 0, position = start >= count ? start % count : start; step < count; step++) {
      const subscriber = members[position]?.subscriber
      if (subscriber !== undefined && subscriber.connected && subscriber !== except) return position
      if (++position === count) position = 0
    }
    return -1
  }

  private randomConnected(except: Subscriber | undefined): number {
    const count = this.members.length
    for (let draw = 0; draw < randomDraws; draw++) {
      const position = Math.floor(this.random() * count)
      const subscriber = this.members[position]?.subscriber
      if (subscriber !== undefined && subscriber.connected && subscriber !== except) return position
    }
    return this.nextConnected(Math.floor(this.random() * count), except)
  }
}

/**
 * FNV-1a over UTF-16 units. The high bits are mixed into the low bits, because the callers use the remainder. Never
 * negative.
 */
const hash = (text: string): number => {
  let h = fnv1a(text)
  h = Math.imul(h ^ (h >>> 15), 0x85ebca6b)
  return (h ^ (h >>> 13)) >>> 0
}
