// Gives a sink a connection pool with its time-out, and turns the failures of its connections into the sink's. The end
// of the scope closes the connections.
import { type Cause, Effect, type Scope, Semaphore } from "effect"
import type { BackendFailure, ServerError } from "../../../access/backends/Backend.ts"
import { ConnectionPool, type DatabaseConnection } from "../../../access/backends/ConnectionPool.ts"
import { monotonicMillis } from "../../../base/otp/monotonicMillis.ts"
import { sumOf } from "../../../base/std/collections.ts"
import { UploadTimes } from "../../../base/std/progress.ts"
import type { SinkSettings } from "../settings/sinks.ts"
import { SinkFailed, sinkFailed, type Verdict } from "../Sink.ts"

const isAboutData = ({ reasons }: Cause.Cause<SinkFailed>): boolean =>
  reasons.find((reason) => reason._tag === "Fail")?.error.kind === "data"

/** The drivers limit the time for connecting, but not all steps of their login. */
const loginSteps = 3

/** The protocols need a few bytes besides each value. */
const sizeOf = (value: unknown): number =>
  8 + (typeof value === "string" || value instanceof Uint8Array ? Buffer.byteLength(value) : 0)

export const sinkPool = Effect.fnUntraced(function* <C extends DatabaseConnection>(
  { name, poolSize, timeoutMillis }: SinkSettings,
  open: Effect.Effect<C, SinkFailed, Scope.Scope>
) {
  const within = (millis: number) =>
    Effect.timeoutOrElse({
      duration: millis,
      orElse: () => {
        uploads.timedOut()
        return Effect.fail(new SinkFailed({ kind: "passing", message: `sinks.${name}: no response in ${millis} ms` }))
      }
    })
  const uploads = new UploadTimes()
  const pool = new ConnectionPool(within(loginSteps * timeoutMillis)(open), isAboutData)
  const slots = Semaphore.makeUnsafe(poolSize)
  yield* Effect.addFinalizer(() => pool.close)
  const inTime = Effect.fnUntraced(function* <A>(work: Effect.Effect<A, SinkFailed>, bytes: number) {
    const start = yield* monotonicMillis
    const result = yield* within(timeoutMillis + uploads.millisFor(bytes))(work)
    uploads.completed(bytes, (yield* monotonicMillis) - start)
    return result
  })
  /** `values` are those that the work sends. */
  const use = <A>(
    work: (connection: C) => Effect.Effect<A, SinkFailed>,
    values: ReadonlyArray<unknown> = []
  ): Effect.Effect<A, SinkFailed> =>
    slots.withPermit(
      Effect.uninterruptibleMask((restore) =>
        pool.borrow((connection) => restore(inTime(work(connection), sumOf(values, sizeOf))))
      )
    ).pipe(
      // After a failover, the idle connections are dead too.
      Effect.tapError(({ kind }) => kind === "passing" ? pool.dropIdle : Effect.void)
    )
  return { use }
})

export type Classify = (error: ServerError) => readonly [Verdict, meaning: string]

/**
 * Turns the failure of a connection to a database into that of a sink. The words of the server are kept apart from the
 * message, because they may quote values. A failure that the server has not reported concerns the connection.
 */
export const databaseFailure =
  (name: string, classify: Classify) => ({ message, reported }: BackendFailure): SinkFailed => {
    if (reported === undefined) return new SinkFailed({ kind: "passing", message })
    const [verdict, meaning] = classify(reported)
    // A script of Redis can begin its error with any word.
    const code = reported.number ?? (/^[A-Z0-9]{3,12}$/.test(reported.code) ? reported.code : "without a code")
    return sinkFailed(verdict, { message: `${name}: ${meaning} (error ${code})`, response: reported.text })
  }
