// Decides if this node may change the records that all nodes share, such as stored settings, users and access rules.
import { Effect } from "effect"
import { isInMinority } from "../cluster/ClusteredNode.ts"
import { Refused } from "../errors.ts"
import type { ManagedNode } from "./ManagedNode.ts"

export const notWritableBecause = ({ catchUp, clusteredNode, services }: ManagedNode): string | undefined => {
  if (catchUp.closedBecause !== undefined) return `Changes are refused, because ${catchUp.closedBecause}.`
  if (clusteredNode === undefined || services.settings.cluster.minority !== "refuse") return undefined
  if (!isInMinority(clusteredNode)) return undefined
  return `This node sees no majority of its cluster, and cluster.minority is "refuse". Make the change on another node.`
}

export const requireWritable = (node: ManagedNode): Effect.Effect<void, Refused> =>
  Effect.suspend(() => {
    const message = notWritableBecause(node)
    return message === undefined ? Effect.void : new Refused({ message, code: "cannot_apply" })
  })
