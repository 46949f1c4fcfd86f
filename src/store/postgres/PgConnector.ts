// A connection to PostgreSQL that reconnects. It connects when it is needed, closes after a failure, and is prepared
// again each time.
// Invariant: each failure has one clear line, and a failed connection is never used again.
import * as PgConnection from "@effect/sql-pg/PgConnection"
import { type Duration, Effect, Exit, Redacted, Scope, Semaphore } from "effect"
import { readFile } from "node:fs/promises"
import { decodePem } from "../../config/decodeText.ts"
import { trustSystemForSslMode } from "../../platform/systemAuthorities.ts"
import type { SqlError } from "effect/sql/SqlError"
import { type StoreFailure, storeFailure } from "../Engine.ts"
import type { PgAddress } from "./address.ts"
import { failureOf } from "./failures.ts"

export type Prepare = (
  connection: PgConnection.PgConnection,
  isPooled: boolean
) => Effect.Effect<void, SqlError | StoreFailure>

/** A statement without an answer after this time counts as a lost connection. */
const answerWithin = "30 seconds"

export class PgConnector {
  /**
   * True if a pooler such as PgBouncer is between the broker and the server. Then a server connection belongs to one
   * transaction only, and settings made with SET do not last. This is known after the first connect, because a pooler
   * reports a process id of its own.
   */
  isPooled = false
  private readonly address: PgAddress
  private readonly prepare: Prepare
  private readonly turn = Semaphore.makeUnsafe(1)
  private held: { readonly connection: PgConnection.PgConnection; readonly scope: Scope.Closeable } | undefined

  constructor(address: PgAddress, prepare: Prepare) {
    this.address = address
    this.prepare = prepare
  }

  /** Runs one piece of work at a time. */
  use<A>(
    work: (connection: PgConnection.PgConnection) => Effect.Effect<A, SqlError | StoreFailure>,
    within: Duration.Input = answerWithin
  ): Effect.Effect<A, StoreFailure> {
    return this.connected().pipe(
      Effect.flatMap(work),
      Effect.timeoutOrElse({
        duration: within,
        orElse: () =>
          Effect.fail(storeFailure("unreachable", `store ${this.address.name}: no answer in ${answerWithin}`))
      }),
      // The failure may have left a transaction open. A new connection starts without one.
      Effect.onExit((exit) => Exit.isFailure(exit) ? this.drop() : Effect.void),
      Effect.mapError((error) => error._tag === "StoreFailure" ? error : failureOf(this.address.name, error)),
      this.turn.withPermits(1)
    )
  }

  drop(): Effect.Effect<void> {
    return Effect.suspend(() => {
      const { held } = this
      this.held = undefined
      return held === undefined ? Effect.void : Scope.close(held.scope, Exit.void)
    })
  }

  private connected(): Effect.Effect<PgConnection.PgConnection, SqlError | StoreFailure> {
    return Effect.suspend(() => {
      if (this.held !== undefined) return Effect.succeed(this.held.connection)
      const scope = Scope.makeUnsafe()
      const before = this.isPooled
      return Effect.gen({ self: this }, function* () {
        const connection = yield* this.connect()
        if (this.isPooled !== before) return undefined
        yield* this.prepare(connection, this.isPooled)
        this.held = { connection, scope }
        return connection
      }).pipe(
        Scope.provide(scope),
        Effect.onExit(() => this.held?.scope === scope ? Effect.void : Scope.close(scope, Exit.void)),
        // The options assumed a direct server but there is a pooler, or the reverse. So this connects again.
        Effect.flatMap((connection) => connection === undefined ? this.connected() : Effect.succeed(connection))
      )
    })
  }

  private connect(): Effect.Effect<PgConnection.PgConnection, SqlError | StoreFailure, Scope.Scope> {
    const { address } = this
    return Effect.gen({ self: this }, function* () {
      trustSystemForSslMode(address.url)
      const ssl = address.ca === "" ? undefined : { ca: yield* authorityIn(address) }
      const connection = yield* PgConnection.make({
        url: Redacted.make(address.url),
        applicationName: "emqttd",
        keepAlive: "10 seconds",
        maxMessageSize: 512 * 1024 * 1024,
        // Behind a pooler, a statement prepared on one connection does not exist on the next.
        prepare: !this.isPooled,
        ...(ssl === undefined ? {} : { ssl })
      })
      const { rows: [row] } = yield* connection.query("SELECT pg_backend_pid() AS pid", [], false)
      this.isPooled = Number(row?.["pid"]) !== connection.processId
      return connection
    })
  }
}

/** Read again for each connection, so that a renewed file takes effect. */
const authorityIn = ({ ca, name }: PgAddress): Effect.Effect<string, StoreFailure> =>
  Effect.flatMap(
    Effect.tryPromise({
      try: () => readFile(ca),
      catch: () => storeFailure("unreachable", `store ${name}: store.ca: ${ca} cannot be read`)
    }),
    (bytes) =>
      Effect.mapError(
        Effect.fromResult(decodePem(bytes)),
        ({ line, message }) => storeFailure("unreachable", `store ${name}: store.ca: ${ca}:${line}: ${message}`)
      )
  )
