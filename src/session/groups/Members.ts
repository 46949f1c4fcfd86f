// The members of one shared group on this node, and the limits that its queue has besides theirs. Unlike the router, it
// also counts a session that is on its way to another node. Plain state of one GroupQueue.
import type { Route, Subscriber } from "../../router/Route.ts"
import type { SessionServices } from "../SessionServices.ts"
import { isMember, servicesOf } from "./Member.ts"

export interface Limits {
  capacity: number
  maxBytes: number
}

export interface Member {
  /** The route forgets its subscriber when it leaves the router. */
  readonly subscriber: Subscriber
  readonly route: Route
  readonly services: Pick<SessionServices, "settings">
}

const isCurrent = ({ route, subscriber }: Member): boolean => isMember(subscriber, route.topicFilter)

export class Members {
  /** The members on other nodes add these limits. */
  readonly elsewhere: Limits = { capacity: 0, maxBytes: 0 }
  /** A line may always hold this much. So a restart or a lost member drops nothing that was acknowledged. */
  readonly floor: Limits = { capacity: 0, maxBytes: 0 }
  /** True if some member had a durable subscription. */
  hadDurable = false
  private readonly members = new Map<Subscriber, Member>()
  private listed: ReadonlyArray<Member> | null = null
  private readonly services: SessionServices

  constructor(services: SessionServices) {
    this.services = services
  }

  get all(): Iterable<Subscriber> {
    return this.members.keys()
  }

  get list(): ReadonlyArray<Member> {
    return this.listed ??= [...this.members.values()]
  }

  get isEmpty(): boolean {
    for (const member of this.members.values()) if (isCurrent(member)) return false
    return true
  }

  get hasAbsent(): boolean {
    return this.list.some((member) => !member.subscriber.connected && isCurrent(member))
  }

  /** Undefined: the session has ended or has unsubscribed, or it never was a member. */
  filterOf(subscriber: Subscriber): string | undefined {
    const member = this.members.get(subscriber)
    return member !== undefined && isCurrent(member) ? member.route.topicFilter : undefined
  }

  add(route: Route): void {
    const { qos, subscriber } = route
    this.members.set(subscriber, { subscriber, route, services: servicesOf(subscriber, this.services) })
    this.listed = null
    if (qos > 0 && (subscriber.durable ?? null) !== null) this.hadDurable = true
  }

  delete(subscriber: Subscriber): void {
    this.members.delete(subscriber)
    this.listed = null
  }

  areHalfFilledBy({ bytes, size }: { readonly bytes: number; readonly size: number }): boolean {
    return 2 * size >= this.sum("capacity") || 2 * bytes >= this.sum("maxBytes")
  }

  /** Adds up the limits of the members on all nodes. */
  sum(limit: keyof Limits): number {
    return this.list.reduce((all, { services }) => all + services.settings.queue[limit], this.elsewhere[limit])
  }

  raiseFloor(messages: number, bytes: number): void {
    const { floor } = this
    floor.capacity = Math.max(floor.capacity, messages)
    floor.maxBytes = Math.max(floor.maxBytes, bytes)
  }
}
