// The request by which a node asks its peers for their costs of a change.
import { Effect } from "effect"
import { requestKind } from "../../cluster/requests/RequestKind.ts"
import type { Parts } from "../server/NodeParts.ts"
import type { CountingNode, RecordChange } from "./Change.ts"
import type { Cost } from "./schemas.ts"

export const costsRequest = requestKind<RecordChange, ReadonlyArray<Cost>>("costs of a change", {
  limitMillis: 3_000,
  maxForPeer: 16
})

export const serveCosts = (node: CountingNode & Parts<"clusteredNode">) =>
  node.clusteredNode?.requests.serve(
    costsRequest,
    async (change) => Effect.runPromise((await import("./costsOf.ts")).costsOf(node, change))
  )
