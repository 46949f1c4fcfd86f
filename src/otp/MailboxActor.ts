/**
 * An actor whose only input is a mailbox. A message that needs a response carries a function for it.
 * Invariant: each message is handled once. If handling throws, that message is lost, and the next life handles the
 * messages after it.
 */
import { Actor } from "./Actor.ts"
import { Mailbox } from "./Mailbox.ts"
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
