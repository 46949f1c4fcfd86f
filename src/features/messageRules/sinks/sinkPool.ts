// Gives a sink a connection pool with its time-out, and turns the failures of its connections into the sink's. The end
// of the scope closes the connections.
import { type Cause, Effect, type Scope, Semaphore } from "effect"
import type { BackendFailure, ServerError } from "../../../access/backends/Backend.ts"
import { ConnectionPool, type DatabaseConnection } from "../../../access/backends/ConnectionPool.ts"
import type { SinkSettings } from "../settings/sinks.ts"
import { SinkFailed, sinkFailed, type Verdict } from "../Sink.ts"

const isAboutData = ({ reasons }: Cause.Cause<SinkFailed>): boolean =>
  reasons.find((reason) => reason._tag === "Fail")?.error.kind === "data"

export const sinkPool = Effect.fnUntraced(function* <C extends DatabaseConnection>(
  { name, poolSize, timeoutMillis }: SinkSettings,
  open: Effect.Effect<C, SinkFailed, Scope.Scope>
) {
  const pool = new ConnectionPool(open, isAboutData)
  const slots = Semaphore.makeUnsafe(poolSize)
  yield* Effect.addFinalizer(() => pool.close)
  const inTime = Effect.timeoutOrElse({
    duration: timeoutMillis,
    orElse: () =>
      Effect.fail(new SinkFailed({ kind: "passing", message: `sinks.${name}: no response in ${timeoutMillis} ms` }))
  })
  const use = <A>(work: (connection: C) => Effect.Effect<A, SinkFailed>): Effect.Effect<A, SinkFailed> =>
    slots.withPermit(
      Effect.uninterruptibleMask((restore) => pool.borrow((connection) => restore(inTime(work(connection)))))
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
