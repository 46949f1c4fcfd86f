// The tables of the LogStore in PostgreSQL. The caller says how statements and transactions run.
import * as PgTypes from "@effect/sql-pg/PgTypes"
import { Effect } from "effect"
import type { KeyedRow, Lost, OnDamage, Tables, Writes } from "../log/Tables.ts"
import { readSession, readSubscription } from "../records/rows.ts"
import { aroundUnreadable } from "./aroundUnreadable.ts"
import { type Decode, decoded, lostWith, recordKey, removeDamaged, retainedTopic } from "./damagedRows.ts"
import { leaseKind } from "./Lease.ts"
import { oldQueueTables, type PgQueueTables, queueTables } from "./queueTables.ts"
import { storeVersion } from "./schema.ts"
import { bigint, bytesIn, number, type PgStep, type Query, recordKeyText, type Row } from "./sql.ts"
import { writeRows } from "./writeRows.ts"

export interface PgStatements {
  readonly query: Query
  readonly isInTransaction: () => boolean
  readonly onDamage: OnDamage
  /** Adds a row to the log. It is missing where the tables have no log, or are only read. */
  readonly append?: (row: number, batch: Uint8Array) => PgStep
  /** Ends the transaction after each `write`. It is missing where the caller makes one transaction of many writes. */
  readonly commit?: PgStep
}

const numbered = (row: Row): KeyedRow<number> => ({ key: Number(row["name"]), body: bytesIn(row["body"]) })

export class PgTables implements Tables<PgStep<unknown>> {
  readonly queues: PgQueueTables
  private readonly statements: PgStatements
  private readonly schema: string
  private readonly version: number
  private readonly encoding: string

  /** `encoding` is that of the database. It matters only for lists of retained messages and records. */
  constructor(statements: PgStatements, schema: string, version: number, encoding = "UTF8") {
    this.encoding = encoding
    this.statements = statements
    this.schema = schema
    this.version = version
    const queues = (version < storeVersion ? oldQueueTables : queueTables)(statements.query, schema)
    this.queues = aroundUnreadable(queues, statements.query, statements.isInTransaction)
  }

  readLog(after: number, limit: number) {
    if (this.version < storeVersion) return Effect.succeed([])
    const select = `SELECT batch::float8 AS name, body FROM "${this.schema}".log WHERE batch > ${
      bigint(1)
    } ORDER BY batch`
    return this.list(`${select} LIMIT ${bigint(2)}`, [number(after), number(limit)], numbered)
  }

  append(row: number, batch: Uint8Array) {
    return this.statements.append?.(row, batch) ?? Effect.die(new Error("these tables take no batches"))
  }

  write(writes: Writes) {
    const { queues, schema, statements: { commit = Effect.void, query }, version } = this
    return Effect.gen(function* () {
      for (const damaged of writes.damaged ?? []) yield* removeDamaged(query, schema, damaged)
      for (const [operation, records] of writes.rows) yield* writeRows(query, schema, operation, records)
      yield* queues.write(writes)
      if (writes.checkpointed !== undefined) {
        const { highest: { committedAt, message, session }, through } = writes.checkpointed
        yield* query(
          `UPDATE "${schema}".highest SET session = ${bigint(1)}, message = ${bigint(2)}, committed_at = ${bigint(3)}`,
          ...[session, message, committedAt].map((value) => number(value))
        )
        if (version === storeVersion) {
          yield* query(`DELETE FROM "${schema}".log WHERE batch <= ${bigint(1)}`, number(through))
        }
      }
      yield* commit
    })
  }

  readHighest() {
    return Effect.map(
      this.statements.query(
        `SELECT session::float8, message::float8, committed_at::float8 FROM "${this.schema}".highest`
      ),
      ([row]) => ({
        session: Number(row?.["session"] ?? 0),
        message: Number(row?.["message"] ?? 0),
        committedAt: Number(row?.["committed_at"] ?? 0)
      })
    )
  }

  readSessions(after: number, limit: number) {
    const select = `SELECT session::float8 AS name, body FROM "${this.schema}".session WHERE session > ${bigint(1)}`
    return this.readIntact(
      after,
      (last) => this.statements.query(`${select} ORDER BY session LIMIT ${bigint(2)}`, number(last), number(limit)),
      Number,
      (session, row) => this.checked("session", [session], row, (from) => readSession(from, session).session)
    )
  }

  readSessionRows(first: number, last: number) {
    const rowsOf = <Key extends number | string>(
      table: string,
      column: string,
      keyOf: (name: unknown) => Key,
      decode: Decode<unknown>
    ) =>
      Effect.map(
        this.statements.query(
          `SELECT session::float8, ${column} AS name, body FROM "${this.schema}".${table} ` +
            `WHERE session BETWEEN ${bigint(1)} AND ${bigint(2)} ORDER BY 1, 2`,
          number(first),
          number(last)
        ),
        (rows) =>
          rows.flatMap((row) => {
            const [session, key] = [Number(row["session"]), keyOf(row["name"])]
            const intact = this.checked(table, [session, key], row, decode)
            return intact === undefined ? [] : { session, key, body: intact.body }
          })
      )
    return Effect.all({
      subscriptions: rowsOf("subscription", `topic_filter COLLATE "C"`, String, (from) => readSubscription(from, 0)),
      awaitingPubrel: rowsOf("awaiting_pubrel", "packet_identifier", Number, (from) => from.float64())
    })
  }

  readRetained(after: string, limit: number) {
    const select = `SELECT topic AS name, body FROM "${this.schema}".retained WHERE ${this.ascending("topic")}`
    return this.readIntact(
      after,
      (last) => this.statements.query(`${select} LIMIT ${bigint(2)}`, PgTypes.text(last), number(limit)),
      String,
      (topic, row) => this.checked("retained", [topic], row, retainedTopic(topic))
    )
  }

  readRecords(kind: string, after: string, limit: number) {
    if (this.version < 2) return Effect.succeed([])
    const select = `SELECT key AS name, body FROM "${this.schema}".record WHERE kind = $3 AND ${this.ascending("key")}`
    return this.readIntact(
      recordKeyText(after),
      (last) =>
        this.statements.query(`${select} LIMIT ${bigint(2)}`, PgTypes.text(last), number(limit), PgTypes.text(kind)),
      String,
      (key, row) => this.checked("record", [kind, key], row, recordKey(kind, key))
    )
  }

  readRecordKinds() {
    if (this.version < 2) return Effect.succeed([])
    const select = `SELECT DISTINCT kind FROM "${this.schema}".record WHERE kind <> '${leaseKind}'`
    return this.list(select, [], ({ kind }) => String(kind))
  }

  readSize() {
    return Effect.map(
      this.statements.query(
        "SELECT sum(pg_total_relation_size(oid))::float8 AS bytes FROM pg_class " +
          "WHERE relnamespace = to_regnamespace($1) AND relkind = 'r' AND relname = ANY($2::text::name[])",
        PgTypes.text(this.schema),
        PgTypes.text("{session,subscription,awaiting_pubrel,retained,record,log,queue,shared_message,delivery,message}")
      ),
      ([row]) => Number(row?.["bytes"])
    )
  }

  /**
   * Selects the rows above the first parameter, in the order of their UTF-8 bytes. The tail has that order, so rows would
   * get lost between the pages of any other one. The index has it only in some encodings.
   */
  private ascending(column: string): string {
    return ["UTF8", "SQL_ASCII", "LATIN1"].includes(this.encoding)
      ? `left(${column}, 600) >= left($1 COLLATE "C", 600) AND ${column} > $1 ORDER BY left(${column}, 600), ${column}`
      : `convert_to(${column}, 'UTF8') > convert_to($1, 'UTF8') ORDER BY convert_to(${column}, 'UTF8')`
  }

  private checked<Key>(table: string, columns: Lost["key"], row: Row, decode: Decode<Key>): KeyedRow<Key> | undefined {
    const body = bytesIn(row["body"])
    const key = decoded(body, decode)
    if (key !== undefined) return { key, body }
    this.statements.onDamage({ table, key: columns, bytes: body, lost: lostWith(table, columns, body) })
    return undefined
  }

  /** If all selected rows are damaged, this selects the next ones, because an empty list would mean the end. */
  private readIntact<Key>(
    after: Key,
    select: (after: Key) => PgStep<ReadonlyArray<Row>>,
    keyOf: (name: unknown) => Key,
    check: (key: Key, row: Row) => KeyedRow<Key> | undefined
  ): PgStep<ReadonlyArray<KeyedRow<Key>>> {
    return Effect.flatMap(select(after), (rows) => {
      const intact = rows.map((row) => check(keyOf(row["name"]), row)).filter((row) => row !== undefined)
      return intact.length > 0 || rows.length === 0
        ? Effect.succeed(intact)
        : this.readIntact(keyOf(rows.at(-1)?.["name"]), select, keyOf, check)
    })
  }

  private list<A>(select: string, parameters: ReadonlyArray<PgTypes.Parameter>, itemOf: (row: Row) => A) {
    return Effect.map(this.statements.query(select, ...parameters), (rows) => rows.map(itemOf))
  }
}
