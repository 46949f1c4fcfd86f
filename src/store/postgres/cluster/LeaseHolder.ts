// Runs the statements with which the holder of a member's lease changes the shared tables. Used by PgSharedDatabase.ts.
// Invariant: no statement takes effect in a database that lacks a commit of this holder (../Progress.ts). Such a broker
// would, for example, delete the rows of sessions that have left it only in its memory.
//
// A database cannot go back in time unless its server restarts or changes, or its tables are made again. So each
// statement names the _incarnation_ of the database for which the holder has checked its commits.
import * as PgTypes from "@effect/sql-pg/PgTypes"
import { Effect } from "effect"
import type { RecordRow, StoreFailure } from "../../Engine.ts"
import { type Condition, Progress, type SharedProgress } from "../Progress.ts"
import { recordValues } from "../rewinds.ts"
import { bigint, number, type Row } from "../sql.ts"
import type { ClusterConnection } from "./ClusterConnection.ts"
import { withSettings } from "./clusterSchema.ts"

/** The row of the member, as its holder has taken it. */
export interface TakenRow {
  readonly name: string
  readonly token: number
  readonly epoch: number
  readonly beats: number
  /** The schema of the member's store, and its name for messages. */
  readonly store: string
  readonly storeName: string
}

/** The value of the column `pid`. It is right once the connection was made. */
export const ownPid = ({ connector }: ClusterConnection): string => connector.isPooled ? "NULL" : "pg_backend_pid()"

type Rows = ReadonlyArray<Row>

export class LeaseHolder implements SharedProgress {
  readonly connection: ClusterConnection
  readonly progress: Progress
  private readonly row: TakenRow
  /** The number of renewals that are known to be committed. */
  private beats: number
  private checkedIncarnation = ""
  private hasReleased = false

  constructor(connection: ClusterConnection, row: TakenRow) {
    this.connection = connection
    this.row = row
    this.beats = row.beats
    this.progress = new Progress(row.store, row.storeName, this)
  }

  /** A later holder or the removal of the member is no loss. Only `markMembers` releases the lease of a running broker. */
  condition(position: number): Condition {
    const { beats, connection: { schema }, row: { epoch, name, token } } = this
    const [ownToken, ownBeats, ownEpoch] = [1, 2, 3].map((offset) => bigint(position + offset))
    return {
      sql: `coalesce((SELECT token > ${ownToken} OR token = ${ownToken} AND beats >= ${ownBeats} AND NOT released ` +
        `FROM ${schema}.member WHERE name = $${position}), (SELECT removed_epoch >= ${ownEpoch} FROM ${schema}.cluster))`,
      parameters: [PgTypes.text(name), number(token), number(beats), number(epoch)]
    }
  }

  /**
   * `statement` gets an SQL expression for the holder's token, which is null in another incarnation. `wasHolder` says
   * whether the statement has found the row of that token. Returns undefined if the holder has lost its lease.
   */
  query(
    statement: (token: string) => string,
    parameters: ReadonlyArray<PgTypes.Parameter>,
    wasHolder = (rows: Rows) => rows.length > 0
  ): Effect.Effect<Rows | undefined, StoreFailure> {
    return Effect.gen({ self: this }, function* () {
      do {
        if (this.hasReleased) return undefined
        if (this.progress.hasNoticed) return yield* Effect.flatMap(this.progress.whenNoticed, Effect.fail)
        const token = this.tokenIn(`$${parameters.length + 1}`)
        const rows = yield* this.connection.query(
          statement(token),
          ...parameters,
          PgTypes.text(this.checkedIncarnation)
        )
        if (wasHolder(rows)) return rows
      } while (yield* this.check)
      return undefined
    })
  }

  /** Like `query`, for a block, which has no parameters and no result. */
  run(block: (token: string) => string): Effect.Effect<void, StoreFailure> {
    return Effect.flatMap(
      this.check,
      (isHolder) =>
        isHolder
          ? Effect.asVoid(this.connection.query(block(this.tokenIn(`'${this.checkedIncarnation}'`))))
          : Effect.void
    )
  }

  /** Returns false if the holder has lost its lease. */
  change(columns: string, ...parameters: ReadonlyArray<PgTypes.Parameter>): Effect.Effect<boolean, StoreFailure> {
    const { schema } = this.connection
    const update = (token: string) =>
      `UPDATE ${schema}.member SET ${columns} WHERE ${withSettings} AND token = ${token} AND NOT released RETURNING beats`
    return Effect.map(this.query(update, parameters), (rows) => {
      this.beats = Math.max(this.beats, Number(rows?.[0]?.["beats"] ?? 0))
      return rows !== undefined
    })
  }

  readonly release: Effect.Effect<unknown, StoreFailure> = Effect.ensuring(
    Effect.suspend(() => this.change("released = true")),
    Effect.sync(() => this.hasReleased = true)
  )

  /**
   * Releases the leases of all members, which stops them, and marks their stores. A member that has lost no commit of its
   * own still remembers those of others, and a dead one notices nothing. Only the first member that comes here does this.
   */
  markMembers(mark: RecordRow): Effect.Effect<unknown, StoreFailure> {
    const { connection, connection: { schema }, row: { store, token } } = this
    return connection.query(`DO $$ DECLARE one text; BEGIN
      PERFORM ${withSettings};
      PERFORM FROM ${schema}.cluster FOR UPDATE;
      IF EXISTS (SELECT 1 FROM ${schema}.member WHERE store = '${store}' AND token = ${token} AND released) THEN RETURN; END IF;
      UPDATE ${schema}.member SET released = true;
      FOR one IN SELECT store FROM ${schema}.member WHERE to_regclass(format('%I.record', store)) IS NOT NULL LOOP
        EXECUTE format('INSERT INTO %I.record VALUES ', one) || $mark$${
      recordValues(mark)
    } ON CONFLICT DO NOTHING$mark$;
      END LOOP;
    END $$`)
  }

  /** It has only digits, full stops and spaces. A crash of the server shows only in the process of the connection. */
  private get incarnation(): string {
    const { connection } = this
    return "concat_ws(' ', extract(epoch FROM pg_postmaster_start_time()), " +
      `pg_relation_filenode('${connection.schema}.owner'), ${ownPid(connection)})`
  }

  private tokenIn(incarnation: string): string {
    return `CASE WHEN ${this.incarnation} = ${incarnation} THEN ${this.row.token}::bigint END`
  }

  /** Fails if commits are missing. Returns false if the holder has lost its lease, and perhaps its store has no tables. */
  private readonly check: Effect.Effect<boolean, StoreFailure> = Effect.gen({ self: this }, function* () {
    const { connection, progress, row: { name, token } } = this
    if (this.hasReleased) return false
    const query = connection.query.bind(connection)
    const [found] = yield* query(
      `SELECT ${this.incarnation} AS incarnation FROM ${connection.schema}.member WHERE name = $1 AND token = ${token}`,
      PgTypes.text(name)
    )
    yield* progress.require(query, this.condition(1))
    if (found === undefined) return false
    yield* progress.require(query)
    this.checkedIncarnation = String(found["incarnation"])
    return true
  })
}
