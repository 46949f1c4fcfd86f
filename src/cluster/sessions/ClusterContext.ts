// The parts of a node that ownership, moves and repair all use. app/cluster/startTakeover.ts makes this record once.
import type { Sessions } from "../../broker/session/Sessions.ts"
import type { Journal } from "../../store/Journal.ts"
import type { Bus, Members } from "../Bus.ts"
import type { HybridClock } from "../HybridClock.ts"
import type { Machines } from "../membership/Machines.ts"
import type { PeerRequests } from "../requests/PeerRequests.ts"

export interface ClusterContext {
  readonly bus: Bus
  readonly requests: PeerRequests
  readonly members: Members
  readonly machines: Machines
  readonly sessions: Sessions
  readonly journal: Journal
  /** Makes tokens. */
  readonly clock: HybridClock
  /** ms since 1970. */
  readonly now: () => number
  /** The longest time that a CONNECT waits for its claim. */
  readonly claimMillis: number
  /** The longest time between two steps of the other node in a move. */
  readonly moveMillis: number
  /** Nodes may take this many times as long as usual (config/crowding.ts). */
  readonly slowdown: number
  /** True if this node was started with addresses of other nodes. */
  readonly expectsPeers: () => boolean
}

export interface PostingContext extends ClusterContext {
  /** Runs the task in a turn of the cluster. */
  readonly post: (task: () => void) => void
}
