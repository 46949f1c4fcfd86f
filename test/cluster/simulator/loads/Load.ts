// A load uses one more feature of the broker during a run, and checks its promises. Run.ts calls its functions.
import type { Finding } from "../check.ts"
import type { Fault } from "../modes.ts"

export interface Load {
  /** The cluster has formed, and all clients are connected. */
  readonly begin?: () => Promise<void>
  /** The fault begins within `millis`. */
  readonly beforeFault?: (millis: number, fault: Fault) => void
  /** All faults so far are over, and the cluster is at rest. */
  readonly afterFault?: () => Promise<void>
  /** Why the cluster is not at rest, or undefined. */
  readonly unrest?: () => string | undefined
  /** No fault and no message of the other clients follows. */
  readonly end?: () => Promise<void>
  readonly check?: () => ReadonlyArray<Finding>
}
