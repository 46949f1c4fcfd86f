// The members of one shared group on this node, and the sum of their limits. Unlike the router, it also counts a session
// that is on its way to another node. Plain state of one GroupQueue.
import type { Route, Subscriber } from "../../router/Route.ts"
import type { SessionServices } from "../SessionServices.ts"
import { isMember, isSession } from "./Member.ts"

export class Members {
  /** The sums of `queue.capacity` and `queue.max_bytes`. */
  capacity = 0
  maxBytes = 0
  /** True if some member had a durable subscription. */
  hadDurable = false
  /** Each member with its filter, as its client wrote it. */
  private readonly filters = new Map<Subscriber, string>()
  private readonly services: SessionServices

  constructor(services: SessionServices) {
    this.services = services
  }

  get all(): Iterable<Subscriber> {
    return this.filters.keys()
  }

  get isEmpty(): boolean {
    for (const [member, topicFilter] of this.filters) if (isMember(member, topicFilter)) return false
    return true
  }

  /** Undefined: the session has ended or has unsubscribed, or it never was a member. */
  filterOf(member: Subscriber): string | undefined {
    const topicFilter = this.filters.get(member)
    return topicFilter !== undefined && isMember(member, topicFilter) ? topicFilter : undefined
  }

  add({ qos, subscriber, topicFilter }: Route): void {
    if (!this.filters.has(subscriber)) this.count(subscriber, 1)
    this.filters.set(subscriber, topicFilter)
    if (qos > 0 && (subscriber.durable ?? null) !== null) this.hadDurable = true
  }

  delete(member: Subscriber): void {
    if (this.filters.delete(member)) this.count(member, -1)
  }

  private count(member: Subscriber, sign: 1 | -1): void {
    const { capacity, maxBytes } = (isSession(member) ? member.services : this.services).settings.queue
    this.capacity += sign * capacity
    this.maxBytes += sign * maxBytes
  }
}
