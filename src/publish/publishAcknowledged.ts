// Publishes a message and reports when it is safe. That is the moment at which a client would get PUBACK or PUBREC. For
// publishers without a socket, such as the HTTP API.
// Invariant: a message with QoS 1 or 2 is acknowledged after the store has committed it and the other nodes have it. If
// the store fails first, the message is withdrawn and refused.
import type { Decision } from "../access/rules/Rule.ts"
import type { Message, Recorded } from "../mqtt/Message.ts"
import { ReasonCode } from "../mqtt/ReasonCode.ts"
import type { Scheduler, Task } from "../otp/Scheduler.ts"
import type { Forward } from "../router/Forward.ts"
import type { Journal, Waiter } from "../store/Journal.ts"
import type { PublishQueue } from "./PublishQueue.ts"

export interface Acknowledgement {
  /** The reason code that PUBACK would have. */
  readonly reasonCode: number
  /** How many sessions of this node and how many other nodes got the message. */
  readonly receivers: number
  /** The access rule that refused the message. */
  readonly denied: Decision | undefined
  /** The quota or limit that refused the owner of the message. */
  readonly quota?: string
}

export interface AcknowledgedParts {
  readonly journal: Pick<Journal, "committed" | "failing" | "isFull" | "wait" | "withdraw">
  readonly scheduler: Pick<Scheduler, "enqueue">
}

/** Call this in a turn of the scheduler. `acknowledged` is called exactly once, now or in a later turn. */
export const publishAcknowledged = (
  parts: AcknowledgedParts,
  queue: PublishQueue,
  message: Message,
  acknowledged: (acknowledgement: Acknowledgement) => void
): void =>
  queue.push(message, ({ batch, denied, forward, quota, reasonCode, receivers, recorded }) => {
    const acknowledgement = { reasonCode, receivers, denied }
    if (quota !== undefined) return acknowledged({ ...acknowledgement, quota })
    // A publisher of retained messages with QoS 0 waits only while the store has no room.
    const waitsFor = message.qos > 0 || parts.journal.isFull ? batch : 0
    if (forward === null && waitsFor <= parts.journal.committed) return acknowledged(acknowledgement)
    new Waiting(parts, acknowledgement, waitsFor, forward, recorded, acknowledged).run()
  })

class Waiting implements Task, Waiter {
  private readonly parts: AcknowledgedParts
  private readonly acknowledgement: Acknowledgement
  private batch: number
  private forward: Forward | null
  private readonly recorded: Recorded | undefined
  private readonly acknowledged: (acknowledgement: Acknowledgement) => void
  private isQueued = false
  private isOver = false

  constructor(
    parts: AcknowledgedParts,
    acknowledgement: Acknowledgement,
    batch: number,
    forward: Forward | null,
    recorded: Recorded | undefined,
    acknowledged: (acknowledgement: Acknowledgement) => void
  ) {
    this.parts = parts
    this.acknowledgement = acknowledgement
    this.batch = batch
    this.forward = forward
    this.recorded = recorded
    this.acknowledged = acknowledged
    forward?.wait(this)
  }

  /** The store has committed or failed, or all other nodes have responded. */
  wake(): void {
    if (this.isQueued || this.isOver) return
    this.isQueued = true
    this.parts.scheduler.enqueue(this)
  }

  run(): void {
    this.isQueued = false
    if (this.isOver) return
    const { journal } = this.parts
    if (this.forward?.settled === true) {
      // This node has stored the message for a node that did not respond.
      this.batch = Math.max(this.batch, this.forward.batch)
      this.forward = null
    }
    const isCommitted = this.batch <= journal.committed
    if (isCommitted && this.forward === null) return this.finish(this.acknowledgement)
    if (isCommitted) return
    if (journal.failing === null) return journal.wait(this)
    if (this.recorded !== undefined) journal.withdraw(this.recorded)
    this.finish({ reasonCode: ReasonCode.QuotaExceeded, receivers: 0, denied: undefined })
  }

  private finish(acknowledgement: Acknowledgement): void {
    this.isOver = true
    this.acknowledged(acknowledgement)
  }
}
