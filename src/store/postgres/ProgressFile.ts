// Keeps the position of the last commit in the data directory. So a broker that was stopped or killed while its database
// went back in time learns that at its next start (rewinds.ts). No commit waits for the file.
// Invariant: the file is never ahead of what the database has confirmed. After a crash it may be behind.
import { Effect, Latch, Option, Schema, type Scope } from "effect"
import * as fs from "node:fs"
import * as path from "node:path"
import { promisify } from "node:util"
import { openDataFile, readDataFile, replaceDataFile } from "../../base/platform/dataFiles.ts"
import { errorMessage } from "../../base/std/errors.ts"
import type { LogSink } from "../../metrics/EventLog.ts"
import { Rewind } from "../Rewind.ts"

const LastCommit = Schema.Struct({
  /** The ids of the store and of the run that has made the commit. */
  store: Schema.String,
  run: Schema.String,
  count: Schema.Finite,
  row: Schema.Finite,
  /** Calendar time in ms. */
  at: Schema.Finite,
  /** A loss that the broker has noticed, but could not mark in the database. */
  unmarked: Schema.optionalKey(Rewind)
})
export type LastCommit = typeof LastCommit.Type

const decode = Schema.decodeUnknownOption(Schema.fromJsonString(LastCommit))

/** Each write covers the former one within a sector. So it is atomic, and works on a full disk. */
const contentOf = (last: LastCommit): string => JSON.stringify(last).padEnd(256)

const pauseMillis = 10

export class ProgressFile {
  private readonly file: string
  private readonly log: LogSink
  private readonly isDue = Latch.makeUnsafe(false)
  private hasFailed = false

  constructor(dataDirectory: string, log: LogSink) {
    this.file = path.join(dataDirectory, "store.progress")
    this.log = log
  }

  /** Undefined if there is no file, or none that can be read. */
  get read(): Effect.Effect<LastCommit | undefined> {
    return this.attempt(async () => Option.getOrUndefined(decode(readDataFile(this.file))))
  }

  readonly changed = (): void => void this.isDue.openUnsafe()

  /** Writes `last` now, after each call of `changed`, and at the end of the scope. */
  keep(last: () => LastCommit): Effect.Effect<void, never, Scope.Scope> {
    return Effect.gen({ self: this }, function* () {
      const handle = yield* this.attempt(async () => {
        replaceDataFile(this.file, contentOf(last()))
        return openDataFile(this.file)
      })
      if (handle === undefined) return
      const write = Effect.uninterruptible(this.attempt(() => promisify(fs.write)(handle, contentOf(last()), 0)))
      const close = this.attempt(() => promisify(fs.fsync)(handle).finally(() => fs.closeSync(handle)))
      yield* Effect.addFinalizer(() => Effect.andThen(write, close))
      const writeNext = Effect.all([this.isDue.await, this.isDue.close, write, Effect.sleep(pauseMillis)])
      yield* Effect.forkScoped(Effect.forever(writeNext))
    })
  }

  /** The broker works without the file. */
  private attempt<A>(work: () => Promise<A>): Effect.Effect<A | undefined> {
    return Effect.catch(Effect.tryPromise({ try: work, catch: errorMessage }), (reason) =>
      Effect.sync(() => {
        const message = "store: the next start cannot tell whether the database has lost commits"
        if (!this.hasFailed) this.log("warning", message, { file: this.file, reason })
        this.hasFailed = true
        return undefined
      }))
  }
}
