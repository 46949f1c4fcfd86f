// Runs a backup of this node beside the event loop (scheduledThread.ts).
import { Deferred, Effect } from "effect"
import { threads } from "../../../base/platform/threads.ts"
import { errorMessage } from "../../../base/std/errors.ts"
import { type StoreFailure, storeFailure } from "../../../store/Engine.ts"
import { type Redact, respondTo } from "../Redaction.ts"
import type { BackupJob } from "./backUpNode.ts"
import type { BackupReport, ThreadData } from "./scheduledThread.ts"

/** How long a stop of the broker waits for the thread to close the stores. */
const cancelMillis = 2_000

/** After a crash or a slow cancellation, the caller has to remove the unfinished files. */
export const backUpInBackground = Effect.fnUntraced(function* ({ redaction, ...job }: BackupJob) {
  const ended = yield* Deferred.make<void, StoreFailure>()
  const end = (report: BackupReport) => Deferred.doneUnsafe(ended, report === null ? Effect.void : Effect.fail(report))
  const data: ThreadData = {
    job,
    redactedKinds: redaction?.kinds,
    isCancelled: new Int32Array(new SharedArrayBuffer(4))
  }
  const thread = yield* Effect.acquireRelease(
    Effect.sync(() => threads.start(import.meta.url, "./scheduledThread.ts", data)),
    (thread) =>
      Effect.sync(() => {
        Atomics.store(data.isCancelled, 0, 1)
        thread.postMessage("cancel", [])
      }).pipe(
        Effect.andThen(Effect.timeoutOption(Effect.interruptible(Effect.ignore(Deferred.await(ended))), cancelMillis)),
        Effect.andThen(
          Effect.timeoutOption(Effect.interruptible(Effect.promise(() => thread.terminate())), cancelMillis)
        )
      )
  )
  thread.on("message", (report: BackupReport | Redact) => {
    if (report?._tag !== "Redact") end(report)
    else if (redaction) {
      respondTo(thread, redaction, report).catch((error) => end(storeFailure("other", errorMessage(error))))
    }
  })
  thread.on("error", (error) => end(storeFailure("other", errorMessage(error))))
  thread.on("exit", (code) => end(storeFailure("other", `its thread has ended with exit code ${code}`)))
  yield* Deferred.await(ended)
}, Effect.scoped)
