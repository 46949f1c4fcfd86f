// One connection to a PostgreSQL server, from its login to its end. Used by PgConnector.ts.
// Invariant: a statement succeeds only if the server has responded in time and has not given up waiting for its
// synchronous standby. A statement that fails may have taken effect.
import type * as PgConnection from "@effect/sql-pg/PgConnection"
import type { BackendMessage } from "@effect/sql-pg/PgProtocol"
import * as PgTypes from "@effect/sql-pg/PgTypes"
import { Effect, type Scope } from "effect"
import { ConnectionError, SqlError } from "effect/sql/SqlError"
import type { Duplex } from "node:stream"
import { overrideDefaults } from "./serverDefaults.ts"

/** The driver offers neither the server's warnings nor a way to drop a connection. These of its fields give us both. */
interface Driver extends PgConnection.PgConnection {
  readonly session: { readonly socket: Duplex }
  dispatch: (message: BackendMessage<unknown>) => void
  fatal(error: SqlError): void
  query: PgConnection.PgConnection["query"]
}

const isDriver = (connection: PgConnection.PgConnection): connection is Driver =>
  "session" in connection && "dispatch" in connection && "fatal" in connection

/** Identifies a server process. Its id alone does not, because a server uses ids again. */
export interface ServerProcess {
  readonly pid: number
  readonly startedAt: string
}

const startedAt = "extract(epoch FROM backend_start)::text"
const introduce = "SELECT pg_backend_pid() AS pid, pg_is_in_recovery() AS is_standby, " +
  `(SELECT ${startedAt} FROM pg_stat_activity WHERE pid = pg_backend_pid()) AS started_at`

/** A statement without a response is looked at this often. */
const watchMillis = 250
const cancelWithin = "1 second"

export class PgSession {
  /** How long the server may be silent during a statement, in ms. */
  patienceMillis: number
  hasTimedOut = false
  isStandby = false
  /** Undefined behind a pooler, where a server process belongs to one transaction only. */
  process: ServerProcess | undefined
  private readonly driver: Driver
  /** How long the running statement has waited, in ms, without pauses of this process. Undefined: none runs. */
  private silentMillis: number | undefined

  private constructor(driver: Driver, patienceMillis: number) {
    this.driver = driver
    this.patienceMillis = patienceMillis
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
        return query(...statement)
      }).pipe(Effect.ensuring(Effect.sync(() => this.silentMillis = undefined)))
  }

  static readonly open = Effect.fnUntraced(function* (
    connecting: Effect.Effect<PgConnection.PgConnection, SqlError, Scope.Scope>,
    patienceMillis: number
  ): Effect.fn.Return<PgSession, SqlError, Scope.Scope> {
    const connection = yield* connecting
    if (!isDriver(connection)) return yield* Effect.die(new Error("the driver of PostgreSQL has changed its fields"))
    const session = new PgSession(connection, patienceMillis)
    yield* Effect.forkScoped(session.watch())
    const { rows: [row] } = yield* connection.query(introduce, [], false)
    const pid = Number(row?.["pid"])
    session.isStandby = row?.["is_standby"] === true
    // A pooler reports a process id of its own.
    if (pid === connection.processId) session.process = { pid, startedAt: String(row?.["started_at"]) }
    if (!session.isPooled) yield* connection.query(overrideDefaults, [], false)
    return session
  })

  get connection(): PgConnection.PgConnection {
    return this.driver
  }

  get isPooled(): boolean {
    return this.process === undefined
  }

  get isClosed(): boolean {
    return this.driver.session.socket.destroyed
  }

  /** Ends the process of a former connection. The server may not know that its client is gone, and keep its locks. */
  terminate({ pid, startedAt: at }: ServerProcess): Effect.Effect<unknown, SqlError> {
    const sql = `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid = $1 AND ${startedAt} = $2`
    return this.driver.query(sql, [PgTypes.int4(pid), PgTypes.text(at)], false)
  }

  private watch(): Effect.Effect<never> {
    const look = Effect.suspend(() => {
      if (this.silentMillis === undefined) return Effect.void
      this.silentMillis += watchMillis
      return this.silentMillis > this.patienceMillis ? this.giveUp() : Effect.void
    })
    return Effect.forever(Effect.andThen(Effect.sleep(watchMillis), look))
  }

  /** Behind a pooler, only a request to cancel frees a server process that waits for a lock or for its standby. */
  private giveUp(): Effect.Effect<void> {
    this.hasTimedOut = true
    const cancel = this.isPooled ? Effect.timeoutOption(this.driver.interrupt, cancelWithin) : Effect.void
    return Effect.map(cancel, () => this.fail(`no response in ${this.patienceMillis / 1000} seconds`))
  }

  private fail(message: string): void {
    this.driver.fatal(new SqlError({ reason: new ConnectionError({ cause: undefined, message, operation: "query" }) }))
  }
}

const unreplicated = "the server has stopped waiting for its synchronous standby, so the commit does not count"

/** The server reports success after this warning. The warning has no code of its own, but it names its source. */
const isUnreplicated = (message: BackendMessage<unknown>): boolean =>
  message._tag === "NoticeResponse" && message.fields.routine === "SyncRepWaitForLSN"
