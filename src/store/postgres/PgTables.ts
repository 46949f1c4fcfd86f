// The tables of the LogStore in PostgreSQL. The caller says how statements and transactions run.
import * as PgTypes from "@effect/sql-pg/PgTypes"
import { Effect } from "effect"
import { catching } from "../../base/std/errors.ts"
import { type LogRecord, Operation } from "../log/LogRecord.ts"
import { recordKeyOf, topicOf } from "../log/packBatch.ts"
import {
  type Damaged,
  keyColumns,
  type KeyedRow,
  type Lost,
  type OnDamage,
  type Tables,
  type Writes
} from "../log/Tables.ts"
import { oldQueueTables } from "../migration/format2/postgresQueues.ts"
import { hasLog, hasRecords, readersFor } from "../migration/versions.ts"
import { RecordReader } from "../records/RecordReader.ts"
import { readMessage, readRecord } from "../records/rows.ts"
import { leaseKind } from "./Lease.ts"
import { aroundUnreadable, type PgQueueTables, queueTables } from "./queueTables.ts"
import {
  bigint,
  bigints,
  bodies,
  bytesIn,
  number,
  numbers,
  type PgStep,
  type Query,
  recordKeyText,
  type Row,
  texts
} from "./sql.ts"

export interface PgStatements {
  readonly query: Query
  readonly isInTransaction: () => boolean
  readonly onDamage: OnDamage
  /** Adds a row to the log. It is missing where the tables are only read. */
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
    const queues = (hasLog(version) ? queueTables : oldQueueTables)(statements.query, schema)
    this.queues = aroundUnreadable(queues, statements.query, statements.isInTransaction)
  }

  readLog(after: number, limit: number) {
    if (!hasLog(this.version)) return Effect.succeed([])
    const select = `SELECT batch::float8 AS name, body FROM "${this.schema}".log WHERE batch > ${
      bigint(1)
    } ORDER BY batch`
    return this.list(`${select} LIMIT ${bigint(2)}`, [number(after), number(limit)], numbered)
  }

  append(row: number, batch: Uint8Array) {
    return this.statements.append?.(row, batch) ?? Effect.die(new Error("these tables take no batches"))
  }

  write(writes: Writes) {
    const { queues, schema, statements: { commit = Effect.void, query } } = this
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
        yield* query(`DELETE FROM "${schema}".log WHERE batch <= ${bigint(1)}`, number(through))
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
      (session, row) =>
        this.checked("session", [session], row, (from) => readersFor(this.version).session(from, session).session)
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
    const readers = readersFor(this.version)
    return Effect.all({
      subscriptions: rowsOf(
        "subscription",
        `topic_filter COLLATE "C"`,
        String,
        (from) => readers.subscription(from, 0)
      ),
      awaitingPubrel: rowsOf("awaiting_pubrel", "packet_identifier", Number, (from) => readers.awaitingPubrel(from))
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
    if (!hasRecords(this.version)) return Effect.succeed([])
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
    if (!hasRecords(this.version)) return Effect.succeed([])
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

const hash = (text: string): string => `sha256(convert_to(${text}, 'UTF8'))`

/**
 * Each operation needs one statement. The rows have no checksums of ours, because PostgreSQL has its own (`initdb
 * --data-checksums`).
 */
const writeRows = (
  run: Query,
  schema: string,
  operation: number,
  records: ReadonlyArray<LogRecord>
): PgStep<unknown> => {
  const sessions = () => numbers(records.map(({ a }) => a))
  const packetIdentifiers = () => numbers(records.map(({ b }) => b))
  const topics = () => texts(records.map(topicOf))
  const rows = () => bodies(records.map(({ body }) => body))
  const recordKeys = () => {
    const keys = records.map(recordKeyOf)
    return [texts(keys.map(([kind]) => kind)), texts(keys.map(([, key]) => recordKeyText(key)))]
  }
  const orReplace = (key: string) => `ON CONFLICT (${key}) DO UPDATE SET body = excluded.body`
  switch (operation) {
    case Operation.EndSession:
      return Effect.forEach(
        ["session", "subscription", "awaiting_pubrel"],
        (table) => run(`DELETE FROM "${schema}".${table} WHERE session = ANY(${bigints(1)})`, sessions())
      )
    case Operation.PutSession:
      return run(
        `INSERT INTO "${schema}".session SELECT * FROM unnest(${bigints(1)}, $2::bytea[]) ${orReplace("session")}`,
        sessions(),
        rows()
      )
    case Operation.EndSubscription:
      return run(
        `DELETE FROM "${schema}".subscription s USING unnest(${bigints(1)}, $2::text[]) AS k(session, topic_filter) ` +
          `WHERE s.session = k.session AND s.filter_key = ${hash("k.topic_filter")}`,
        sessions(),
        topics()
      )
    case Operation.PutSubscription:
      return run(
        `INSERT INTO "${schema}".subscription SELECT k.session, ${hash("k.topic_filter")}, k.topic_filter, k.body ` +
          `FROM unnest(${bigints(1)}, $2::text[], $3::bytea[]) AS k(session, topic_filter, body) ` +
          orReplace("session, filter_key"),
        sessions(),
        topics(),
        rows()
      )
    case Operation.PutAwaitingPubrel:
      return run(
        `INSERT INTO "${schema}".awaiting_pubrel SELECT * FROM unnest(${bigints(1)}, ${bigints(2)}, $3::bytea[]) ` +
          orReplace("session, packet_identifier"),
        sessions(),
        packetIdentifiers(),
        rows()
      )
    case Operation.EndAwaitingPubrel:
      return run(
        `DELETE FROM "${schema}".awaiting_pubrel w USING unnest(${bigints(1)}, ${bigints(2)}) ` +
          "AS k(session, packet_identifier) WHERE w.session = k.session AND w.packet_identifier = k.packet_identifier",
        sessions(),
        packetIdentifiers()
      )
    case Operation.PutRetained:
      return run(
        `INSERT INTO "${schema}".retained SELECT ${hash("k.topic")}, k.topic, k.body ` +
          `FROM unnest($1::text[], $2::bytea[]) AS k(topic, body) ${orReplace("topic_key")}`,
        topics(),
        rows()
      )
    case Operation.EndRetained:
      return run(
        `DELETE FROM "${schema}".retained r USING unnest($1::text[]) AS k(topic) WHERE r.topic_key = ${
          hash("k.topic")
        }`,
        topics()
      )
    case Operation.PutRecord:
      return run(
        `INSERT INTO "${schema}".record SELECT k.kind, ${hash("k.key")}, k.key, k.body ` +
          `FROM unnest($1::text[], $2::text[], $3::bytea[]) AS k(kind, key, body) ${orReplace("kind, key_hash")}`,
        ...recordKeys(),
        rows()
      )
    case Operation.EndRecord:
      return run(
        `DELETE FROM "${schema}".record r USING unnest($1::text[], $2::text[]) AS k(kind, key) ` +
          `WHERE r.kind = k.kind AND r.key_hash = ${hash("k.key")}`,
        ...recordKeys()
      )
    default:
      return Effect.die(new Error(`unknown operation ${operation}`))
  }
}

/** Reads a whole body. Returns undefined if it belongs to another key. */
type Decode<A> = (from: RecordReader) => A | undefined

/** A row counts as damaged if it cannot be decoded, or if its body has another key than its columns. */
const decoded = <A>(body: Uint8Array, decode: Decode<A>): A | undefined => {
  const from = new RecordReader(body)
  const value = catching(RangeError, () => decode(from))
  return value instanceof Error || from.offset !== body.length ? undefined : value
}

const retainedTopic = (column: string): Decode<string> => (from) => {
  if (from.text() !== column) return undefined
  readMessage(from, Infinity)
  return column
}

const recordKey = (kind: string, column: string): Decode<string> => (from) => {
  if (from.text() !== kind) return undefined
  const key = from.text()
  from.take(from.uint32())
  return recordKeyText(key) === column ? key : undefined
}

/** If the columns and the body of a record differ, either may be right. */
const lostWith = (table: string, key: Lost["key"], body: Uint8Array): ReadonlyArray<Lost> => {
  const other = table === "record" ? decoded(body, readRecord) : undefined
  return other === undefined ? [{ table, key }] : [{ table, key }, { table, key: [other.kind, other.key] }]
}

/** The LogStore ends the queue of a lost session. */
const removeDamaged = (query: Query, schema: string, { key, table }: Damaged): PgStep<unknown> => {
  const where = keyColumns.get(table)
    ?.map((column, at) => `${column} = ${typeof key[at] === "number" ? bigint(at + 1) : `$${at + 1}`}`).join(" AND ")
  if (where === undefined) return Effect.void
  const values = key.map((part) => typeof part === "number" ? number(part) : PgTypes.text(part))
  return Effect.forEach(
    table === "session" ? [table, "subscription", "awaiting_pubrel"] : [table],
    (from) => query(`DELETE FROM "${schema}".${from} WHERE ${where}`, ...values)
  )
}
