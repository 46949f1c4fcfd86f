// Finds a suitable server among the hosts of a PostgreSQL URL, for the store, authentication and sinks. The next host is
// tried while a silent one still has time (as in "Happy Eyeballs"), and all connections of the process begin with the
// host that has worked last. The connection prepares statements only if no pooler is in between.
import type { PgConnection } from "@effect/sql-pg/PgConnection"
import { Deferred, Effect, Exit, Predicate, Scope } from "effect"
import { ConnectionError, SqlError } from "effect/sql/SqlError"
import { BoundedMap } from "../../std/BoundedMap.ts"
import { connectPostgres, type Driver, type PostgresOptions } from "./connectPostgres.ts"
import { ConnectFailed, type Database, type Server, type ServerRole } from "./Database.ts"

export interface FoundServer {
  readonly connection: Driver
  /**
   * True if a pooler such as PgBouncer is between the broker and the server. Then a server process belongs to one
   * transaction only, and neither settings nor prepared statements last.
   */
  readonly isPooled: boolean
  /** Lets later connections begin with the next host, because this one takes logins but does no work. */
  readonly avoid: () => void
  /** True if a later connection of this process has found the primary on another host. */
  readonly isSuperseded: () => boolean
}

/** The server works, but does not have the role that is needed. */
export class WrongRole extends Error {
  readonly _tag = "WrongRole"
}

export type HostFailure = SqlError | WrongRole

/** The next host begins after this time. A standby is asked again at this interval, while another host is silent. */
const staggerMillis = 500

/** The index of the host to begin with. A forgotten entry costs one search. */
const firstHosts = new BoundedMap<string, number>(256, { unshared: "the keys come from the settings" })
const primaries = new BoundedMap<string, number>(256, { unshared: "the keys come from the settings" })

/** Fails with the reason of each host, in the order in which they were tried. */
export const findPostgres = Effect.fnUntraced(function* (
  database: Database,
  role: ServerRole,
  options: PostgresOptions
): Effect.fn.Return<FoundServer, ReadonlyArray<HostFailure>, Scope.Scope> {
  const { servers } = database
  const key = JSON.stringify([servers, database.database, role])
  const first = firstHosts.get(key) ?? 0
  const hosts = [...servers.entries()].map(([index, server]) => ({
    index,
    server,
    failure: Deferred.makeUnsafe<HostFailure>()
  }))
  const order = [...hosts.slice(first), ...hosts.slice(0, first)]
  const stagger = Math.min(staggerMillis, options.timeoutMillis / servers.length)
  const found = Deferred.makeUnsafe<FoundServer, ReadonlyArray<HostFailure>>()
  const owner = yield* Effect.scope

  const attempt = Effect.fnUntraced(function* (index: number, server: Server) {
    const scope = yield* Scope.fork(owner)
    const avoid = () => void (firstHosts.get(key) === index && firstHosts.set(key, (index + 1) % servers.length))
    const isSuperseded = () => (primaries.get(key) ?? index) !== index
    let isChosen = false
    yield* connectAs(role, database, server, options).pipe(
      Scope.provide(scope),
      Effect.map((one) => {
        if (Deferred.isDoneUnsafe(found)) return
        isChosen = true
        firstHosts.set(key, index)
        if (role !== "any") primaries.set(key, index)
        Deferred.doneUnsafe(found, Effect.succeed({ ...one, avoid, isSuperseded }))
      }),
      Effect.ensuring(Effect.suspend(() => isChosen ? Effect.void : Scope.close(scope, Exit.void)))
    )
  })
  const search = Effect.gen(function* () {
    for (const { failure, index, server } of order) {
      yield* attempt(index, server).pipe(
        Effect.tapError((error) => Effect.andThen(Deferred.succeed(failure, error), Effect.sleep(staggerMillis))),
        Effect.retry({ while: (error) => error instanceof WrongRole }),
        Effect.catchDefect((defect) => Deferred.die(found, defect)),
        Effect.ignore,
        Effect.forkChild
      )
      yield* Effect.timeoutOption(Deferred.await(failure), stagger)
    }
    return yield* Effect.flatMap(Effect.forEach(order, ({ failure }) => Deferred.await(failure)), Effect.fail)
  })
  return yield* Effect.raceFirst(Deferred.await(found), search)
})

const connectAs = Effect.fnUntraced(function* (
  role: ServerRole,
  database: Database,
  server: Server,
  options: PostgresOptions
): Effect.fn.Return<Pick<FoundServer, "connection" | "isPooled">, HostFailure, Scope.Scope> {
  const connection = yield* connectPostgres(database, server, options)
  const { is_read_only, is_standby, pid } = yield* Effect.timeoutOrElse(introduction(connection, role), {
    duration: options.timeoutMillis,
    orElse: () => {
      const cause = new ConnectFailed(`no response in ${options.timeoutMillis / 1000} seconds`)
      return Effect.fail(new SqlError({ reason: new ConnectionError({ cause, operation: "connect" }) }))
    }
  })
  if (is_standby === true) return yield* Effect.fail(new WrongRole("the server is a read-only standby"))
  if (is_read_only === true && role === "read-write") {
    return yield* Effect.fail(new WrongRole("the server is read-only (default_transaction_read_only)"))
  }
  // A pooler reports a process id of its own at the login.
  const isPooled = Number(pid) !== connection.processId
  if (isPooled) {
    const query = connection.query.bind(connection)
    connection.query = (sql, parameters) => query(sql, parameters, false)
  }
  return { connection, isPooled }
})

const ofRole = ", pg_is_in_recovery() AS is_standby, current_setting('transaction_read_only') = 'on' AS is_read_only"

/** Another database with this protocol may lack the function. It then counts as a pooler, which is always safe. */
const introduction = (connection: PgConnection, role: ServerRole) =>
  connection.query(`SELECT pg_backend_pid() AS pid${role === "any" ? "" : ofRole}`, [], false).pipe(
    Effect.map(({ rows: [row] }) => row ?? {}),
    Effect.catchIf(
      ({ reason }) => role === "any" && Predicate.hasProperty(reason.cause, "severity"),
      () => Effect.succeed<{ readonly [column: string]: unknown }>({})
    )
  )
