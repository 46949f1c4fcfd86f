// The group of a shared subscription: the sessions with one filter and share name. It chooses the member that gets a
// message. If no member can take it, or older messages wait, the queue of the group gets it. Owned by the RouteTable.
// Invariant: a message goes to one member, and each session is a member once.
import { sumOf } from "../../base/std/collections.ts"
import { fnv1a } from "../../base/std/hash.ts"
import { invariant } from "../../base/std/invariant.ts"
import type { SharedStrategy } from "../../config/Settings.ts"
import { Tally } from "../../metrics/ledger/Tally.ts"
import type { Message } from "../../mqtt/Message.ts"
import { type Accepts, type GroupElsewhere, groupKey, noQueues, type Queue, type Queues } from "./Queues.ts"
import { Route, type Share, type Subscriber } from "./Route.ts"
import type { Subscription } from "./Subscription.ts"

/** A random number in [0, 1). */
export type Random = () => number

export interface GroupOptions {
  readonly strategy: SharedStrategy
  readonly random: Random
  readonly queues?: Queues
  /** The number of groups of each member. All groups of a table share it. */
  readonly memberships?: Tally<Subscriber>
  /** True for "$local/$share/…". */
  readonly isLocal?: boolean
}

/** True if the strategy wants one certain member for a message. The message then waits while this member is busy. */
export const tiesMessages = (strategy: SharedStrategy): boolean =>
  strategy === "sticky" || strategy === "hash_clientid" || strategy === "hash_topic"

/** After this many random draws of disconnected members, the next connected member in the list is taken. */
const randomDraws = 8

export class SharedGroup implements Share {
  /** The share name; "$queue" for "$queue/…". */
  readonly name: string
  readonly filter: string
  readonly key: string
  strategy: SharedStrategy
  private readonly random: Random
  private readonly queues: Queues
  private readonly members: Array<Route> = []
  private readonly positions = new Map<Subscriber, number>()
  private readonly memberships: Tally<Subscriber>
  private turn = 0
  private favourite: Subscriber | undefined = undefined
  /** The members on other nodes. The cluster sets it. */
  elsewhere: GroupElsewhere | undefined = undefined

  constructor(
    name: string,
    filter: string,
    { isLocal, memberships, queues = noQueues, random, strategy }: GroupOptions
  ) {
    this.name = name
    this.filter = filter
    this.key = groupKey(name, filter, isLocal)
    this.strategy = strategy
    this.random = random
    this.queues = queues
    this.memberships = memberships ?? new Tally()
  }

  get queue(): Queue | undefined {
    return this.queues.get(this.key)
  }

  get tiesMessages(): boolean {
    return tiesMessages(this.strategy)
  }

  get size(): number {
    return this.members.length
  }

  /** The members in no particular order. Do not change the array. */
  get routes(): ReadonlyArray<Route> {
    return this.members
  }

  /** On other nodes, a member brings an equal part of its limits to each of its groups. This is the average part. */
  get capacityShare(): number {
    return sumOf(this.members, ({ subscriber }) => 1 / this.memberships.of(subscriber)) / this.size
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
    this.queues.joined(this.key, route)
    if (position !== undefined) {
      this.members[position] = route
      return true
    }
    this.positions.set(subscriber, this.members.length)
    this.members.push(route)
    this.memberships.add(subscriber, 1)
    return false
  }

  /** Returns false if the session was not a member. The last member moves to the free position, so this is O(1). */
  leave(subscriber: Subscriber): boolean {
    const position = this.positions.get(subscriber)
    if (position === undefined) return false
    this.positions.delete(subscriber)
    this.memberships.add(subscriber, -1)
    const gone = this.members[position]
    invariant(gone?.subscriber === subscriber, "a shared group knows the position of each member")
    const last = this.members.pop()
    if (last !== undefined && last !== gone) {
      this.members[position] = last
      this.positions.set(last.subscriber, position)
    }
    gone.release()
    if (this.favourite === subscriber) this.favourite = undefined
    this.queues.left(this.key, subscriber)
    return true
  }

  /**
   * Returns the route of the member that gets the message, or that of the queue. Undefined: there is no member, or
   * another node gets the message.
   */
  pick(message: Message): Route | undefined {
    if (this.elsewhere?.takes(message) === true) return undefined
    const member = this.queue?.holdsBack(message) === true ? undefined : this.queues.memberFor(this, message)
    return member ?? this.queues.entrance(this.key)
  }

  /** Counts the connected members and stops at `enough`. The cost grows with the number of disconnected members. */
  connectedCount(enough = Infinity): number {
    let count = 0
    for (const { subscriber } of this.members) if (subscriber.connected && ++count >= enough) break
    return count
  }

  pickConnected(message: Message, accepts?: Accepts): Route | undefined {
    const count = this.members.length
    if (count === 0) return undefined
    switch (this.strategy) {
      case "round_robin":
      case "local": { // Prefers this node to others. Within a node it is like round_robin.
        const position = this.nextConnected(this.turn, message, accepts)
        if (position < 0) return undefined
        this.turn = position + 1
        return this.members[position]
      }
      case "random":
        return this.members[this.randomConnected(message, accepts)]
      case "hash_clientid":
        return this.members[this.nextConnected(hash(message.publisher) % count, message, accepts)]
      case "hash_topic":
        return this.members[this.nextConnected(hash(message.topic) % count, message, accepts)]
      case "sticky": {
        const favourite = this.favourite === undefined
          ? undefined
          : this.members[this.positions.get(this.favourite) ?? -1]
        if (isAvailable(favourite, message, accepts)) return favourite
        const route = this.members[this.randomConnected(message, accepts)]
        if (route !== undefined) this.favourite = route.subscriber
        return route
      }
    }
  }

  /**
   * Returns the position of the first connected member from `start` on. The search continues at the beginning of the
   * list. Returns -1 if no member is connected. The cost grows with the number of disconnected members.
   */
  private nextConnected(start: number, message: Message, accepts: Accepts | undefined): number {
    const members = this.members
    const count = members.length
    for (let step = 0, position = start >= count ? start % count : start; step < count; step++) {
      if (isAvailable(members[position], message, accepts)) return position
      if (++position === count) position = 0
    }
    return -1
  }

  private randomConnected(message: Message, accepts: Accepts | undefined): number {
    const count = this.members.length
    for (let draw = 0; draw < randomDraws; draw++) {
      const position = Math.floor(this.random() * count)
      if (isAvailable(this.members[position], message, accepts)) return position
    }
    return this.nextConnected(Math.floor(this.random() * count), message, accepts)
  }
}

const isAvailable = (member: Route | undefined, message: Message, accepts: Accepts | undefined): boolean =>
  member !== undefined && member.subscriber.connected && (accepts === undefined || accepts(member, message))

/**
 * FNV-1a over UTF-16 units. The high bits are mixed into the low bits, because the callers use the remainder. Never
 * negative.
 */
const hash = (text: string): number => {
  let h = fnv1a(text)
  h = Math.imul(h ^ (h >>> 15), 0x85ebca6b)
  return (h ^ (h >>> 13)) >>> 0
}
