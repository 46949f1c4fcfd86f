// Waits until the linked nodes have this node's latest changes of replicated records. A link keeps the order of its
// frames, so a round trip after the changes is enough. A node that does not respond in time gets them later.
import { requestKind } from "../../cluster/requests/RequestKind.ts"
import type { ClusteredNode } from "./ClusteredNode.ts"

export const recordsBarrier = requestKind<undefined, boolean>("records barrier", {
  limitMillis: 2_000,
  maxDelayMillis: 0
})

export const awaitReplicas = async (node: ClusteredNode | undefined): Promise<void> => {
  if (node === undefined) return
  await Promise.all(Array.from(node.links.peers.keys(), (peer) => node.requests.ask(recordsBarrier, peer, undefined)))
}
