// The messages of one publisher without a socket: a will, `$SYS`, the HTTP API or a message rule. A message is usually
// published at once. If a step needs time for its result, this message and the next ones wait here in their order.
// Other publishers do not wait. Invariant: the queue is bounded; when it is full, the newest message is refused and
// counted.
import type { Scheduler, Task } from "../../base/otp/Scheduler.ts"
import { invariant } from "../../base/std/invariant.ts"
import type { Counters } from "../../metrics/Counters.ts"
import type { Message } from "../../mqtt/Message.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import type { Journal, Waiter } from "../../store/Journal.ts"
import { AckWait } from "./AckWait.ts"
import { whenHookDecides } from "./MessageHooks.ts"
import { later, type Publish, type PublishResult, refusedWith, whenDecided } from "./publish.ts"
import type { Source } from "./Source.ts"

export interface PublishQueueParts {
  readonly publish: Publish
  readonly scheduler: Pick<Scheduler, "enqueue">
  readonly counters: Pick<Counters, "messages_refused_publish_queue_full_total" | "rule_answers_awaited_total">
}

interface Waiting {
  readonly message: Message
  /** Called once, with the result of the message. Read the result at once. */
  readonly onResult: (result: PublishResult) => void
}

const full = refusedWith(ReasonCode.QuotaExceeded)
/** A defect has lost the message. */
const failed = refusedWith(ReasonCode.UnspecifiedError)
const ignore = () => {}

export class PublishQueue implements Task {
  private readonly parts: PublishQueueParts
  private readonly source: Source
  private readonly capacity: number
  private readonly waiting: Array<Waiting> = []

  /** `capacity`: how many messages may wait. */
  constructor(parts: PublishQueueParts, source: Source, capacity: number) {
    this.parts = parts
    // Hooks identify a waiting publisher by its source.
    this.source = { ...source }
    this.capacity = capacity
  }

  get size(): number {
    return this.waiting.length
  }

  push(message: Message, onResult: (result: PublishResult) => void = ignore): void {
    if (this.waiting.length === 0) {
      const result = this.parts.publish(message, this.source)
      if (result !== later) return onResult(result)
      this.waiting.push({ message, onResult })
      return this.fetch()
    }
    if (this.waiting.length < this.capacity) {
      this.waiting.push({ message, onResult })
      return
    }
    this.parts.counters.messages_refused_publish_queue_full_total++
    onResult(full)
  }

  /** Publishes the first message again, because the result for it has arrived. */
  run(): void {
    const [first] = this.waiting
    if (first === undefined) return
    let result = failed
    try {
      result = this.parts.publish(first.message, this.source)
    } finally {
      // A defect loses only this message. The others are still published.
      if (result === later) this.fetch()
      else {
        this.next()
        first.onResult(result)
      }
    }
  }

  private fetch(): void {
    const { counters, publish, scheduler } = this.parts
    const again = () => scheduler.enqueue(this)
    if (whenHookDecides(publish.hooks, this.source, again) !== undefined) return
    counters.rule_answers_awaited_total++
    whenDecided(publish, this.source, again)
  }

  private next(): void {
    this.waiting.shift()
    this.source.permissions?.settle()
    if (this.waiting.length > 0) this.parts.scheduler.enqueue(this)
  }
}

// --- acknowledgements ------------------------------------------------------------------------------------------------
// Publishes a message and reports when it is safe. That is the moment at which a client would get PUBACK or PUBREC. For
// publishers without a socket, such as the HTTP API.
// A message with QoS 1 or 2 is acknowledged after the store has committed it and the other nodes have it. If
// the store fails first, the message is withdrawn if possible, and refused.

export interface Acknowledgement
  extends Pick<PublishResult, "denied" | "isUndecided" | "quota" | "reasonCode" | "receivers"> {
  /** True if the store has failed, but the message may still be delivered. */
  readonly isInDoubt?: boolean
}

/** The code for a publisher outside the broker. 0x97 would promise that the message is not delivered later. */
export const reportedCode = ({ isInDoubt, reasonCode }: Acknowledgement): number =>
  isInDoubt === true ? ReasonCode.UnspecifiedError : reasonCode

export interface AcknowledgedParts {
  readonly journal: Pick<Journal, "admission" | "committed" | "failing" | "wait" | "withdraw">
  readonly scheduler: Pick<Scheduler, "enqueue">
}

/** Call this in a turn of the scheduler. `acknowledged` is called exactly once, now or in a later turn. */
export const publishAcknowledged = (
  parts: AcknowledgedParts,
  queue: PublishQueue,
  message: Message,
  acknowledged: (acknowledgement: Acknowledgement) => void
): void =>
  queue.push(message, ({ denied, isUndecided, quota, reasonCode, receivers, wait }) => {
    const acknowledgement = { reasonCode, receivers, denied }
    if (isUndecided) return acknowledged({ ...acknowledgement, isUndecided })
    if (quota !== undefined) return acknowledged({ ...acknowledgement, quota })
    // A publisher of retained messages with QoS 0 waits only while the store has no room.
    const mayWait = message.qos > 0 || parts.journal.admission.isFull
    if (!mayWait || wait.isOver(parts.journal.committed)) return acknowledged(acknowledgement)
    new PendingAck(parts, acknowledgement, new AckWait(wait), acknowledged).run()
  })

class PendingAck implements Task, Waiter {
  private readonly parts: AcknowledgedParts
  private readonly acknowledgement: Acknowledgement
  private readonly wait: AckWait
  private readonly acknowledged: (acknowledgement: Acknowledgement) => void
  private isQueued = false
  private isOver = false

  constructor(
    parts: AcknowledgedParts,
    acknowledgement: Acknowledgement,
    wait: AckWait,
    acknowledged: (acknowledgement: Acknowledgement) => void
  ) {
    this.parts = parts
    this.acknowledgement = acknowledgement
    this.wait = wait
    this.acknowledged = acknowledged
    wait.watch(this)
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
    const { parts: { journal }, wait } = this
    if (wait.isOver(journal.committed)) return this.finish(this.acknowledgement)
    if (wait.neededBatch <= journal.committed) return
    if (journal.failing === null) return journal.wait(this)
    const isInDoubt = !wait.withdraw(journal)
    this.finish({ reasonCode: ReasonCode.QuotaExceeded, receivers: 0, denied: undefined, isInDoubt })
  }

  private finish(acknowledgement: Acknowledgement): void {
    invariant(!this.isOver, "a message is acknowledged once")
    this.isOver = true
    this.acknowledged(acknowledgement)
  }
}
