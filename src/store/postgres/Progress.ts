// Notices a database that has gone back in time: a standby that lacked the last commits was promoted, or a backup was
// restored. The broker's memory does not match the tables then, so it must write nothing more. Used by PgAccess.ts.
//
// A row in the table `record` counts the transactions, and each append leaves a row in the log until the next
// transaction. So the database has all commits if it has the count of the last transaction and the last row since then.
// Every write checks this in its own transaction, because behind a pooler a failover closes no connection.
import * as PgTypes from "@effect/sql-pg/PgTypes"
import { Deferred, Effect } from "effect"
import { type StoreFailure, storeFailure } from "../Engine.ts"
import { RecordWriter } from "../records/RecordWriter.ts"
import { writeRecord } from "../records/rows.ts"
import { leaseKind } from "./Lease.ts"
import { bigint, bytesIn, number, type PgStep, type Query } from "./sql.ts"

const key = "progress"
const here = `kind = '${leaseKind}' AND key_hash = sha256('${key}')`

/** The body ends with the count in big-endian order, so the server can compare two bodies. */
const bodyOf = (count: bigint): PgTypes.Parameter => {
  const value = Buffer.alloc(8)
  value.writeBigUInt64BE(count)
  const writer = new RecordWriter(64)
  writeRecord(writer, { kind: leaseKind, key, value })
  return PgTypes.bytea(writer.written().slice())
}

export class Progress {
  private readonly schema: string
  private readonly name: string
  /** The count after the last transaction that is known to be committed. 0: this broker has made none yet. */
  private count = 0n
  private body = bodyOf(0n)
  /** The last row that was appended since then; 0: none. */
  private row = 0
  private readonly loss = Deferred.makeUnsafe<never, StoreFailure>()
  /** Fails when this broker notices that commits are missing. */
  readonly whenLost = Deferred.await(this.loss)

  constructor(schema: string, name: string) {
    this.schema = schema
    this.name = name
  }

  /** An SQL condition that is true if the database has all commits. It takes `parameters` from this position on. */
  condition(position: number): string {
    const { row, schema } = this
    const count = `$${position}::bytea`
    const hasRow = row === 0 ? "true" : `EXISTS (SELECT 1 FROM "${schema}".log WHERE batch = ${bigint(position + 1)})`
    // A greater count comes from a transaction whose response was lost. That one has checked the row.
    return `EXISTS (SELECT 1 FROM "${schema}".record WHERE ${here} AND (body > ${count} OR body = ${count} AND ${hasRow}))`
  }

  get parameters(): ReadonlyArray<PgTypes.Parameter> {
    return this.row === 0 ? [this.body] : [this.body, number(this.row)]
  }

  appended(row: number): void {
    this.row = row
  }

  /** Fails if the database lacks a commit of this broker. */
  require(query: Query): PgStep {
    return Effect.gen({ self: this }, function* () {
      if (this.count === 0n) return
      const rows = yield* query(`SELECT 1 WHERE ${this.condition(1)}`, ...this.parameters)
      if (rows.length === 0) return yield* Effect.andThen(Deferred.fail(this.loss, this.wentBack), this.whenLost)
    })
  }

  /** A restored backup has an old lease too, which looks as if another broker had taken it. Returns the true cause. */
  explain(lostLease: StoreFailure, query: Query): Effect.Effect<StoreFailure> {
    return Effect.match(this.storedCount(query), {
      onSuccess: (count) => count < this.count ? this.wentBack : lostLease,
      onFailure: () => lostLease
    })
  }

  /** Counts the open transaction, and commits it. */
  commit(query: Query): PgStep {
    const { schema } = this
    return Effect.gen({ self: this }, function* () {
      const count = (yield* this.storedCount(query)) + 1n
      yield* query(
        `INSERT INTO "${schema}".record VALUES ('${leaseKind}', sha256('${key}'), '${key}', $1) ` +
          "ON CONFLICT (kind, key_hash) DO UPDATE SET body = excluded.body",
        bodyOf(count)
      )
      yield* query("COMMIT")
      this.count = count
      this.body = bodyOf(count)
      this.row = 0
    })
  }

  private storedCount(query: Query): PgStep<bigint> {
    return Effect.map(query(`SELECT body FROM "${this.schema}".record WHERE ${here}`), ([row]) => {
      const body = Buffer.from(bytesIn(row?.["body"]))
      return body.length < 8 ? 0n : body.readBigUInt64BE(body.length - 8)
    })
  }

  private get wentBack(): StoreFailure {
    return storeFailure(
      "damaged",
      `store ${this.name}: the database has gone back in time and has lost changes that were acknowledged; ` +
        "was an asynchronous standby promoted, or a backup restored? After a restart the broker goes on with what is left"
    )
  }
}
