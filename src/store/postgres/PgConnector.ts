// A connection to PostgreSQL that reconnects. It connects when it is needed, closes after a failure, and is prepared
// again each time. If the address has several hosts, it looks for the primary among them.
// Invariant: each failure has one clear line, and a failed connection is never used again.
import type { PgConnection } from "@effect/sql-pg/PgConnection"
import { Duration, Effect, Exit, Scope, Semaphore } from "effect"
import type { SqlError } from "effect/sql/SqlError"
import type { Server } from "../../config/database/splitUrl.ts"
import { connectPostgres } from "../../platform/database/connectPostgres.ts"
import { type StoreFailure, storeFailure } from "../Engine.ts"
import type { PgAddress } from "./address.ts"
import { failureOf } from "./failures.ts"
import { PgSession, type ServerProcess } from "./PgSession.ts"

export type Prepare = (connection: PgConnection, isPooled: boolean) => Effect.Effect<void, SqlError | StoreFailure>

/**
 * A statement without a response after this time counts as a lost connection. The time doubles with each such failure
 * in a row, so that a server that is only slow gets its work done.
 */
const leastPatienceMillis = 5_000
const mostPatienceMillis = 40_000

/** A broker needs the primary. An export may read from a standby, and waits longer because it cannot try again. */
type Purpose = "broker" | "export"

export class PgConnector {
  /**
   * True if a pooler such as PgBouncer is between the broker and the server. Then a server connection belongs to one
   * transaction only, and settings made with SET do not last. This is known after the first connect.
   */
  isPooled = false
  private readonly address: PgAddress
  private readonly prepare: Prepare
  private readonly purpose: Purpose
  private readonly turn = Semaphore.makeUnsafe(1)
  private held: { readonly session: PgSession; readonly scope: Scope.Closeable } | undefined
  /** The servers in the order in which they are tried. One that fails goes to the end. */
  private servers: ReadonlyArray<Server>
  private formerProcess: ServerProcess | undefined
  private patienceMillis = leastPatienceMillis

  constructor(address: PgAddress, prepare: Prepare, purpose: Purpose = "broker") {
    this.address = address
    this.prepare = prepare
    this.purpose = purpose
    this.servers = address.database.servers
  }

  /** Runs one piece of work at a time. `within` replaces the usual time for each of its statements. */
  use<A>(
    work: (connection: PgConnection) => Effect.Effect<A, SqlError | StoreFailure>,
    within?: Duration.Input
  ): Effect.Effect<A, StoreFailure> {
    return Effect.gen({ self: this }, function* () {
      const session = yield* this.connected()
      const usual = this.purpose === "export" ? mostPatienceMillis : this.patienceMillis
      session.patienceMillis = Duration.toMillis(within ?? usual)
      const result = yield* work(session.connection).pipe(
        Effect.tapError(() => Effect.sync(() => this.failed(session)))
      )
      this.patienceMillis = leastPatienceMillis
      return result
    }).pipe(
      // The failure may have left a transaction open. A new connection starts without one.
      Effect.onExit((exit) => Exit.isFailure(exit) ? this.drop() : Effect.void),
      Effect.mapError((error) => failureOf(this.address.name, error)),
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

  private failed({ hasTimedOut }: PgSession): void {
    if (!hasTimedOut) return
    this.patienceMillis = Math.min(2 * this.patienceMillis, mostPatienceMillis)
    this.passOverHost()
  }

  private passOverHost(): void {
    this.servers = [...this.servers.slice(1), ...this.servers.slice(0, 1)]
  }

  private connected(): Effect.Effect<PgSession, SqlError | StoreFailure> {
    return Effect.suspend(() =>
      this.held?.session.isClosed === false ? Effect.succeed(this.held.session) : this.reconnect()
    )
  }

  private reconnect(): Effect.Effect<PgSession, SqlError | StoreFailure> {
    return Effect.gen({ self: this }, function* () {
      yield* this.drop()
      const session = yield* this.findServer()
      if (session.isPooled !== this.isPooled) {
        // The options assumed a direct server but there is a pooler, or the reverse. So this connects again.
        this.isPooled = session.isPooled
        return yield* this.reconnect()
      }
      if (this.formerProcess !== undefined) yield* session.terminate(this.formerProcess)
      this.formerProcess = session.process
      yield* this.prepare(session.connection, this.isPooled)
      return session
    })
  }

  /** Tries each host once. The failure has the reasons of all hosts. */
  private findServer(earlier: ReadonlyArray<string> = []): Effect.Effect<PgSession, StoreFailure> {
    return Effect.catch(this.connect(), (error) => {
      const { name } = this.address
      const { kind, message } = failureOf(name, error)
      const reasons = [...earlier, earlier.length === 0 ? message : message.replace(`store ${name}: `, "")]
      this.passOverHost()
      return Effect.andThen(
        this.drop(),
        reasons.length < this.servers.length
          ? this.findServer(reasons)
          : Effect.fail(storeFailure(kind, reasons.join("; ")))
      )
    })
  }

  private connect(): Effect.Effect<PgSession, SqlError | StoreFailure> {
    const { address } = this
    return Effect.gen({ self: this }, function* () {
      const [server = { path: "" }] = this.servers
      const connecting = connectPostgres(address.database, server, {
        timeoutMillis: leastPatienceMillis,
        maxMessageSize: 512 * 1024 * 1024,
        // Behind a pooler, a statement prepared on one connection does not exist on the next.
        prepare: !this.isPooled
      })
      const scope = Scope.makeUnsafe()
      const session = yield* PgSession.open(connecting, leastPatienceMillis).pipe(
        Scope.provide(scope),
        Effect.onError(() => Scope.close(scope, Exit.void))
      )
      this.held = { session, scope }
      if (!session.isStandby || this.purpose === "export") return session
      return yield* Effect.fail(storeFailure("read_only", `store ${address.name}: the server is a read-only standby`))
    })
  }
}
