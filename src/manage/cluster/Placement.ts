// Places work that only one node of a cluster may do, such as a bridge.
import type { Effect } from "effect"

/** Says which node of a cluster runs a bridge. While all nodes see each other, one node runs each bridge. */
export interface Placement {
  /** The node that has to run the bridge. Undefined: no node has the bridge in its settings, or nobody knows yet. */
  nodeOf(bridge: string): string | undefined
  runsHere(bridge: string): boolean
  /** `changed` is called when the results may have changed. */
  follow(changed: () => void): void
  /** The settings of this node have these bridges. Finishes when the other functions can be called. */
  offer(bridges: ReadonlyArray<string>): Effect.Effect<void>
}
