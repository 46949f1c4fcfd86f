// The members of one shared group on other nodes, as the group here sees them. Implemented by the cluster.
import type { Message } from "../mqtt/Message.ts"
import type { Route } from "./Route.ts"

/** A group with members on other nodes calls this interface for every message. */
export interface GroupElsewhere {
  /**
   * Returns the member of this node that gets the message. Undefined: no member gets it, or a member on another node
   * does. `RemoteRoutes.publish` sends it there.
   */
  pick(message: Message): Route | undefined
  /** A member here has not acknowledged the message. Returns true if a connected member on another node gets it. */
  redispatch(message: Message): boolean
}
