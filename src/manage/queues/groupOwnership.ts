// Decides what a tenant may do with the queue of a shared group. The members decide, because the operator's services
// can subscribe to a tenant's topics too. A tenant sees a queue if it has a member, and changes it if it has all members.
import { Effect } from "effect"
import { sumOf } from "../../base/std/collections.ts"
import type { QueueStatus } from "../../broker/session/groups/Groups.ts"
import { refuse } from "../errors.ts"
import type { Scope } from "../Scope.ts"
import type { Parts } from "../server/NodeParts.ts"
import { askMembers } from "../server/OtherNodes.ts"

const ownMembers = (scope: Scope, { members }: QueueStatus): number =>
  [...members.all].filter(({ clientId }) => scope.has(clientId)).length

/** The members on this node suffice, because a queue moves to a node that has one. */
export const seesQueue = (scope: Scope, queue: QueueStatus): boolean =>
  !scope.isConfined || ownMembers(scope, queue) > 0

/** Routes do not name the members on other nodes, so this asks for them. A member that no node confirms is foreign. */
export const requireAllMembers = Effect.fnUntraced(
  function* (node: Parts<"clusteredNode">, scope: Scope, queue: QueueStatus) {
    if (!scope.isConfined || ownMembers(scope, queue) >= queue.counts.all) return
    const nodes = node.clusteredNode?.otherNodes
    const query = new URLSearchParams({ topic_filter: scope.shownFilter(queue.key), limit: "1" })
    const { missing, responses } = yield* Effect.promise(() =>
      askMembers<{ total: number }>(nodes, nodes?.members() ?? [], `/api/v1/subscriptions?${query}`, scope.tenant)
    )
    if (ownMembers(scope, queue) + sumOf(responses, ({ response }) => response.total) >= queue.counts.all) return
    return yield* refuse(
      missing.length === 0
        ? "the group has members outside the tenant, so only the operator may delete its messages"
        : "a node has not responded, so the members of the group are unknown. Try again later."
    )
  }
)
