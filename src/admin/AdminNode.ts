// The interface between the management API and the node. app/admin/adminNode.ts implements it, and webHandler.ts calls
// it.
// Invariant: a request that only reads never waits for an actor, and no actor waits for such a request.
import type { InSlices } from "../manage/server/pageAnswer.ts"
import type { CallerRole } from "../manage/Caller.ts"
import type { ManagedNode } from "../manage/server/ManagedNode.ts"

export interface AdminNode {
  readonly broker: ManagedNode
  /** True if this role may read the payloads of all topics. */
  readonly showsPayloads: (role: CallerRole) => boolean
  /** Runs the long work of a request without holding the event loop. */
  readonly inSlices: InSlices
  /** The name of the node. */
  readonly name: string
}
