// Returns the retained messages that match a filter, one at a time, for a new subscription.
// Invariant: a message that stays retained while the cursor is in use is returned exactly once. A message stored after
// the cursor was created is never returned, because the subscription delivers it. Expired messages are not returned.
import type { Message } from "../mqtt/Message.ts"
import type { RetainedNode } from "./RetainedNode.ts"
import { RetainedWalk } from "./RetainedWalk.ts"

/** The part of a cursor that a session uses. */
export type RetainedReading = Pick<RetainedCursor, "done" | "next">

export const nothingRetained: RetainedReading = { done: true, next: () => undefined }

export class RetainedCursor {
  private readonly walk: RetainedWalk
  private readonly newest: number
  private readonly clock: () => number

  /** Use RetainedTree.cursor to create one. */
  constructor(root: RetainedNode, filter: string, newest: number, clock: () => number) {
    this.walk = new RetainedWalk(root, filter)
    this.newest = newest
    this.clock = clock
  }

  /** True when no message is left. */
  get done(): boolean {
    return this.walk.done
  }

  /**
   * Returns the next message. Undefined means that none is left (`done`), or that `maximumSteps` nodes had no message:
   * then continue in another turn. A filter such as "+/+/x" may visit many nodes before it finds a message, about 50 ns
   * each.
   */
  next(maximumSteps = Infinity): Message | undefined {
    const walk = this.walk
    for (let step = 0; step < maximumSteps; step++) {
      const node = walk.step()
      if (node === undefined) {
        if (walk.done) return undefined
        continue
      }
      const message = node.message
      if (message === undefined || message.sequence > this.newest) continue
      // [MQTT5-3.3.2-5]
      if (node.expiresAt !== 0 && node.expiresAt <= this.clock()) continue
      return message
    }
    return undefined
  }
}
