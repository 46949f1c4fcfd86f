// Waits for the commit of a batch. Use it only for occasional waits.
import { Effect } from "effect"
import type { StoreFailure } from "./Engine.ts"
import type { Journal } from "./Journal.ts"

/**
 * It also waits while the store fails. `callback` may run at once, or within a call of the journal. It may only post a
 * message and wake an actor.
 */
export const whenCommitted = (journal: Journal, batch: number, callback: () => void): void => {
  if (batch <= journal.committed) return callback()
  journal.wait({ wake: () => whenCommitted(journal, batch, callback) })
}

/** Like `whenCommitted`, but paced changes keep their delay. */
export const whenCommittedPaced = (journal: Journal, batch: number, callback: () => void): void => {
  if (batch <= journal.committed) return callback()
  journal.pacing.wait({ wake: () => whenCommittedPaced(journal, batch, callback) })
}

/** Like `whenCommitted`, but it does not wait for a store that stalls. */
export const whenCommittedOrStalled = (journal: Journal, batch: number, callback: () => void): void => {
  if (batch <= journal.committed || journal.isStalled) return callback()
  journal.wait({ wake: () => whenCommittedOrStalled(journal, batch, callback) })
}

/**
 * Lets the control plane wait for a batch: an administrator's command responds when its changes are on disk. Fails if
 * the store accepts no changes at the moment. The batch is still tried again.
 */
export const awaitBatch = (journal: Journal, batch: number): Effect.Effect<void, StoreFailure> =>
  Effect.callback<void, StoreFailure>((resume) => {
    const wake = (): void => {
      if (journal.committed >= batch) return resume(Effect.void)
      if (journal.failing !== null) return resume(Effect.fail(journal.failing))
      journal.wait({ wake })
    }
    wake()
  })
