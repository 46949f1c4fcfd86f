// `emqttd store backup -` and `restore -`. SQLite needs a file, so the backup passes through a temporary one. That lies
// in the data directory if possible, because /tmp is memory in many containers.
import { Effect } from "effect"
import * as fs from "node:fs"
import * as os from "node:os"
import { chunksOf, standardInput, standardOutput, writeAll } from "../../../base/terminal/standardStreams.ts"
import { onFile } from "../../../manage/store/storeJob.ts"
import { storeFailure } from "../../../store/Engine.ts"
import { storeFile } from "../../../store/openEngine.ts"
import { attempt } from "../../../store/sqlite/openReader.ts"
import { isInUse } from "../../../store/sqlite/takeLock.ts"
import { CopyRoom, roomOfOutput } from "../../../store/transfer/CopyRoom.ts"
import { type BackupJob, backUpNode } from "../copy/backUpNode.ts"
import { removeStale, temporaryPath } from "../copy/temporaryPath.ts"

/** Nothing is written before the backup is complete. Returns its size, and the number of its stores. */
export const backUpToOutput = Effect.fnUntraced(function* (job: Omit<BackupJob, "to">, dataDir: string) {
  const backUpIn = Effect.fnUntraced(function* (parent: string) {
    const to = yield* temporaryPath(parent)
    if (parent === dataDir) yield* attempt(parent, () => removeStale(parent))
    return { file: to, stores: yield* backUpNode({ ...job, to }) }
  })
  // The name vanishes before a slow reader can make the user kill this command.
  const { handle, stores } = yield* Effect.acquireRelease(
    Effect.catch(backUpIn(dataDir), (first) =>
      first.kind === "damaged" ? Effect.fail(first) : Effect.mapError(
        backUpIn(os.tmpdir()),
        (second) =>
          second.kind === "full" ? storeFailure("full", `${second.message}. TMPDIR names its directory`) : second
      )).pipe(
        Effect.flatMap(({ file, stores }) => attempt(file, () => ({ handle: fs.openSync(file, "r"), stores }))),
        Effect.scoped
      ),
    ({ handle }) => Effect.sync(() => fs.closeSync(handle)),
    { interruptible: true }
  )
  const bytes = fs.fstatSync(handle).size
  const room = yield* attempt("stdout", () => roomOfOutput(job.stores, standardOutput))
  yield* attempt("stdout", () => room.require(bytes))
  yield* onFile("write", "stdout", () => {
    for (const chunk of chunksOf(handle)) {
      room.take(chunk.length)
      writeAll(standardOutput, chunk)
    }
  })
  return { bytes, stores }
}, Effect.scoped)

/** Returns the path of a file with the input. It is removed when the scope ends. */
export const backupFromInput = Effect.fnUntraced(function* (dataDir: string) {
  const file = yield* temporaryPath(dataDir)
  const handle = yield* Effect.acquireRelease(
    onFile("create", file, () => fs.openSync(file, "wx", 0o600)),
    (handle) => Effect.sync(() => fs.closeSync(handle))
  )
  // The broker may run by mistake.
  const room = yield* attempt(file, () => new CopyRoom([storeFile(dataDir)].filter(isInUse), dataDir))
  yield* onFile("write", file, () => {
    for (const chunk of chunksOf(standardInput)) {
      room.take(chunk.length)
      writeAll(handle, chunk)
    }
  })
  return file
})
