// The engine that stores everything in a PostgreSQL database, with one connection for writing and one for reading.
// Invariant: only the broker that has the schema's lease (Lease.ts) can commit. Every commit checks the lease.
import type { PgConnection } from "@effect/sql-pg/PgConnection"
import * as PgTypes from "@effect/sql-pg/PgTypes"
import { Effect } from "effect"
import {
  type Changes,
  type DeliveryPage,
  deliveryPageBytes,
  type Engine,
  type OpenEngine,
  pageOf,
  type RecordRow,
  type StoredDelivery,
  type StoredHighest,
  type StoredSession,
  type StoreFailure,
  storeFailure
} from "../Engine.ts"
import type { OpenReader, StoreReader } from "../StoreReader.ts"
import { packBatch } from "../records/packBatch.ts"
import { RecordReader } from "../records/RecordReader.ts"
import {
  fixedDeliveryBytes,
  readDelivery,
  readMessage,
  readRecord,
  readSession,
  readSubscription
} from "../records/rows.ts"
import { parseAddress } from "./address.ts"
import { recordKeyText } from "./recordKeyText.ts"
import { applyBatch } from "./applyBatch.ts"
import { beatSeconds, Lease, leaseKind, silentSeconds } from "./Lease.ts"
import { PgConnector } from "./PgConnector.ts"
import { prepareWriter, synchronous, versionOf } from "./prepareWriter.ts"

export interface PostgresOptions {
  /** postgres://user:password@host:port/database?schema=emqttd */
  readonly url: string
  /**
   * A PEM file with the authority of the server's certificate. "" = the system's authorities, and TLS only if the
   * address requires it.
   */
  readonly ca?: string
  readonly durability: "fsync" | "process"
  /** True if the store belongs to a dead member of the cluster. */
  readonly adopts?: boolean
}

interface Writing {
  readonly lease: Lease
  readonly durability: "fsync" | "process"
}

interface Found {
  readonly highest: StoredHighest
  readonly version: number
}

type Row = { readonly [column: string]: unknown }

const bytesIn = (row: Row, column: string): Uint8Array => {
  const value = row[column]
  return value instanceof Uint8Array ? value : new Uint8Array(0)
}
/** The first rows of a page of deliveries. Their size determines how many more rows are read at once. */
const rowsToBegin = 32

const deliveryIn = (session: number, one: Row): StoredDelivery => {
  const from = new RecordReader(bytesIn(one, "body"))
  const row = readDelivery(from, session, Number(one["sequence"]), Number(one["exchange"]))
  const message = readMessage(one["stored"] === null ? from : new RecordReader(bytesIn(one, "stored")))
  return { ...row, stored: { message: row.message, ...message } }
}

const float = PgTypes.float8
const tidiedAtOnce = 1_000
const integer = PgTypes.int4

class PostgresEngine implements Engine {
  readonly description: string
  readonly highest: StoredHighest
  private readonly schema: string
  /** False for a schema of version 1, which can only be read. */
  private readonly hasRecords: boolean
  private readonly writer: PgConnector
  private readonly reader: PgConnector
  /** The last message that maintenance has checked; 0 = start again from the first. */
  private tidied = 0
  /** Undefined if the engine only reads. */
  private readonly writing: Writing | undefined

  constructor(
    description: string,
    found: Found,
    schema: string,
    writer: PgConnector,
    reader: PgConnector,
    writing?: Writing
  ) {
    this.writing = writing
    this.description = description
    this.highest = found.highest
    this.hasRecords = found.version > 1
    this.schema = schema
    this.writer = writer
    this.reader = reader
  }

  get whenLost(): Effect.Effect<never, StoreFailure> | undefined {
    return this.writing?.lease.whenLost
  }

  commit(changes: Changes, now: number): Effect.Effect<void, StoreFailure> {
    return Effect.suspend(() => {
      const { schema, writer, writing } = this
      if (writing === undefined) {
        return Effect.fail(storeFailure("read_only", `${this.description}: opened for reading only`))
      }
      const { durability, lease } = writing
      const batch = packBatch(changes, now)
      return writer.use((connection) =>
        Effect.gen(function* () {
          yield* connection.query("BEGIN")
          // Behind a pooler, a setting for the whole connection would affect other clients of the pooler. The time-out
          // keeps a frozen broker from locking the row of its lease for ever.
          if (writer.isPooled) {
            yield* connection.query(
              `SELECT set_config('synchronous_commit', '${synchronous(durability)}', true), ` +
                `set_config('idle_in_transaction_session_timeout', '${silentSeconds}s', true)`
            )
          }
          yield* applyBatch(connection, schema, batch, lease)
          yield* connection.query("COMMIT")
        })
      )
    })
  }

  readSessions(after: number, limit: number): Effect.Effect<ReadonlyArray<StoredSession>, StoreFailure> {
    const { schema } = this
    return this.reader.use((connection) =>
      Effect.gen(function* () {
        const { rows } = yield* connection.query(
          `SELECT session::float8, body FROM ${schema}.session WHERE session > $1::float8::bigint ORDER BY session LIMIT $2`,
          [float(after), integer(limit)]
        )
        const last = rows[rows.length - 1]
        if (last === undefined) return []
        const range = [float(after), float(Number(last["session"]))]
        const within = "WHERE session > $1::float8::bigint AND session <= $2::float8::bigint"
        const subscriptions = yield* connection.query(
          `SELECT session::float8, body FROM ${schema}.subscription ${within} ORDER BY session, topic_filter COLLATE "C"`,
          range
        )
        const awaiting = yield* connection.query(
          `SELECT session::float8, packet_identifier, body FROM ${schema}.awaiting_pubrel ${within} ORDER BY session, packet_identifier`,
          range
        )
        const owed = yield* connection.query(
          "SELECT session::float8, count(*)::float8 AS owed, max(sequence)::float8 AS last, " +
            `sum(length(d.body) + coalesce(length(m.body), 0) - ${fixedDeliveryBytes})::float8 AS bytes ` +
            `FROM ${schema}.delivery d LEFT JOIN ${schema}.message m USING (message) ${within} GROUP BY session`,
          range
        )
        const subscriptionsOf = grouped(subscriptions.rows)
        const awaitingOf = grouped(awaiting.rows)
        const owedOf = grouped(owed.rows)
        return rows.map((row): StoredSession => {
          const session = Number(row["session"])
          const [sums] = owedOf.get(session) ?? []
          return {
            row: readSession(new RecordReader(bytesIn(row, "body")), session),
            subscriptions: (subscriptionsOf.get(session) ?? []).map((one) =>
              readSubscription(new RecordReader(bytesIn(one, "body")), session)
            ),
            awaitingPubrel: (awaitingOf.get(session) ?? []).map((one) => ({
              packetIdentifier: Number(one["packet_identifier"]),
              since: new RecordReader(bytesIn(one, "body")).float64()
            })),
            owed: Number(sums?.["owed"] ?? 0),
            owedBytes: Number(sums?.["bytes"] ?? 0),
            lastSequence: Number(sums?.["last"] ?? 0)
          }
        })
      })
    )
  }

  readDeliveries(session: number, after: number, limit: number): Effect.Effect<DeliveryPage, StoreFailure> {
    const { schema } = this
    const read = (connection: PgConnection, from: number, count: number) =>
      Effect.map(
        connection.query(
          "SELECT d.sequence::float8, d.exchange, d.body, m.body AS stored " +
            `FROM ${schema}.delivery d LEFT JOIN ${schema}.message m ON m.message = d.message ` +
            "WHERE d.session = $1::float8::bigint AND d.sequence > $2::float8::bigint AND (d.message IS NULL OR m.message IS NOT NULL) " +
            "ORDER BY d.sequence LIMIT $3",
          [float(session), float(from), integer(count)]
        ),
        ({ rows }) => rows.map((row) => deliveryIn(session, row))
      )
    return this.reader.use((connection) =>
      Effect.gen(function* () {
        const first = yield* read(connection, after, Math.min(limit, rowsToBegin))
        const last = first[first.length - 1]
        if (last === undefined || first.length < rowsToBegin || limit <= rowsToBegin) {
          return pageOf(first, first.length >= Math.min(limit, rowsToBegin))
        }
        // Estimates from the average size so far how many more rows fit into the page, and reads them.
        const each = first.reduce((sum, { stored }) => sum + stored.packet.length + 1, 0) / first.length
        const count = Math.min(limit - rowsToBegin, Math.floor(deliveryPageBytes / each) - rowsToBegin)
        if (count <= 0) return pageOf(first, true)
        const rest = yield* read(connection, last.sequence, count)
        return pageOf([...first, ...rest], rest.length >= count)
      })
    )
  }

  nextDelivery(session: number, after: number) {
    return this.reader.use((connection) =>
      Effect.map(
        connection.query(
          `SELECT min(sequence)::float8 AS next FROM ${this.schema}.delivery ` +
            "WHERE session = $1::float8::bigint AND sequence > $2::float8::bigint",
          [float(session), float(after)]
        ),
        ({ rows: [row] }) => Number(row?.["next"] ?? 0)
      )
    )
  }

  readRetained(after: string, limit: number) {
    const { schema } = this
    return this.reader.use((connection) =>
      Effect.map(
        connection.query(
          `SELECT body FROM ${schema}.retained WHERE left(topic, 600) >= left($1 COLLATE "C", 600) AND topic > $1 ` +
            "ORDER BY left(topic, 600), topic LIMIT $2",
          [PgTypes.text(after), integer(limit)]
        ),
        ({ rows }) =>
          rows.map((row) => {
            const from = new RecordReader(bytesIn(row, "body"))
            return { topic: from.text(), message: readMessage(from) }
          })
      )
    )
  }

  readRecords(kind: string, after: string, limit: number): Effect.Effect<ReadonlyArray<RecordRow>, StoreFailure> {
    const { schema } = this
    return !this.hasRecords ? Effect.succeed([]) : this.reader.use((connection) =>
      Effect.map(
        connection.query(
          `SELECT body FROM ${schema}.record WHERE kind = $1 AND left(key, 600) >= left($2 COLLATE "C", 600) AND key > $2 ` +
            "ORDER BY left(key, 600), key LIMIT $3",
          [PgTypes.text(kind), PgTypes.text(recordKeyText(after)), integer(limit)]
        ),
        ({ rows }) => rows.map((row) => readRecord(new RecordReader(bytesIn(row, "body"))))
      )
    )
  }

  get recordKinds(): Effect.Effect<ReadonlyArray<string>, StoreFailure> {
    const { schema } = this
    return !this.hasRecords ? Effect.succeed([]) : this.reader.use((connection) =>
      Effect.map(
        connection.query(`SELECT DISTINCT kind FROM ${schema}.record WHERE kind <> '${leaseKind}' ORDER BY kind`),
        ({ rows }) => rows.map((row) => String(row["kind"]))
      )
    )
  }

  /** Removes messages without deliveries, in small steps. PostgreSQL frees the space itself. */
  get tidy() {
    const { schema } = this
    return this.writer.use((connection) =>
      Effect.map(
        connection.query(
          `WITH looked AS (SELECT message FROM ${schema}.message WHERE message > $1::float8::bigint ORDER BY message LIMIT ${tidiedAtOnce}), ` +
            `gone AS (DELETE FROM ${schema}.message m USING looked l WHERE m.message = l.message ` +
            `AND NOT EXISTS (SELECT 1 FROM ${schema}.delivery d WHERE d.message = m.message)) ` +
            "SELECT max(message)::float8 AS last, count(*)::float8 AS looked_at FROM looked",
          [float(this.tidied)]
        ),
        ({ rows: [row] }) => {
          const more = Number(row?.["looked_at"] ?? 0) === tidiedAtOnce
          this.tidied = more ? Number(row?.["last"] ?? 0) : 0
          return more
        }
      )
    )
  }

  get stats() {
    const { schema } = this
    const count = (table: string, where = "") => `(SELECT count(*) FROM ${schema}.${table} ${where})::float8`
    const records = this.hasRecords ? ["record"] : []
    const size = (table: string) => `pg_total_relation_size('${schema}.${table}')`
    const tables = ["session", "subscription", "message", "delivery", "awaiting_pubrel", "retained", ...records]
    return this.reader.use((connection) =>
      Effect.map(
        connection.query(
          `SELECT ${count("session")} AS sessions, ${count("subscription")} AS subscriptions, ${
            count("delivery")
          } AS deliveries, ` +
            `${count("message")} + ${count("delivery", "WHERE message IS NULL")} AS messages, ${
              count("retained")
            } AS retained, ${this.hasRecords ? count("record", `WHERE kind <> '${leaseKind}'`) : "0"} AS records, ` +
            `(${tables.map(size).join(" + ")})::float8 AS bytes`
        ),
        ({ rows: [row] }) => ({
          sessions: Number(row?.["sessions"]),
          subscriptions: Number(row?.["subscriptions"]),
          messages: Number(row?.["messages"]),
          deliveries: Number(row?.["deliveries"]),
          retained: Number(row?.["retained"]),
          records: Number(row?.["records"]),
          bytes: Number(row?.["bytes"])
        })
      )
    )
  }
}

const grouped = (rows: ReadonlyArray<Row>): ReadonlyMap<number, ReadonlyArray<Row>> =>
  Map.groupBy(rows, (row) => Number(row["session"]))

const readFound = (link: PgConnector, schema: string) =>
  link.use((connection) =>
    Effect.map(
      connection.query(`SELECT version, session::float8, message::float8, committed_at::float8 FROM ${schema}.highest`),
      ({ rows: [row] }): Found => ({
        version: Number(row?.["version"] ?? 0),
        highest: {
          session: Number(row?.["session"] ?? 0),
          message: Number(row?.["message"] ?? 0),
          committedAt: Number(row?.["committed_at"] ?? 0)
        }
      })
    )
  )

export const openPostgres = ({ adopts = false, ca = "", durability, url }: PostgresOptions): OpenEngine =>
  Effect.gen(function* () {
    const address = yield* parseAddress(url, ca)
    const { name, schema } = address
    const lease = new Lease(schema, name)
    const writer = new PgConnector(address, prepareWriter({ schema, name, lease, adopts }, durability))
    const reader = new PgConnector(address, () => Effect.void)
    yield* Effect.addFinalizer(() => Effect.andThen(writer.drop(), reader.drop()))
    const found = yield* readFound(writer, schema)
    yield* Effect.addFinalizer(() => leaving(writer, lease))
    yield* Effect.forkScoped(beating(writer, reader, lease))
    return new PostgresEngine(`postgres ${name}`, found, schema, writer, reader, { lease, durability })
  })

/** Uses the connection for reading, because a long commit must not make the broker look dead. */
const beating = (writer: PgConnector, reader: PgConnector, lease: Lease): Effect.Effect<never> =>
  Effect.forever(Effect.andThen(
    Effect.sleep(`${beatSeconds} seconds`),
    Effect.ignore(reader.use((connection) => lease.beat(connection, writer.isPooled)))
  ))

/** Releases the lease, so that the next broker behind the same pooler does not have to wait. */
const leaving = (writer: PgConnector, lease: Lease): Effect.Effect<void> =>
  Effect.suspend(() =>
    writer.isPooled
      ? writer.use((connection) => lease.beat(connection, true, true)).pipe(
        Effect.timeoutOption("2 seconds"),
        Effect.ignore
      )
      : Effect.void
  )

/** Reads everything that was committed when it was opened. It needs no lock. */
export const openPostgresReader = (url: string, ca = ""): OpenReader =>
  Effect.gen(function* () {
    const address = yield* parseAddress(url, ca)
    const { name, schema } = address
    const reader = new PgConnector(address, (connection) =>
      Effect.gen(function* () {
        const { rows } = yield* connection.query("SELECT to_regclass($1) IS NOT NULL AS there", [
          PgTypes.text(`${schema}.highest`)
        ])
        if (rows[0]?.["there"] !== true) {
          return yield* Effect.fail(storeFailure("other", `store ${name}: there is no store in this schema`))
        }
        yield* versionOf(connection, schema, name)
        yield* connection.query("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")
      }))
    yield* Effect.addFinalizer(() => reader.drop())
    const engine = new PostgresEngine(`postgres ${name}`, yield* readFound(reader, schema), schema, reader, reader)
    const opened: StoreReader = {
      description: engine.description,
      highest: engine.highest,
      damaged: [],
      readSessions: (after, limit) => engine.readSessions(after, limit),
      readDeliveries: (session, after, limit) => engine.readDeliveries(session, after, limit),
      readRetained: (after, limit) => engine.readRetained(after, limit),
      readRecords: (kind, after, limit) => engine.readRecords(kind, after, limit),
      recordKinds: engine.recordKinds,
      stats: engine.stats,
      faults: Effect.succeed([])
    }
    return opened
  })
