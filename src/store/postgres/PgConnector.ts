// A connection to PostgreSQL that reconnects. It connects when it is needed, closes after a failure, and is prepared
// again each time. For a failover, it looks for the primary among the hosts of the address. Each failure has one clear
// line, and a failed connection is never used again.
import type { PgConnection } from "@effect/sql-pg/PgConnection"
import type { BackendMessage } from "@effect/sql-pg/PgProtocol"
import * as PgTypes from "@effect/sql-pg/PgTypes"
import { Duration, Effect, Exit, Latch, Scope, Semaphore } from "effect"
import { ConnectionError, SqlError } from "effect/sql/SqlError"
import type { Duplex } from "node:stream"
import { connectPostgres } from "../../base/platform/outbound/connectPostgres.ts"
import type { Database, Server } from "../../base/platform/outbound/Database.ts"
import { storeDatabaseOf } from "../../config/database/databaseOf.ts"
import { schemaOf } from "../../config/storeUrl.ts"
import { type StoreFailure, storeFailure } from "../Engine.ts"
import { failureOf } from "./failures.ts"
import { overrideDefaults } from "./serverDefaults.ts"

export interface PgAddress {
  readonly database: Database
  /** It has only letters, digits and underscores. Quote it in SQL, because it can be a reserved word. */
  readonly schema: string
  /** The name for the log, without the password: "postgres://host/database?schema=emqttd". */
  readonly name: string
}

/** Reads `store.url` and `store.ca`. */
export const parseAddress = (url: string, ca: string): Effect.Effect<PgAddress, StoreFailure> =>
  Effect.mapBoth(Effect.fromResult(storeDatabaseOf(url, ca)), {
    onFailure: (message) => storeFailure("other", message),
    onSuccess: (database) => {
      const schema = schemaOf(url)
      const [, written = "", path = ""] = /\/\/(?:[^?#]*@)?([^/?#]*)([^?#]*)/.exec(url) ?? []
      const hosts = written || (database.parameters.get("host") ?? "")
      return { database, schema, name: `postgres://${hosts}${path}?schema=${schema}` }
    }
  })

export type Prepare = (connection: PgConnection, isPooled: boolean) => Effect.Effect<void, SqlError | StoreFailure>

/**
 * A statement without a response after this time counts as a lost connection. The time doubles with each such failure
 * in a row, so that a server that is only slow gets its work done.
 */
const minTimeoutMillis = 5_000
const maxTimeoutMillis = 40_000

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
  private timeoutMillis = minTimeoutMillis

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
      const usual = this.purpose === "export" ? maxTimeoutMillis : this.timeoutMillis
      session.timeoutMillis = Duration.toMillis(within ?? usual)
      const result = yield* work(session.connection).pipe(
        Effect.tapError(() => Effect.sync(() => this.failed(session)))
      )
      this.timeoutMillis = minTimeoutMillis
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
    this.timeoutMillis = Math.min(2 * this.timeoutMillis, maxTimeoutMillis)
    this.skipHost()
  }

  private skipHost(): void {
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
      this.skipHost()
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
        timeoutMillis: minTimeoutMillis,
        maxMessageSize: 512 * 1024 * 1024,
        // Behind a pooler, a statement prepared on one connection does not exist on the next.
        prepare: !this.isPooled
      })
      const scope = Scope.makeUnsafe()
      const session = yield* PgSession.open(connecting, minTimeoutMillis).pipe(
        Scope.provide(scope),
        Effect.onError(() => Scope.close(scope, Exit.void))
      )
      this.held = { session, scope }
      if (!session.isStandby || this.purpose === "export") return session
      return yield* Effect.fail(storeFailure("read_only", `store ${address.name}: the server is a read-only standby`))
    })
  }
}

/** The driver offers neither the server's warnings nor a way to drop a connection. These of its fields give us both. */
interface Driver extends PgConnection {
  readonly session: { readonly socket: Duplex }
  dispatch: (message: BackendMessage<unknown>) => void
  fatal(error: SqlError): void
  query: PgConnection["query"]
}

const isDriver = (connection: PgConnection): connection is Driver =>
  "session" in connection && "dispatch" in connection && "fatal" in connection

/** Identifies a server process. Its id alone does not, because a server uses ids again. */
interface ServerProcess {
  readonly pid: number
  readonly startedAt: string
}

const startedAt = "extract(epoch FROM backend_start)::text"
const introduce = "SELECT pg_backend_pid() AS pid, pg_is_in_recovery() AS is_standby, " +
  `(SELECT ${startedAt} FROM pg_stat_activity WHERE pid = pg_backend_pid()) AS started_at`

/** A statement without a response is looked at this often. */
const watchMillis = 250
const cancelWithin = "1 second"

/**
 * One connection, from its login to its end. A statement succeeds only if the server has responded in time and has not
 * given up waiting for its synchronous standby. A statement that fails may have taken effect.
 */
class PgSession {
  /** How long the server may be silent during a statement, in ms. */
  timeoutMillis: number
  hasTimedOut = false
  isStandby = false
  /** Undefined behind a pooler, where a server process belongs to one transaction only. */
  process: ServerProcess | undefined
  readonly connection: Driver
  /** How long the running statement has waited, in ms, without pauses of this process. Undefined: none runs. */
  private silentMillis: number | undefined
  private readonly isRunning = Latch.makeUnsafe()

  private constructor(driver: Driver, timeoutMillis: number) {
    this.connection = driver
    this.timeoutMillis = timeoutMillis
    const { dispatch } = driver
    const query = driver.query.bind(driver)
    driver.dispatch = (message) => {
      // The response to this session's own request to cancel would look like an error in the statement.
      if (this.hasTimedOut) return
      this.silentMillis &&= 0
      return isUnreplicated(message) ? this.fail(unreplicated) : dispatch(message)
    }
    driver.query = (...statement) =>
      Effect.suspend(() => {
        this.silentMillis = 0
        this.isRunning.openUnsafe()
        return query(...statement)
      }).pipe(Effect.ensuring(Effect.sync(() => this.silentMillis = undefined)))
  }

  static readonly open = Effect.fnUntraced(function* (
    connecting: Effect.Effect<PgConnection, SqlError, Scope.Scope>,
    timeoutMillis: number
  ): Effect.fn.Return<PgSession, SqlError, Scope.Scope> {
    const connection = yield* connecting
    if (!isDriver(connection)) return yield* Effect.die(new Error("the driver of PostgreSQL has changed its fields"))
    const session = new PgSession(connection, timeoutMillis)
    yield* Effect.forkScoped(session.watch())
    const { rows: [row] } = yield* connection.query(introduce, [], false)
    const pid = Number(row?.["pid"])
    session.isStandby = row?.["is_standby"] === true
    // A pooler reports a process id of its own.
    if (pid === connection.processId) session.process = { pid, startedAt: String(row?.["started_at"]) }
    if (!session.isPooled) yield* connection.query(overrideDefaults, [], false)
    return session
  })

  get isPooled(): boolean {
    return this.process === undefined
  }

  get isClosed(): boolean {
    return this.connection.session.socket.destroyed
  }

  /** Ends the process of a former connection. The server may not know that its client is gone, and keep its locks. */
  terminate({ pid, startedAt: at }: ServerProcess): Effect.Effect<unknown, SqlError> {
    const sql = `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid = $1 AND ${startedAt} = $2`
    return this.connection.query(sql, [PgTypes.int4(pid), PgTypes.text(at)], false)
  }

  private watch(): Effect.Effect<never> {
    const look = Effect.suspend(() => {
      if (this.silentMillis === undefined) return this.nextStatement()
      this.silentMillis += watchMillis
      return this.silentMillis > this.timeoutMillis ? this.giveUp() : Effect.void
    })
    return Effect.forever(Effect.andThen(Effect.sleep(watchMillis), look))
  }

  private nextStatement(): Effect.Effect<void> {
    this.isRunning.closeUnsafe()
    return this.isRunning.await
  }

  /** Behind a pooler, only a request to cancel frees a server process that waits for a lock or for its standby. */
  private giveUp(): Effect.Effect<void> {
    this.hasTimedOut = true
    const cancel = this.isPooled ? Effect.timeoutOption(this.connection.interrupt, cancelWithin) : Effect.void
    return Effect.map(cancel, () => this.fail(`no response in ${this.timeoutMillis / 1000} seconds`))
  }

  private fail(message: string): void {
    this.connection.fatal(
      new SqlError({ reason: new ConnectionError({ cause: undefined, message, operation: "query" }) })
    )
  }
}

const unreplicated = "the server has stopped waiting for its synchronous standby, so the commit does not count"

/** The server reports success after this warning. The warning has no code of its own, but it names its source. */
const isUnreplicated = (message: BackendMessage<unknown>): boolean =>
  message._tag === "NoticeResponse" && message.fields.routine === "SyncRepWaitForLSN"
