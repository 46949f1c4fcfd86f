// The thread that writes and verifies one backup of this node. backUpInBackground.ts starts it, and this file is an
// entry point of the build. It reports once, after it has closed the stores. The message "cancel" ends the backup.
import { Cause, Effect, Exit, Option } from "effect"
import { parentPort, workerData } from "node:worker_threads"
import { errorMessage } from "../../../base/std/errors.ts"
import { type StoreFailure, storeFailure } from "../../../store/Engine.ts"
import { type Redaction, redactionBy } from "../Redaction.ts"
import { type BackupJob, backUpNode } from "./backUpNode.ts"

/** Null after a success. */
export type BackupReport = StoreFailure | null

export interface ThreadData {
  readonly job: BackupJob
  /** Set if the backup has to leave out stored secrets and private keys. */
  readonly redactedKinds: Redaction["kinds"] | undefined
  /** Set together with the message, which cannot arrive during the copy. */
  readonly isCancelled: Int32Array
}

const { isCancelled, job, redactedKinds }: ThreadData = workerData

const onStep = (): void => {
  if (Atomics.load(isCancelled, 0) !== 0) throw new Error("the backup is cancelled")
}

const fiber = Effect.runFork(
  backUpNode({ ...job, onStep, ...redactedKinds && { redaction: redactionBy(parentPort, redactedKinds) } })
)
parentPort?.on("message", (order) => order === "cancel" && fiber.interruptUnsafe())
fiber.addObserver((exit) => {
  const report: BackupReport = Exit.isSuccess(exit) ? null : Option.getOrElse(
    Cause.findErrorOption(exit.cause),
    () => storeFailure("other", errorMessage(Cause.squash(exit.cause)))
  )
  parentPort?.postMessage(report, [])
})
