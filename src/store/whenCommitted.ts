// Calls back once a batch is committed. Use it only for occasional waits. It also waits while the store fails.
import type { Journal } from "./Journal.ts"

/** `callback` may run at once, or within a call of the journal. It may only post a message and wake an actor. */
export const whenCommitted = (journal: Journal, batch: number, callback: () => void): void => {
  if (batch <= journal.committed) return callback()
  journal.wait({ wake: () => whenCommitted(journal, batch, callback) })
}

/** Like `whenCommitted`, but it does not wait for a store that stalls. */
export const whenCommittedOrStalled = (journal: Journal, batch: number, callback: () => void): void => {
  if (batch <= journal.committed || journal.isStalled) return callback()
  journal.wait({ wake: () => whenCommittedOrStalled(journal, batch, callback) })
}
