// Gives a sink a connection pool with its time-out. The end of the scope closes the connections.
import { type Cause, Effect, type Scope } from "effect"
import { ConnectionPool, type DatabaseConnection } from "../../access/backends/ConnectionPool.ts"
import type { SinkSettings } from "../../config/Settings.ts"
import { SinkFailed } from "../Sink.ts"

const isAboutData = ({ reasons }: Cause.Cause<SinkFailed>): boolean =>
  reasons.find((reason) => reason._tag === "Fail")?.error.kind === "data"

export const sinkPool = Effect.fnUntraced(function* <C extends DatabaseConnection>(
  { name, poolSize, timeoutMillis }: SinkSettings,
  open: Effect.Effect<C, SinkFailed, Scope.Scope>
) {
  const pool = new ConnectionPool(poolSize, open, isAboutData)
  yield* Effect.addFinalizer(() => pool.close)
  const inTime = Effect.timeoutOrElse({
    duration: timeoutMillis,
    orElse: () =>
      Effect.fail(new SinkFailed({ kind: "passing", message: `sinks.${name}: no response in ${timeoutMillis} ms` }))
  })
  const use = <A>(work: (connection: C) => Effect.Effect<A, SinkFailed>): Effect.Effect<A, SinkFailed> =>
    pool.slots.withPermit(
      Effect.uninterruptibleMask((restore) => pool.borrow((connection) => restore(inTime(work(connection)))))
    )
  return { use }
})
