// Decides if this node may change the records that all nodes share, such as stored settings, users and access rules.
import { Effect } from "effect"
import { Refused } from "../faults.ts"
import type { ManagedNode } from "./ManagedNode.ts"

export const notWritableBecause = ({ catchUp, clusteredNode, services }: ManagedNode): string | undefined => {
  if (catchUp.closedBecause !== undefined) return `Changes are refused, because ${catchUp.closedBecause}.`
  if (clusteredNode === undefined || services.settings.cluster.minority !== "refuse") return undefined
  const { membership, routes } = clusteredNode
  // A node that has restarted during a split knows the other side only from its store.
  const members = 1 + [...routes.others()].filter((name) => membership.status(name) !== "left").length
  const seen = new Set([membership.self, ...membership.present]).size
  return membership.seesMajority && seen * 2 > members
    ? undefined
    : `This node sees no majority of its cluster, and cluster.minority is "refuse". Make the change on another node.`
}

export const requireWritable = (node: ManagedNode): Effect.Effect<void, Refused> =>
  Effect.suspend(() => {
    const message = notWritableBecause(node)
    return message === undefined ? Effect.void : new Refused({ message, code: "cannot_apply" })
  })
