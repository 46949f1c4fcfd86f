// Combines what the nodes of a cluster, or the workers of a node, know about the bridges. Each node lists all bridges
// of its settings. Only the node that runs a bridge knows the bridge's state. After a split of the cluster two nodes
// may run a bridge. Then the list has both. Pure.
import type { BridgesList, ListedBridge } from "../bridgesApi.ts"
import type { All, NodeAnswer } from "../../manage/combining.ts"

export const combinedBridges = (all: All<BridgesList>): BridgesList => {
  const names = new Set(all.flatMap(({ bridges }) => bridges.map(({ name }) => name)))
  return {
    node: all[0].node,
    bridges: [...names].flatMap((name) => {
      const known = all.flatMap(({ bridges, node }) =>
        bridges.filter((bridge) => bridge.name === name).map((bridge) => ({ bridge, runsIt: bridge.node === node }))
      )
      const running = known.filter(({ runsIt }) => runsIt)
      return (running.length === 0 ? known.slice(0, 1) : running).map(({ bridge }) => bridge)
    })
  }
}

/** The answer of the node that runs the bridge. */
export const bridgeWhereItRuns = (all: All<NodeAnswer<ListedBridge>>): ListedBridge =>
  (all.find(({ answer, node }) => answer.node === node) ?? all[0]).answer
