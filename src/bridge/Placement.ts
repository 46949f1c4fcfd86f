// Says which node of a cluster runs a bridge. Invariant: while all nodes see each other, one node runs each bridge.
import { Effect } from "effect"

export interface Placement {
  /** The node that has to run the bridge. Undefined: no node has the bridge in its settings, or nobody knows yet. */
  nodeOf(bridge: string): string | undefined
  runsHere(bridge: string): boolean
  /** `changed` is called when the results may have changed. */
  follow(changed: () => void): void
  /** The settings of this node have these bridges. Finishes when the other functions can be called. */
  offer(bridges: ReadonlyArray<string>): Effect.Effect<void>
}

/** For a node without a cluster. */
export const onThisNode = (node: string): Placement => {
  let offered: ReadonlyArray<string> = []
  return {
    nodeOf: (bridge) => offered.includes(bridge) ? node : undefined,
    runsHere: (bridge) => offered.includes(bridge),
    follow: () => {},
    offer: (bridges) => Effect.sync(() => void (offered = bridges))
  }
}
