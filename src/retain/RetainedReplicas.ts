// Tells other nodes about changes of retained messages. Declared here and implemented by the cluster (floor 3). A node
// without a cluster has none.
// Invariant: the retainer reports each accepted change in the publisher's turn, before the journal records it.
import type { Message } from "../mqtt/Message.ts"

export interface RetainedReplicas {
  /**
   * The retainer has accepted a message. An empty payload deletes the retained message. Messages from other nodes are
   * reported too. The cluster recognises those by object identity.
   */
  taken(message: Message): void
  /** The message expired on this node. It expires on the other nodes as well. */
  expired(topic: string): void
}
