// One member's part in the backup of a cluster: a snapshot of its SQLite store (sqlite/snapshots.ts), and a copy of
// that snapshot from which the caller reads. A thread does the work (copierThread.ts). handlers.ts takes the steps.
// The copy has no name once it is complete, so it vanishes with `end` or with the process.
import { Deferred, Effect } from "effect"
import * as fs from "node:fs"
import * as path from "node:path"
import type { Worker } from "node:worker_threads"
import { threads } from "../../base/platform/threads.ts"
import { errorMessage } from "../../base/std/errors.ts"
import { type StoreFailure, storeFailure } from "../../store/Engine.ts"
import { attempt, failureOf } from "../../store/sqlite/openReader.ts"
import { CopyRoom } from "../../store/transfer/CopyRoom.ts"
import { pieceBytes, removeDatabase } from "./copy/backupFile.ts"
import { type Redact, type Redaction, respondTo } from "./Redaction.ts"

export interface CopyJob {
  readonly file: string
  readonly to: string
  /** The stores of all workers of the node. Their copies go to the same disk at the same time. */
  readonly files: ReadonlyArray<string>
  /** Set if the copy has to leave out stored secrets and private keys. */
  readonly redactedKinds: ReadonlyArray<string> | undefined
}

export type CopyOrder = "hold" | "release" | "end"

type Stage = "Prepared" | "Held" | "Released" | "Copied"

export type CopyReport = { readonly _tag: Stage } | { readonly _tag: "Failed"; readonly message: string } | Redact

interface Piece {
  /** The size of the whole copy. */
  readonly size: number
  readonly bytes: Uint8Array
}

export class LiveCopy {
  /** False while the thread may still write the copy. */
  hasThreadEnded = false
  private readonly job: CopyJob
  private readonly redaction: Redaction | undefined
  private readonly thread: Worker
  private readonly stages: Record<Stage, Deferred.Deferred<void, StoreFailure>> = {
    Prepared: Deferred.makeUnsafe(),
    Held: Deferred.makeUnsafe(),
    Released: Deferred.makeUnsafe(),
    Copied: Deferred.makeUnsafe()
  }
  private copy: { readonly handle: number; readonly size: number } | undefined
  private room: CopyRoom | undefined
  private isEnded = false

  constructor(file: string, files: CopyJob["files"], redaction: Redaction | undefined) {
    this.redaction = redaction
    this.job = { file, to: `${file}.backup`, files, redactedKinds: redaction?.kinds }
    this.thread = threads.start(import.meta.url, "./copierThread.ts", this.job)
    this.thread.on("message", (report: CopyReport) => this.hear(report))
    this.thread.on("error", (error) => this.finish(errorMessage(error)))
    this.thread.on("exit", () => this.finish("the copy has ended"))
    this.thread.unref()
  }

  /** Afterwards `hold` takes only a moment. */
  get prepare(): Effect.Effect<void, StoreFailure> {
    return Deferred.await(this.stages.Prepared)
  }

  /** Holds the commits back and takes the snapshot. */
  get hold(): Effect.Effect<void, StoreFailure> {
    return this.order("hold", "Prepared", "Held")
  }

  /** Lets the commits go on and begins the copy. Fails if the hold has ended by itself. */
  get release(): Effect.Effect<void, StoreFailure> {
    return this.order("release", "Held", "Released")
  }

  /** Waits until the copy is complete. The piece is empty at its end. */
  read(position: number): Effect.Effect<Piece, StoreFailure> {
    const piece = Effect.callback<Piece, StoreFailure>((resume) => {
      if (this.copy === undefined) return resume(Effect.fail(storeFailure("other", "the copy has ended")))
      const { handle, size } = this.copy
      fs.read(handle, new Uint8Array(pieceBytes), 0, pieceBytes, position, (error, length, bytes) => {
        if (error === null) resume(Effect.succeed({ size, bytes: bytes.subarray(0, length) }))
        else resume(Effect.fail(failureOf(this.job.to)(error)))
      })
    })
    // The caller may write its file to the disk of this store.
    const { file, files, to } = this.job
    const requireRoom = attempt(file, () => (this.room ??= new CopyRoom(files, path.dirname(to))).require(pieceBytes))
    return Deferred.await(this.stages.Copied).pipe(Effect.andThen(requireRoom), Effect.andThen(piece))
  }

  end(): void {
    this.isEnded = true
    if (!this.hasThreadEnded) this.thread.postMessage("end" satisfies CopyOrder, [])
    if (this.copy !== undefined) fs.closeSync(this.copy.handle)
    this.copy = undefined
  }

  private order(order: CopyOrder, from: Stage, to: Stage): Effect.Effect<void, StoreFailure> {
    return Effect.suspend(() => {
      if (!Deferred.isDoneUnsafe(this.stages[from])) {
        return Effect.fail(storeFailure("other", `it is too early to ${order}`))
      }
      if (!Deferred.isDoneUnsafe(this.stages[to])) this.thread.postMessage(order, [])
      return Deferred.await(this.stages[to])
    })
  }

  private hear(report: CopyReport): void {
    if (report._tag === "Failed") return this.finish(report.message)
    if (report._tag === "Redact") {
      const { redaction, thread } = this
      return void (redaction && respondTo(thread, redaction, report).catch((error) => this.finish(errorMessage(error))))
    }
    if (report._tag !== "Copied") return void Deferred.doneUnsafe(this.stages[report._tag], Effect.void)
    try {
      const handle = fs.openSync(this.job.to, "r")
      this.copy = { handle, size: fs.fstatSync(handle).size }
      Deferred.doneUnsafe(this.stages.Copied, Effect.void)
      this.finish("")
      if (this.isEnded) this.end()
    } catch (error) {
      this.finish(failureOf(this.job.to)(error).message)
    }
  }

  /** The stages that were not reached fail with this reason. */
  private finish(reason: string): void {
    if (this.hasThreadEnded) return
    this.hasThreadEnded = true
    void this.thread.terminate()
    removeDatabase(this.job.to)
    for (const stage of Object.values(this.stages)) {
      Deferred.doneUnsafe(stage, Effect.fail(storeFailure("other", reason)))
    }
  }
}
