// A connection to PostgreSQL that reconnects. It connects when it is needed, closes after a failure, and is prepared
// again each time. For a failover, it looks for the primary among the hosts of the address. Each failure has one clear
// line, and a failed connection is never used again.
import type { PgConnection } from "@effect/sql-pg/PgConnection"
import type { BackendMessage } from "@effect/sql-pg/PgProtocol"
import * as PgTypes from "@effect/sql-pg/PgTypes"
import { Duration, Effect, Exit, Latch, Scope, Semaphore } from "effect"
import { ConnectionError, SqlError } from "effect/sql/SqlError"
import { ClosedByServer, type Driver } from "../../base/platform/outbound/connectPostgres.ts"
import type { Database, ServerRole } from "../../base/platform/outbound/Database.ts"
import {
  findPostgres,
  type FoundServer,
  type HostFailure,
  WrongRole
} from "../../base/platform/outbound/findPostgres.ts"
import { storeDatabaseOf } from "../../config/database/databaseOf.ts"
import { schemaOf } from "../../config/storeUrl.ts"
import { type StoreFailure, storeFailure } from "../Engine.ts"
import { failureOf } from "./failures.ts"
import { begin, overrideDefaults } from "./serverDefaults.ts"
import { mayTerminate, terminate } from "./terminate.ts"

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

/**
 * A broker needs the primary, and its writer keeps locks there. An export may read from a standby, and waits longer
 * because it cannot try again.
 */
type Purpose = "writer" | "broker" | "export"

export class PgConnector {
  /**
   * See `FoundServer`. This is known after the first connect. A writer whose role may not end server processes works as
   * behind a pooler too, because nobody could release a lock that lasts as long as its connection.
   */
  isPooled = false
  private readonly address: PgAddress
  private readonly prepare: Prepare
  private readonly purpose: Purpose
  private readonly turn = Semaphore.makeUnsafe(1)
  private held: { readonly session: PgSession; readonly scope: Scope.Closeable } | undefined
  private formerProcess: ServerProcess | undefined
  private timeoutMillis = minTimeoutMillis

  constructor(address: PgAddress, prepare: Prepare, purpose: Purpose = "broker") {
    this.address = address
    this.prepare = prepare
    this.purpose = purpose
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

  private failed({ avoid, hasTimedOut }: PgSession): void {
    if (!hasTimedOut) return
    this.timeoutMillis = Math.min(2 * this.timeoutMillis, maxTimeoutMillis)
    avoid()
  }

  private connected(): Effect.Effect<PgSession, SqlError | StoreFailure> {
    return Effect.suspend(() => {
      const session = this.held?.session
      // An idle connection to a frozen primary would notice the failover only by the time-out of its next statement.
      return session === undefined || session.isClosed || session.isSuperseded()
        ? this.reconnect()
        : Effect.succeed(session)
    })
  }

  private reconnect(): Effect.Effect<PgSession, SqlError | StoreFailure> {
    return Effect.gen({ self: this }, function* () {
      yield* this.drop()
      const session = yield* this.connect()
      this.isPooled = session.isPooled
      if (this.formerProcess !== undefined) yield* session.terminate(this.formerProcess)
      this.formerProcess = session.process
      yield* this.prepare(session.connection, this.isPooled)
      return session
    })
  }

  /** If the only server is read-only, it still serves reads. */
  private get role(): ServerRole {
    if (this.purpose === "export") return "any"
    return this.address.database.servers.length > 1 ? "read-write" : "primary"
  }

  private connect(): Effect.Effect<PgSession, SqlError | StoreFailure> {
    const { database, name } = this.address
    const scope = Scope.makeUnsafe()
    return findPostgres(database, this.role, { timeoutMillis: minTimeoutMillis, maxMessageSize: 512 * 1024 * 1024 })
      .pipe(
        Effect.mapError((failures) => failureOfHosts(name, failures)),
        Effect.flatMap((found) => PgSession.open(found, name, this.purpose)),
        Scope.provide(scope),
        Effect.tap((session) => Effect.sync(() => this.held = { session, scope })),
        Effect.onError(() => Scope.close(scope, Exit.void))
      )
  }
}

/** Has the reasons of all hosts. If one of them may recover soon, clients should wait for it. */
const failureOfHosts = (name: string, failures: ReadonlyArray<HostFailure>): StoreFailure => {
  const prefix = `store ${name}: `
  const all = failures.map((one) =>
    one instanceof WrongRole ? storeFailure("read_only", prefix + one.message) : failureOf(name, one)
  )
  const { kind = "unreachable" } = all.find(({ kind }) => kind === "unreachable" || kind === "read_only") ?? all[0] ??
    {}
  return storeFailure(kind, prefix + all.map(({ message }) => message.slice(prefix.length)).join("; "))
}

/** Identifies a server process. Its id alone does not, because a server uses ids again. */
interface ServerProcess {
  readonly pid: number
  readonly startedAt: string
}

const startedAt = "extract(epoch FROM backend_start)::text"
const introduce = `SELECT ${startedAt} AS started_at, ${mayTerminate} AS may_terminate FROM pg_stat_activity ` +
  "WHERE pid = pg_backend_pid()"

/** Pgpool-II sends a SELECT to a standby unless it begins with this comment. A client cannot tell Pgpool-II from a server. */
const onPrimary = "/*NO LOAD BALANCE*/"

/** A statement without a response is looked at this often. */
const watchMillis = 250
const cancelWithin = "1 second"

/**
 * One connection, from its login to its end. A statement succeeds only if the server has responded in time and has not
 * given up waiting for its synchronous standby. A statement that fails may have taken effect.
 */
class PgSession {
  /** How long the server may be silent during a statement, in ms. */
  timeoutMillis = minTimeoutMillis
  hasTimedOut = false
  isPooled: boolean
  readonly avoid: () => void
  readonly isSuperseded: () => boolean
  /** Undefined behind a pooler, where a server process belongs to one transaction only. */
  process: ServerProcess | undefined
  readonly connection: Driver
  /** How long the running statement has waited, in ms, without pauses of this process. Undefined: none runs. */
  private silentMillis: number | undefined
  private readonly isRunning = Latch.makeUnsafe()

  private constructor({ avoid, connection: driver, isPooled, isSuperseded }: FoundServer) {
    this.connection = driver
    this.isPooled = isPooled
    this.avoid = avoid
    this.isSuperseded = isSuperseded
    const { dispatch } = driver
    const query = driver.query.bind(driver)
    driver.dispatch = (message) => {
      // The response to this session's own request to cancel would look like an error in the statement.
      if (this.hasTimedOut) return
      this.silentMillis &&= 0
      return isUnreplicated(message) ? this.fail(unreplicated) : dispatch(message)
    }
    driver.query = (sql, ...rest) =>
      Effect.suspend(() => {
        this.silentMillis = 0
        this.isRunning.openUnsafe()
        return query(onPrimary + sql, ...rest)
      }).pipe(Effect.ensuring(Effect.sync(() => this.silentMillis = undefined)))
  }

  static readonly open = Effect.fnUntraced(function* (
    found: FoundServer,
    name: string,
    purpose: Purpose
  ): Effect.fn.Return<PgSession, SqlError | StoreFailure, Scope.Scope> {
    const session = new PgSession(found)
    const { connection, isPooled } = session
    yield* Effect.forkScoped(session.watch())
    if (isPooled) return yield* Effect.as(requireTransactions(connection, name), session)
    const { rows: [row] } = yield* connection.query(introduce, [], false)
    session.isPooled = purpose === "writer" && row?.["may_terminate"] === false
    session.process = { pid: connection.processId, startedAt: String(row?.["started_at"]) }
    yield* connection.query(overrideDefaults, [], false)
    return session
  })

  get isClosed(): boolean {
    return this.connection.session.socket.destroyed
  }

  /** Ends the process of a former connection. The server may not know that its client is gone, and keep its locks. */
  terminate({ pid, startedAt: at }: ServerProcess): Effect.Effect<unknown, SqlError> {
    return terminate(this.connection, `pid = $1 AND ${startedAt} = $2`, [PgTypes.int4(pid), PgTypes.text(at)])
  }

  private watch(): Effect.Effect<never> {
    const look = Effect.suspend(() => {
      if (this.silentMillis === undefined) return this.nextStatement()
      this.silentMillis += watchMillis
      if (this.silentMillis > watchMillis && this.isSuperseded()) {
        return Effect.sync(() => this.fail("another host is the primary now"))
      }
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

/** In its statement mode, PgBouncer responds to BEGIN with a protocol violation, and closes the connection. */
const requireTransactions = (connection: PgConnection, name: string): Effect.Effect<unknown, SqlError | StoreFailure> =>
  connection.query(begin).pipe(
    Effect.andThen(connection.query("ROLLBACK")),
    Effect.mapError((error) => {
      const { cause } = error.reason
      if (!(cause instanceof ClosedByServer) || cause.sqlState !== "08P01") return error
      const advice = "The store needs transactions, so give the pooler pool_mode = transaction"
      return storeFailure("unreachable", `store ${name}: ${cause.message}. ${advice}`)
    })
  )

const unreplicated = "the server has stopped waiting for its synchronous standby, so the commit does not count"

/** The server reports success after this warning. The warning has no code of its own, but it names its source. */
const isUnreplicated = (message: BackendMessage<unknown>): boolean =>
  message._tag === "NoticeResponse" && message.fields.routine === "SyncRepWaitForLSN"
