// A handler calls this before it uses behaviour that is new in this release (cluster/membership/ClusterVersion.ts).
import { Effect } from "effect"
import { refuse, type Refused } from "../errors.ts"
import type { Parts } from "../server/NodeParts.ts"

/** `what` names the behaviour, such as "a note". A node without a cluster has the current version. */
export const requireVersion = Effect.fnUntraced(function* (
  { clusteredNode }: Parts<"clusteredNode">,
  what: string,
  options?: { readonly isDryRun: boolean }
): Effect.fn.Return<void, Refused> {
  const obstacle = clusteredNode && (yield* clusteredNode.version.obstacleTo(what, options))
  if (obstacle !== undefined) return yield* refuse(obstacle)
})
