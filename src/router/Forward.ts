// A Forward stands for the other nodes that a message with QoS 1 or 2 went to. The acknowledgement of the message waits
// for the Forward, which the cluster makes. Invariant: a Forward is settled once. By then, each of these nodes has the
// message, or this node has stored a copy for that node.

export interface ForwardWaiter {
  wake(): void
}

export class Forward {
  /** How many nodes have not responded yet. */
  open = 0
  /** The batch of the journal that stores the message for a node that did not respond. 0: there is none. */
  batch = 0
  private waiter: ForwardWaiter | undefined = undefined

  get settled(): boolean {
    return this.open === 0
  }

  /** Wakes `waiter` once, when all nodes have responded. */
  wait(waiter: ForwardWaiter): void {
    this.waiter = waiter
  }

  /** One node has the message, or this node has stored it for that node in `batch`. */
  settle(batch = 0): void {
    if (batch > this.batch) this.batch = batch
    if (--this.open > 0) return
    this.waiter?.wake()
    this.waiter = undefined
  }
}
