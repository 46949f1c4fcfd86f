// The messages of one publisher without a socket: a will, `$SYS`, the HTTP API or a message rule. A message is usually
// published at once. If a step needs time for its result, this message and the next ones wait here in their order.
// Other publishers do not wait. Invariant: the queue is bounded; when it is full, the newest message is refused and
// counted.
import type { Counters } from "../metrics/Counters.ts"
import type { Message } from "../mqtt/Message.ts"
import { ReasonCode } from "../mqtt/ReasonCode.ts"
import type { Scheduler, Task } from "../otp/Scheduler.ts"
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

  /** How many messages wait. */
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
