// Runs the statements of one engine, on a connection for writing and one for reading. Used by PostgresEngine.ts.
// Invariants: nothing is committed without the lease (Lease.ts). A transaction and a read never overlap, because a
// checkpoint moves changes from memory into the tables, and a read must see each of them in one of the two.
import type { PgConnection } from "@effect/sql-pg/PgConnection"
import * as PgTypes from "@effect/sql-pg/PgTypes"
import { type Duration, Effect, Semaphore } from "effect"
import type { StoreFailure } from "../Engine.ts"
import type { Step } from "../log/Tables.ts"
import { failureOf } from "./failures.ts"
import { type Lease, silentSeconds } from "./Lease.ts"
import type { PgConnector } from "./PgConnector.ts"
import { synchronous } from "./prepareWriter.ts"
import type { Progress } from "./Progress.ts"
import { begin } from "./serverDefaults.ts"
import { bigint, number, type PgStep, type Query, type Row } from "./sql.ts"

export const runSteps = <A>(name: string, steps: () => Step<PgStep<unknown>, A>): Effect.Effect<A, StoreFailure> =>
  Effect.gen(function* () {
    return yield* steps()
  }).pipe(Effect.mapError((error) => failureOf(name, error)))

export const queryOn = (connection: PgConnection): Query => (sql, ...parameters) =>
  Effect.map(connection.query(sql, parameters), ({ rows }) => rows)

export interface Connections {
  readonly writer: PgConnector
  readonly reader: PgConnector
  readonly lease: Lease
  readonly progress: Progress
  readonly durability: "fsync" | "process"
}

export class PgAccess {
  private readonly connections: Connections
  private readonly turn = Semaphore.makeUnsafe(1)
  private open: PgConnection | undefined

  constructor(connections: Connections) {
    this.connections = connections
  }

  /** Runs in the open transaction, or else on the connection for reading. */
  readonly query: Query = (sql, ...parameters) => this.on((query) => query(sql, ...parameters))

  /** Like `query`, but a SELECT fails rather than return rows that are older than the last commit. */
  readonly current: Query = (sql, ...parameters) =>
    sql.startsWith("SELECT")
      ? this.on((query) => this.connections.progress.readCurrent(query, sql, parameters))
      : this.query(sql, ...parameters)

  /** Runs outside of any transaction, and needs no lease. */
  readonly unchecked = (...statement: Parameters<Query>): Effect.Effect<ReadonlyArray<Row>, StoreFailure> =>
    this.connections.reader.use((connection) => queryOn(connection)(...statement))

  readonly isInTransaction = (): boolean => this.open !== undefined

  /** Locks the row of the lease until the transaction ends. */
  readonly requireLease: PgStep = Effect.suspend(() => this.requireWritable(this.query))

  readonly commit: PgStep = Effect.suspend(() => this.connections.progress.commit(this.query))

  /** Fails when another broker has taken the store, or when the database has lost commits of this one. */
  get whenLost(): Effect.Effect<never, StoreFailure> {
    const { lease, progress } = this.connections
    // A restored backup has an old lease too, which looks as if another broker had taken it.
    const explain = (lostLease: StoreFailure) =>
      Effect.flatMap(
        Effect.ignore(progress.require(this.unchecked)),
        () => progress.hasNoticed ? progress.whenNoticed : Effect.succeed(lostLease)
      )
    return Effect.flatMap(Effect.raceFirst(progress.whenNoticed, Effect.catch(lease.whenLost, explain)), Effect.fail)
  }

  reading<A>(work: Effect.Effect<A, StoreFailure>): Effect.Effect<A, StoreFailure> {
    return this.turn.withPermits(1)(work)
  }

  /** `work` runs `requireLease`, and `commit` at its end. */
  transaction<A>(work: PgStep<A>, within?: Duration.Input): Effect.Effect<A, StoreFailure> {
    return this.connections.writer.use((connection) =>
      this.begin(connection).pipe(
        Effect.andThen(Effect.sync(() => this.open = connection)),
        Effect.andThen(work),
        Effect.ensuring(Effect.sync(() => this.open = undefined))
      ), within).pipe(this.turn.withPermits(1))
  }

  /** Needs one round trip, unless there is a pooler. Reads go on meanwhile. */
  append(schema: string, row: number, batch: Uint8Array): PgStep {
    const { lease, progress, writer } = this.connections
    return writer.use((connection) =>
      Effect.gen({ self: this }, function* () {
        const hasAll = progress.condition(4)
        const insert = `INSERT INTO "${schema}".log SELECT ${bigint(1)}, $2::bytea WHERE ${lease.condition("$3")} ` +
          `AND ${hasAll.sql} ON CONFLICT (batch) DO UPDATE SET body = excluded.body`
        const parameters = [number(row), PgTypes.bytea(batch), lease.token, ...hasAll.parameters]
        if (writer.isPooled) yield* this.begin(connection)
        const { rowCount } = yield* connection.query(insert, parameters)
        if (rowCount !== 1) return yield* Effect.andThen(this.requireWritable(queryOn(connection)), lease.lost)
        if (writer.isPooled) yield* connection.query("COMMIT")
        progress.appended(row)
      })
    )
  }

  private on<A>(work: (query: Query) => PgStep<A>): PgStep<A> {
    return Effect.suspend(() =>
      this.open === undefined
        ? this.connections.reader.use((connection) => work(queryOn(connection)))
        : work(queryOn(this.open))
    )
  }

  private requireWritable(query: Query): PgStep {
    const { lease, progress } = this.connections
    const held = query(`SELECT 1 WHERE ${lease.condition("$1")}`, lease.token)
    return Effect.flatMap(held, (rows) => rows.length === 1 ? progress.require(query) : lease.lost)
  }

  private begin(connection: PgConnection): PgStep {
    const { durability, writer } = this.connections
    // Behind a pooler, a setting for the whole connection would affect other clients of the pooler. The time-out keeps a
    // frozen broker from locking the row of its lease for ever.
    const settings = `SELECT set_config('synchronous_commit', '${synchronous(durability)}', true), ` +
      "set_config('client_min_messages', 'warning', true), set_config('statement_timeout', '0', true), " +
      `set_config('idle_in_transaction_session_timeout', '${silentSeconds}s', true)`
    return Effect.forEach(writer.isPooled ? [begin, settings] : [begin], (sql) => connection.query(sql), {
      discard: true
    })
  }
}
