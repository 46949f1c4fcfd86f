// Reads and writes chunks and shared messages in PostgreSQL.
import { Effect } from "effect"
import {
  type ChunkHead,
  headIn,
  type QueueRange,
  type QueueTables,
  sumsIn,
  usersIn,
  type Writes
} from "../log/Tables.ts"
import { kindOf } from "./failures.ts"
import { bigint, bigints, bodies, bytesIn, number, numbers, type PgStep, type Query, type Row } from "./sql.ts"

export interface PgQueueTables extends QueueTables<PgStep<unknown>> {
  readChunks(heads: ReadonlyArray<ChunkHead>): PgStep<ReadonlyArray<Uint8Array>>
  readMessages(numbers: ReadonlyArray<number>): PgStep<ReadonlyMap<number, Uint8Array>>
  /** Writes the chunks and the messages. */
  write(writes: Writes): PgStep
}

/** These bytes are no record, so the LogStore reports them as damaged. */
export const unreadable = Uint8Array.of(0)

const column = <Item>(items: ReadonlyArray<Item>, valueOf: (item: Item) => number | null) => numbers(items.map(valueOf))

export const keysOf = (
  heads: ReadonlyArray<ChunkHead>
) => [column(heads, (one) => one.session), column(heads, (one) => one.first)]

/** A table `k` with the two parameters of `keysOf`, and with the position of each. */
export const keys = `unnest(${bigints(1)}, ${bigints(2)}) WITH ORDINALITY AS k(session, first, position)`

/** `columns` gives those of `headIn`, and `first` names the column with the first sequence. */
export const headsOf =
  (run: Query, table: string, first: string, columns: string) => (ranges: ReadonlyArray<QueueRange>, limit: number) =>
    Effect.map(
      run(
        `SELECT r.position::float8, h.* FROM unnest(${bigints(1)}, ${bigints(2)}, ${bigints(3)}) ` +
          `WITH ORDINALITY AS r(session, low, high, position), LATERAL (SELECT ${columns} FROM ${table} q ` +
          `WHERE q.session = r.session AND q.${first} <= r.high AND q.${first} >= coalesce((SELECT max(p.${first}) ` +
          `FROM ${table} p WHERE p.session = r.session AND p.${first} <= r.low), 0) ` +
          `ORDER BY q.${first} LIMIT ${bigint(4)}) h ORDER BY r.position, h.first`,
        column(ranges, (one) => one.session),
        column(ranges, (one) => one.from),
        column(ranges, (one) => one.to),
        number(limit)
      ),
      (rows) => {
        const heads = ranges.map((): Array<ChunkHead> => [])
        for (const row of rows) heads[Number(row["position"]) - 1]?.push(headIn(row))
        return heads
      }
    )

export const sumsOf = (run: Query, select: string) => (first: number, last: number) =>
  Effect.map(run(select, number(first), number(last)), (rows) => rows.map(sumsIn))

export const byMessage =
  <A>(run: Query, select: string, valueOf: (row: Row, message: number) => A) => (messages: ReadonlyArray<number>) =>
    Effect.map(
      run(select, numbers(messages)),
      (rows) => new Map(rows.map((row) => [Number(row["message"]), valueOf(row, Number(row["message"]))]))
    )

export const ofMessages = `WHERE message = ANY(${bigints(1)})`
export const ofSessions = `WHERE session BETWEEN ${bigint(1)} AND ${bigint(2)} GROUP BY session`

export const count = (run: Query, table: string) => () =>
  Effect.map(run(`SELECT count(*)::float8 AS n FROM ${table}`), ([row]) => Number(row?.["n"]))

export const queueTables = (run: Query, schema: string): PgQueueTables => {
  const [queue, messages] = [`"${schema}".queue`, `"${schema}".shared_message`]
  return {
    readSums: sumsOf(
      run,
      "SELECT session::float8, max(last)::float8 AS last, sum(deliveries)::float8 AS deliveries, " +
        `sum(inline)::float8 AS inline, sum(owed_bytes)::float8 AS owed_bytes FROM ${queue} ${ofSessions}`
    ),
    readHeads: headsOf(
      run,
      queue,
      "first",
      "session::float8, first::float8, last::float8, deliveries, inline, owed_bytes::float8, length(body) AS size"
    ),
    readChunks: (heads) =>
      Effect.map(
        run(`SELECT body FROM ${keys} LEFT JOIN ${queue} USING (session, first) ORDER BY position`, ...keysOf(heads)),
        (rows) => rows.map(({ body }) => bytesIn(body))
      ),
    readMessages: byMessage(
      run,
      `SELECT message::float8, body FROM ${messages} ${ofMessages}`,
      ({ body }) => bytesIn(body)
    ),
    readUsers: byMessage(
      run,
      `SELECT message::float8, users FROM ${messages} ${ofMessages}`,
      ({ users }) => Number(users)
    ),
    listUsers: (after, limit) =>
      Effect.map(
        run(
          `SELECT m.message::float8, users, length(body) AS size FROM ${messages} m WHERE m.message > ${bigint(1)} ` +
            `ORDER BY m.message LIMIT ${bigint(2)}`,
          number(after),
          number(limit)
        ),
        (rows) => rows.map(usersIn)
      ),
    countMessages: count(run, messages),
    write: Effect.fnUntraced(function* (writes: Writes) {
      const { addedChunks, addedMessages, changedMessages, removedChunks, removedMessages } = writes
      if (removedChunks.length > 0) {
        yield* run(
          `DELETE FROM ${queue} q USING ${keys} WHERE q.session = k.session AND q.first = k.first`,
          ...keysOf(removedChunks)
        )
      }
      if (addedChunks.length > 0) {
        yield* run(
          `INSERT INTO ${queue} SELECT * FROM unnest(${[1, 2, 3, 4, 5, 6].map(bigints).join(", ")}, $7::bytea[])`,
          ...(["session", "first", "last", "deliveries", "inline", "pendingBytes"] as const)
            .map((field) => column(addedChunks, (chunk) => chunk[field])),
          bodies(addedChunks.map(({ body }) => body))
        )
      }
      if (addedMessages.length > 0) {
        yield* run(
          `INSERT INTO ${messages} SELECT * FROM unnest(${bigints(1)}, ${bigints(2)}, $3::bytea[]) ` +
            "ON CONFLICT (message) DO UPDATE SET users = excluded.users, body = excluded.body",
          column(addedMessages, (one) => one.message),
          column(addedMessages, (one) => one.users),
          bodies(addedMessages.map(({ record }) => record.bytes))
        )
      }
      if (changedMessages.length > 0) {
        yield* run(
          `UPDATE ${messages} m SET users = k.users FROM unnest(${bigints(1)}, ${bigints(2)}) AS k(message, users) ` +
            "WHERE m.message = k.message",
          column(changedMessages, (one) => one.message),
          column(changedMessages, (one) => one.users)
        )
      }
      if (removedMessages.length > 0) yield* run(`DELETE FROM ${messages} ${ofMessages}`, numbers(removedMessages))
    })
  }
}

/**
 * The server fails a whole statement if it finds one value corrupted. This shows such a chunk or message as damaged
 * bytes instead, which the LogStore reports and removes. Otherwise checkpoints would fail, and the log would fill up.
 */
export const aroundUnreadable = (
  tables: PgQueueTables,
  query: Query,
  isInTransaction: () => boolean
): PgQueueTables => {
  /** Returns undefined if the server finds damage. The savepoint lets a transaction go on then. */
  const attempt = Effect.fnUntraced(function* <A>(read: PgStep<A>) {
    const savepoint = (verb: string) => isInTransaction() ? query(`${verb} SAVEPOINT reading`) : Effect.void
    yield* savepoint("")
    const result = yield* Effect.catchIf(
      read,
      (error) => (error._tag === "StoreFailure" ? error.kind : kindOf(error)) === "damaged",
      () => Effect.as(savepoint("ROLLBACK TO"), undefined)
    )
    yield* savepoint("RELEASE")
    return result
  })

  /** Reads all keys at once, or else each by itself. */
  const readEach = Effect.fnUntraced(function* <Key, Item>(
    keys: ReadonlyArray<Key>,
    read: (keys: ReadonlyArray<Key>) => PgStep<Iterable<Item>>,
    instead: (key: Key) => Item
  ) {
    const all = yield* attempt(read(keys))
    if (all !== undefined) return [...all]
    const items: Array<Item> = []
    for (const key of keys) items.push(...(yield* attempt(read([key]))) ?? [instead(key)])
    return items
  })

  return {
    ...tables,
    readChunks: (heads) => readEach(heads, tables.readChunks, () => unreadable),
    readMessages: (numbers) =>
      Effect.map(
        readEach(numbers, tables.readMessages, (number): [number, Uint8Array] => [number, unreadable]),
        (entries) => new Map(entries)
      )
  }
}
