// The key by which the API finds the receipts of a node. It loads no code.
import { Context } from "effect"
import { invariant } from "../../base/std/invariant.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import type { Publishers } from "./Publishers.ts"
import type { Receipts, ReceiptsNeeds } from "./Receipts.ts"
import type { ReceiptSync } from "./ReceiptSync.ts"
import type { Denials } from "./replies/Denials.ts"
import type { Turns } from "./Turns.ts"

export interface NodeReceipts {
  readonly node: ReceiptsNeeds & Parts<"groups" | "reads" | "router" | "topics">
  readonly receipts: Receipts
  readonly publishers: Publishers
  readonly denials: Denials
  readonly turns: Turns
  /** Undefined without a cluster. */
  sync?: ReceiptSync
}

export class ReceiptsService extends Context.Service<ReceiptsService, NodeReceipts>()("emqttd/Receipts") {}

export const receiptsOn = ({ extensions }: Parts<"extensions">): NodeReceipts => {
  const found = extensions.get(ReceiptsService)
  invariant(found !== undefined, "each node has restored its receipts")
  return found
}
