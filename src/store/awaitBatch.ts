// Lets the control plane wait for a batch: an administrator's command responds when its changes are on disk.
import { Effect } from "effect"
import type { StoreFailure } from "./Engine.ts"
import type { Journal, Waiter } from "./Journal.ts"

/** Fails if the store accepts no changes at the moment. The batch is still tried again. */
export const awaitBatch = (journal: Journal, batch: number): Effect.Effect<void, StoreFailure> =>
  Effect.callback<void, StoreFailure>((resume) => {
    const waiter: Waiter = { wake: () => look() }
    const look = (): void => {
      if (journal.committed >= batch) return resume(Effect.void)
      if (journal.failing !== null) return resume(Effect.fail(journal.failing))
      journal.wait(waiter)
    }
    look()
  })
