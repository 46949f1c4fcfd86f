// The subscribers of one topic. The RouteTable makes it, the TopicName keeps it, and the packet path reads it.
// Invariant: while `table` is set, this is what that table would return now. After `table` is cleared, the result is
// empty, so that an unused topic keeps no session in memory.
import type { Route } from "./Route.ts"
import type { SharedGroup } from "./SharedGroup.ts"

export const noRoutes: ReadonlyArray<Route> = []
export const noGroups: ReadonlyArray<SharedGroup> = []

export class Matches {
  /** One for each session with a normal subscription. The array never changes: read the field once, then iterate. */
  routes: ReadonlyArray<Route>
  /** The same without "$local/" subscriptions, for messages from other nodes. */
  forwardedRoutes: ReadonlyArray<Route>
  /** One member of each group gets the message. */
  groups: ReadonlyArray<SharedGroup>
  /** The table that made this result. Undefined: the result is not valid any more. */
  table: object | undefined

  constructor(routes: ReadonlyArray<Route>, groups: ReadonlyArray<SharedGroup>, table: object) {
    this.routes = this.forwardedRoutes = routes
    this.groups = groups
    this.table = table
  }

  /** Only the table calls this. */
  invalidate(): void {
    this.table = undefined
    this.routes = this.forwardedRoutes = noRoutes
    this.groups = noGroups
  }
}

const isDurable = ({ qos, subscriber }: Route): boolean => qos > 0 && (subscriber.durable ?? null) !== null

/**
 * Says whether a message with QoS 1 or 2 needs the store of this node. It is asked only while a store is failing. A
 * shared group counts if any of its members is durable, or if its queue is stored.
 */
export const hasDurableSubscriber = ({ groups, routes }: Pick<Matches, "groups" | "routes">): boolean =>
  routes.some(isDurable) || groups.some((group) => group.queue?.isStored === true || group.routes.some(isDurable))
