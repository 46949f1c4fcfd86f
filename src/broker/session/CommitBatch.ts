// Lets the session of a bridge or a sink take the messages of a paced commit together. So they share one turn, and a
// bridge one write to its socket. Plain state of that session.
// Invariant: a message waits for one commit at most, and only while that commit waits for the pace anyway.
import type { Session } from "./Session.ts"

export class CommitBatch {
  /** The batch that stores all messages of the inbox. 0: there is none. */
  private batch = 0

  /** Call it before the inbox of the session gets a message. */
  add({ inbox, services: { journal } }: Session, isStored: boolean): void {
    if (!isStored) this.batch = 0
    else if (inbox.messageCount === 0) this.batch = journal.batch
  }

  /** Returns true if the messages stay in the inbox. The commit then wakes the session. */
  holds(session: Session): boolean {
    const { inbox, services: { journal, settings } } = session
    const hasRoom = inbox.messageCount * 2 < settings.session.mailboxCapacity
    if (this.batch !== journal.batch || !journal.pacing.holdsBatch || inbox.messageCount === 0 || !hasRoom) return false
    journal.pacing.wait(session)
    return true
  }
}
