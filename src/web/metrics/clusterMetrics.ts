// Collects the metrics of all nodes, for EMQX's parameter `mode`. Workers of other nodes keep their own names.
import type { ProcessMetrics } from "../../manage/metrics/api.ts"
import { type ManagedNode, nodeName } from "../../manage/server/ManagedNode.ts"
import { askMembers } from "../../manage/server/OtherNodes.ts"
import { combineFamilies, type Family } from "../../metrics/Family.ts"
import { nodeNames } from "../emqx/nodeNames.ts"

/** `own` are the metrics of this node. A node that does not respond is left out. */
export const clusterMetrics = async (
  node: ManagedNode,
  own: ReadonlyArray<Family>
): Promise<ReadonlyMap<string, ReadonlyArray<Family>>> => {
  const nodes = node.clusteredNode?.otherNodes
  const others = nodes?.members().filter((name) => !nodes.workers.includes(name) && !nodes.isDead(name)) ?? []
  const { responses } = await askMembers<ProcessMetrics>(nodes, others, "/api/v1/metrics")
  const byNode = new Map([[nodeNames(node)(nodeName(node)), own]])
  for (const { response, node: name } of responses) byNode.set(name, response.families)
  return byNode
}

/** Adds up the metrics of several nodes. */
export const sumOfNodes = (all: Iterable<ReadonlyArray<Family>>): ReadonlyArray<Family> =>
  combineFamilies([...all].map((families, index) => ({ worker: index + 1, families })))
