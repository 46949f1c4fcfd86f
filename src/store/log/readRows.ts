// Reads pages of sessions, retained messages and records: the rows of the tables with the changes of the tail. A page
// is bytes, which PageReader.ts reads on the event loop. Part of the LogStore. A page is empty only at the end.
import { ascending, sumOf } from "../../base/std/collections.ts"
import { compareText, firstWhere, type SortedMap } from "../../base/std/SortedMap.ts"
import { RecordWriter } from "../records/RecordWriter.ts"
import { type LogRecord, Operation } from "./LogRecord.ts"
import type { Queues } from "./Queues.ts"
import type { KeyedRow, QueueSums, Step, Tables } from "./Tables.ts"
import type { Tail } from "./Tail.ts"

const deletions: ReadonlySet<number> = new Set([
  Operation.EndSubscription,
  Operation.EndAwaitingPubrel,
  Operation.EndRetained,
  Operation.EndRecord
])

/** The body that a change gives its row. Null if it deletes the row. */
const bodyOf = (record: LogRecord | undefined): Uint8Array | null =>
  record === undefined || deletions.has(record.operation) ? null : record.body

const changed = <Key>(
  stored: Iterable<KeyedRow<Key>>,
  changes: Iterable<readonly [Key, Uint8Array | null]>,
  compare: (one: Key, other: Key) => number
): ReadonlyArray<KeyedRow<Key>> => {
  const bodies = new Map<Key, Uint8Array | null>(Array.from(stored, ({ body, key }) => [key, body]))
  for (const [key, body] of changes) bodies.set(key, body)
  return [...bodies].flatMap(([key, body]) => body === null ? [] : { key, body })
    .sort((one, other) => compare(one.key, other.key))
}

interface Table<Wait, Key> {
  readonly read: (after: Key) => Step<Wait, ReadonlyArray<KeyedRow<Key>>>
  /** The keys with a change in the tail, ascending. */
  readonly changedKeys: () => ReadonlyArray<Key>
  readonly bodyOf: (key: Key) => Uint8Array | null
  readonly compare: (one: Key, other: Key) => number
}

function* pageOf<Wait, Key>(
  table: Table<Wait, Key>,
  after: Key,
  limit: number
): Step<Wait, ReadonlyArray<KeyedRow<Key>>> {
  const { compare } = table
  const page: Array<KeyedRow<Key>> = []
  for (let last = after;;) {
    const stored = yield* table.read(last)
    const all = table.changedKeys()
    const start = firstWhere(all, (key) => compare(key, last) > 0)
    if (start === all.length) return [...page, ...stored].slice(0, limit)
    const keys = all.slice(start, start + limit)
    // Behind the end of either list, the other one may lack rows.
    const [end] = [stored.at(-1)?.key, start + limit < all.length ? keys.at(-1) : undefined]
      .filter((key) => key !== undefined).sort(compare)
    for (const row of changed(stored, keys.map((key) => [key, table.bodyOf(key)]), compare)) {
      if (end === undefined || compare(row.key, end) <= 0) page.push(row)
    }
    if (page.length >= limit || end === undefined) return page.slice(0, limit)
    last = end
  }
}

/** A page of retained messages, or of the records of one kind. */
export const readNamedRows = <Wait>(
  read: (after: string) => Step<Wait, ReadonlyArray<KeyedRow<string>>>,
  pending: SortedMap<LogRecord> | undefined,
  after: string,
  limit: number
): Step<Wait, ReadonlyArray<KeyedRow<string>>> =>
  pageOf(
    {
      read,
      changedKeys: () => pending?.keys() ?? [],
      bodyOf: (key) => bodyOf(pending?.get(key)),
      compare: compareText
    },
    after,
    limit
  )

export const joinBodies = (rows: ReadonlyArray<KeyedRow<string>>): Uint8Array<ArrayBuffer> => {
  const to = new RecordWriter(sumOf(rows, ({ body }) => body.length))
  for (const { body } of rows) to.raw(body)
  return to.written()
}

export interface WholeSession extends KeyedRow<number> {
  readonly subscriptions: ReadonlyArray<KeyedRow<string>>
  readonly awaitingPubrel: ReadonlyArray<KeyedRow<number>>
  readonly sums: QueueSums | undefined
}

export function* readSessions<Wait>(
  { queues, tables, tail }: { readonly tables: Tables<Wait>; readonly tail: Tail; readonly queues: Queues<Wait> },
  after: number,
  limit: number
): Step<Wait, ReadonlyArray<WholeSession>> {
  const rows = yield* pageOf(
    {
      read: (last) => tables.readSessions(last, limit),
      changedKeys: () =>
        [...tail.sessions].flatMap(([key, { end, row }]) => (row ?? end) === undefined ? [] : key).sort(ascending),
      bodyOf: (key) => bodyOf(tail.sessions.get(key)?.row),
      compare: ascending
    },
    after,
    limit
  )
  const numbers = rows.map(({ key }) => key)
  // The pages leave no number out, so they also meet a row whose number is damaged.
  const stored = yield* tables.readSessionRows(after + 1, numbers.at(-1) ?? Number.MAX_SAFE_INTEGER)
  if (rows.length === 0) return []
  const subscriptions = Map.groupBy(stored.subscriptions, ({ session }) => session)
  const awaitingPubrel = Map.groupBy(stored.awaitingPubrel, ({ session }) => session)
  const sums = yield* queues.readSums(numbers)
  return rows.map(({ body, key }) => {
    const pending = tail.sessions.get(key)
    const own = <Key>(
      kept: ReadonlyArray<KeyedRow<Key>> = [],
      changes: ReadonlyMap<Key, LogRecord> | undefined,
      compare: (one: Key, other: Key) => number
    ) =>
      changes === undefined ? kept : changed(
        pending?.end === undefined ? kept : [],
        Array.from(changes, ([name, record]) => [name, bodyOf(record)]),
        compare
      )
    return {
      key,
      body,
      subscriptions: own(subscriptions.get(key), pending?.subscriptions, compareText),
      awaitingPubrel: own(awaitingPubrel.get(key), pending?.awaitingPubrel, ascending),
      sums: sums.get(key)
    }
  })
}

/** For each session: its number, row, subscriptions, awaited PUBRELs, and count, last sequence and size of deliveries. */
export const sessionPage = (sessions: ReadonlyArray<WholeSession>): Uint8Array<ArrayBuffer> => {
  const to = new RecordWriter(4096)
  for (const { awaitingPubrel, body, key, subscriptions, sums } of sessions) {
    to.float64(key)
    to.raw(body)
    to.uint32(subscriptions.length)
    for (const row of subscriptions) to.data(row.body)
    to.uint32(awaitingPubrel.length)
    for (const row of awaitingPubrel) {
      to.uint32(row.key)
      to.data(row.body)
    }
    for (const sum of [sums?.deliveries, sums?.last, sums?.pendingBytes]) to.float64(sum ?? 0)
  }
  return to.written()
}
