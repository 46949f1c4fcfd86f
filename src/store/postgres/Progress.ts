// Notices a database that has gone back in time: a standby that lacked the last commits was promoted, or a backup was
// restored. The broker's memory does not match the tables then. Used by PgAccess.ts and cluster/LeaseHolder.ts.
//
// A row in the table `record` counts the transactions, and each append leaves a row in the log until the next
// transaction. So the database has all commits if it has the count of the last transaction and the last row since then.
// Every write checks this in its own transaction, because behind a pooler a failover closes no connection.
// Invariant: a broker that has noticed a loss writes nothing more, except the marks of rewinds.ts.
import * as PgTypes from "@effect/sql-pg/PgTypes"
import { Deferred, Effect } from "effect"
import { type StoreFailure, storeFailure } from "../Engine.ts"
import { RecordWriter } from "../records/RecordWriter.ts"
import { writeRecord } from "../records/rows.ts"
import { isDivisionByZero } from "./failures.ts"
import { leaseKind } from "./Lease.ts"
import { bigint, bytesIn, number, type PgStep, type Query, type Row } from "./sql.ts"

const key = "progress"
const here = `kind = '${leaseKind}' AND key_hash = sha256('${key}')`

/** The body ends with the count in big-endian order, so the server can compare two bodies. */
const bodyOf = (count: number): PgTypes.Parameter => {
  const value = Buffer.alloc(8)
  value.writeBigUInt64BE(BigInt(count))
  const writer = new RecordWriter(64)
  writeRecord(writer, { kind: leaseKind, key, value })
  return PgTypes.bytea(writer.written().slice())
}

export const storedCount = (query: Query, schema: string): PgStep<number> =>
  Effect.map(query(`SELECT body FROM "${schema}".record WHERE ${here}`), ([row]) => {
    const body = Buffer.from(bytesIn(row?.["body"]))
    return body.length < 8 ? 0 : Number(body.readBigUInt64BE(body.length - 8))
  })

export interface Position {
  /** The count after the last transaction. */
  readonly count: number
  /** The last row that was appended since then; 0: none. */
  readonly row: number
}

export interface Condition {
  readonly sql: string
  readonly parameters: ReadonlyArray<PgTypes.Parameter>
}

/** What a member of a cluster has written to the shared tables. */
export interface SharedProgress {
  /** True if these tables have all of it, and no other member has noticed a loss. Its parameters begin at `position`. */
  condition(position: number): Condition
}

const unshared: SharedProgress = { condition: () => ({ sql: "true", parameters: [] }) }

export class Progress {
  /** The last commit that is known to be in the database. Its count is 0 until this broker has made one. */
  position: Position = { count: 0, row: 0 }
  onCommit: () => void = () => {}
  private readonly schema: string
  private readonly name: string
  private readonly shared: SharedProgress
  private body = bodyOf(0)
  private readonly loss = Deferred.makeUnsafe<StoreFailure>()
  /** Ends when this broker notices that commits are missing. */
  readonly whenNoticed = Deferred.await(this.loss)

  constructor(schema: string, name: string, shared = unshared) {
    this.schema = schema
    this.name = name
    this.shared = shared
  }

  get hasNoticed(): boolean {
    return Deferred.isDoneUnsafe(this.loss)
  }

  /** True if the database has all commits. Its parameters begin at `position`. */
  condition(position: number): Condition {
    const { body, position: { count, row }, schema } = this
    if (this.hasNoticed) return { sql: "false", parameters: [] }
    const shared = this.shared.condition(position)
    if (count === 0) return shared
    const at = position + shared.parameters.length
    const hasRow = row === 0 ? "true" : `EXISTS (SELECT 1 FROM "${schema}".log WHERE batch = ${bigint(at + 1)})`
    // A greater count comes from a transaction whose response was lost. That one has checked the row.
    const own =
      `SELECT 1 FROM "${schema}".record WHERE ${here} AND (body > $${at}::bytea OR body = $${at} AND ${hasRow})`
    return {
      sql: `${shared.sql} AND EXISTS (${own})`,
      parameters: [...shared.parameters, body, ...row === 0 ? [] : [number(row)]]
    }
  }

  appended(row: number): void {
    this.position = { count: this.position.count, row }
    this.onCommit()
  }

  /** Fails if the database lacks a commit of this broker. A standby is only behind, so its response proves no loss. */
  require<Failure>(
    query: (...statement: Parameters<Query>) => Effect.Effect<ReadonlyArray<Row>, Failure>,
    condition?: Condition
  ): Effect.Effect<void, Failure | StoreFailure> {
    return Effect.gen({ self: this }, function* () {
      const { parameters, sql } = condition ?? this.condition(1)
      const [row] = yield* query(`SELECT ${sql} AS has_all, pg_is_in_recovery() AS is_standby`, ...parameters)
      if (row?.["is_standby"] !== false) return yield* Effect.fail(this.staleRead)
      if (row["has_all"] !== true) return yield* this.notice()
    })
  }

  /**
   * Runs a SELECT that fails if its server lacks the last transaction, whatever a proxy does with each statement. Only
   * transactions change the tables that a running broker reads.
   */
  readCurrent(query: Query, select: string, parameters: ReadonlyArray<PgTypes.Parameter>): ReturnType<Query> {
    // SQL has no expression that raises an error. The server computes this division once, before the first row.
    const check = `SELECT 1 / count(*) FROM "${this.schema}".record WHERE ${here} AND body >= $${parameters.length + 1}`
    return Effect.catchIf(
      query(`SELECT * FROM (${select}) AS result WHERE (${check}) = 1`, ...parameters, this.body),
      isDivisionByZero,
      () => Effect.fail(this.staleRead)
    )
  }

  /** Counts the open transaction, and commits it. */
  commit(query: Query): PgStep {
    const { schema } = this
    return Effect.gen({ self: this }, function* () {
      const count = (yield* storedCount(query, schema)) + 1
      yield* query(
        `INSERT INTO "${schema}".record VALUES ('${leaseKind}', sha256('${key}'), '${key}', $1) ` +
          "ON CONFLICT (kind, key_hash) DO UPDATE SET body = excluded.body",
        bodyOf(count)
      )
      yield* query("COMMIT")
      this.position = { count, row: 0 }
      this.body = bodyOf(count)
      this.onCommit()
    })
  }

  private notice(): Effect.Effect<never, StoreFailure> {
    const failure = storeFailure(
      "damaged",
      `store ${this.name}: the database has gone back in time and has lost changes that were acknowledged; ` +
        "was an asynchronous standby promoted, or a backup restored? After a restart the broker goes on with what is left"
    )
    return Effect.andThen(Deferred.succeed(this.loss, failure), Effect.fail(failure))
  }

  private get staleRead(): StoreFailure {
    return storeFailure(
      "read_only",
      `store ${this.name}: a read came from a standby, or from another server that lacks the last commits; ` +
        "if a proxy balances reads, let it send all statements of the broker to the primary"
    )
  }
}
