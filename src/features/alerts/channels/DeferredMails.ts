// The mails that wait for single recipients after a 4xx reply, while the others have their copy. They are in memory,
// and a channel passes them to its successor when the settings change.
// Invariant: a recipient gets its waiting mails in their order.
import { Latch } from "effect"
import { getOrInsert } from "../../../base/std/collections.ts"

/** For each recipient. The oldest mail gives way. */
export const maxDeferredMails = 20

interface Queue {
  readonly mails: Set<Buffer>
  dropped: number
  /** Why the last retry has failed. */
  failure?: string
}

export class DeferredMails {
  readonly queues = new Map<string, Queue>()
  /** Open while a mail waits. */
  readonly waiting = Latch.makeUnsafe()
  /** The open channels that retry these mails. During a reload there are two. */
  owners = 0

  add(recipient: string, mail: Buffer): void {
    const queue = getOrInsert(this.queues, recipient, (): Queue => ({ mails: new Set(), dropped: 0 }))
    const [oldest = mail] = queue.mails.add(mail)
    if (queue.mails.size > maxDeferredMails) {
      queue.mails.delete(oldest)
      queue.dropped++
    }
    this.waiting.openUnsafe()
  }

  remove(recipient: string, mail: Buffer): void {
    const mails = this.queues.get(recipient)?.mails
    if (mails?.delete(mail) && mails.size === 0) this.queues.delete(recipient)
    if (this.queues.size === 0) this.waiting.closeUnsafe()
  }

  /** Describes the recipients for which a retry has failed too. */
  get problems(): ReadonlyArray<string> {
    return [...this.queues].flatMap(([recipient, { dropped, failure, mails }]) =>
      failure === undefined
        ? []
        : `The broker still retries mail for ${recipient} (${mails.size} waiting, ${dropped} dropped): ${failure}.`
    )
  }
}
