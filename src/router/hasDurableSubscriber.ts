// Says whether a message with QoS 1 or 2 needs the store of this node. It is asked only while a store is failing.
import type { Matches } from "./Matches.ts"
import type { Route } from "./Route.ts"

const isDurable = ({ qos, subscriber }: Route): boolean => qos > 0 && (subscriber.durable ?? null) !== null

/** A shared group counts if any of its members is durable, or if its queue is stored. */
export const hasDurableSubscriber = ({ groups, routes }: Pick<Matches, "groups" | "routes">): boolean =>
  routes.some(isDurable) || groups.some((group) => group.queue?.isStored === true || group.routes.some(isDurable))
