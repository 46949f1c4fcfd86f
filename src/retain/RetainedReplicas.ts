// Tells other nodes about changes of retained messages. Declared here and implemented by the cluster (floor 3). A node
// without a cluster has none.
// Invariant: the retainer reports each accepted change in the publisher's turn, before the journal records it.
import type { Message } from "../mqtt/Message.ts"

export interface RetainedReplicas {
  /**
   * A message was accepted to be retained, or to delete the retained one if its payload is empty. This includes
   * messages from other nodes; the cluster recognises those by their object.
   */
  taken(message: Message): void
  /** The message expired on this node. It expires on the other nodes as well. */
  expired(topic: string): void
}
