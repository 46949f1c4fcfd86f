// Lets an answer of the management API wait until its change is on disk.
import { Effect } from "effect"
import { Refused } from "../../manage/faults.ts"
import { awaitBatch } from "../../store/awaitBatch.ts"
import type { Journal } from "../../store/Journal.ts"

/** If this fails, the change is still in force, but a crash now would lose it. The administrator is told so. */
export const awaitDisk = (journal: Journal, batch: number): Effect.Effect<void, Refused> =>
  Effect.mapError(
    awaitBatch(journal, batch),
    ({ message }) =>
      new Refused({ message: `the change is in force but not on disk yet: ${message}`, code: "not_on_disk" })
  )
