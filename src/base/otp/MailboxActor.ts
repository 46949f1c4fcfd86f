// An actor whose only input is a mailbox. A message that needs a response carries a function for it.
// Each message is handled once. If handling throws, that message is lost, and the next life handles the
// messages after it.
import { Actor } from "./Actor.ts"
import type { Scheduler } from "./Scheduler.ts"

export abstract class MailboxActor<M> extends Actor {
  readonly mailbox: Mailbox<M>
  /** True if the last life ended by `stop`, and not by a crash or an interruption. */
  private stopped = false

  constructor(name: string, scheduler: Scheduler, capacity: number) {
    super(name, scheduler)
    this.mailbox = new Mailbox(capacity)
  }

  /** Plain code. If it throws, the actor crashes and this one message is lost. */
  protected abstract handle(message: M): void

  /**
   * Sends a message. Returns false if the mailbox is full or the actor was stopped. Between a crash and the next life,
   * messages are accepted.
   */
  cast(message: M): boolean {
    if (this.stopped || !this.mailbox.offer(message)) return false
    if (this.mailbox.isFull) this.wakeNext()
    else this.wake()
    return true
  }

  override stop(): void {
    this.stopped = true
    super.stop()
    this.mailbox.clear()
  }

  protected override restarted(): void {
    this.stopped = false
  }

  protected override receive(): void {
    const batch = this.mailbox.takeAll()
    let index = 0
    try {
      while (index < batch.length && !this.ended) {
        const message = batch[index++]
        if (message !== undefined) this.handle(message)
      }
    } finally {
      // If handling threw or ended the actor, the next life gets the rest of the batch.
      if (index < batch.length && !this.stopped) this.mailbox.putBack(batch, index)
      this.mailbox.release()
    }
  }
}

/** A longer array is discarded after use: one burst must not cost an idle connection memory for ever. */
const keptLength = 64

const none: ReadonlyArray<never> = []

/**
 * A bounded queue with many senders and one reader, which takes all waiting messages at once. Two arrays alternate, so
 * a batch allocates nothing.
 * Invariant: at most `capacity` messages wait, and released messages can be garbage-collected.
 */
export class Mailbox<M> {
  readonly capacity: number

  // Created with the first message: in a broker with many idle connections most mailboxes never get one.
  private waiting: Array<M> | undefined = undefined
  private spare: Array<M> | undefined = undefined

  constructor(capacity: number) {
    this.capacity = capacity
  }

  get size(): number {
    return this.waiting === undefined ? 0 : this.waiting.length
  }

  get isFull(): boolean {
    return this.waiting !== undefined && this.waiting.length >= this.capacity
  }

  /** Returns false if the mailbox is full. The message is then not stored. */
  offer(message: M): boolean {
    const waiting = this.waiting
    if (this.size >= this.capacity) return false
    if (waiting === undefined) this.waiting = [message]
    else waiting.push(message)
    return true
  }

  /**
   * Returns all waiting messages, oldest first. The array is valid until `release` or the next `takeAll`. New messages
   * go to another array.
   */
  takeAll(): ReadonlyArray<M> {
    const batch = this.waiting
    if (batch === undefined || batch.length === 0) return none
    this.release()
    this.waiting = this.spare
    this.spare = batch
    return batch
  }

  /**
   * Call this after each batch. Otherwise an idle mailbox keeps its last messages in memory, and also the received
   * chunks that they refer to.
   */
  release(): void {
    const spare = this.spare
    if (spare === undefined || spare.length === 0) return
    if (spare.length > keptLength) this.spare = undefined
    else spare.length = 0
  }

  /**
   * Puts the rest of a batch back, before newer messages. Ignores the capacity, because these messages were accepted
   * earlier.
   */
  putBack(batch: ReadonlyArray<M>, from: number): void {
    const rest = batch.slice(from)
    if (rest.length === 0) return
    this.waiting = this.waiting === undefined ? rest : rest.concat(this.waiting)
  }

  clear(): void {
    this.waiting = undefined
    this.spare = undefined
  }
}
