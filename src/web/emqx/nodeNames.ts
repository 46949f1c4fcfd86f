// The workers of this node are members of the cluster, but callers of EMQX's endpoints see them as one node.
import type { AdminNode } from "../../admin/AdminNode.ts"
import { nodeOfWorker } from "../../config/workerSettings.ts"

/** Returns the node name for the name of a cluster member. Workers of other nodes keep their own names. */
export type NodeNames = (name: string) => string

export const nodeNames = (node: AdminNode): NodeNames => {
  const others = node.broker.clusteredNode?.otherNodes.workers ?? []
  const workers = new Set(others.length === 0 ? [] : [node.name, ...others])
  return (name) => (workers.has(name) ? nodeOfWorker(name) : undefined) ?? name
}
