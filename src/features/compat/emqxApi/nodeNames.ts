// The workers of this node are members of the cluster, but HTTP clients of EMQX's endpoints see them as one node.
import { nodeOfWorker } from "../../../config/workerSettings.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"

/** Returns the node name for the name of a cluster member. Workers of other nodes keep their own names. */
export type NodeNames = (name: string) => string

export const nodeNames = ({ clusteredNode }: Parts<"clusteredNode">): NodeNames => {
  const nodes = clusteredNode?.otherNodes
  const workers = new Set(nodes === undefined || nodes.workers.length === 0 ? [] : [nodes.self, ...nodes.workers])
  return (name) => (workers.has(name) ? nodeOfWorker(name) : undefined) ?? name
}
