// Calls back once a batch is committed. For rare and single waits. It also waits while the store fails.
import type { Journal } from "./Journal.ts"

/** `callback` may run at once, or inside the journal's stack. It must only leave a message and wake an actor. */
export const whenCommitted = (journal: Journal, batch: number, callback: () => void): void => {
  if (batch <= journal.committed) return callback()
  journal.wait({ wake: () => whenCommitted(journal, batch, callback) })
}
