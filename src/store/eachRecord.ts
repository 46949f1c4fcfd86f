// Reads all records of one kind, all sessions or all retained messages, page by page, in the order of their keys. Only
// an empty page is the end, because damaged rows are missing in a page.
import { Effect } from "effect"
import { sumOf } from "../base/std/collections.ts"
import type { Engine, RecordRow, RetainedRow, StoredSession, StoreFailure } from "./Engine.ts"

const rowsPerPage = 1_000
/** The blocks of streams may be large. So a page is as long as its predecessor suggests for this size. */
const pageBytes = 4 * 1024 * 1024

/** The limit for the page after one with this limit and size. */
export const nextLimit = (limit: number, bytes: number, wantedBytes = pageBytes): number =>
  Math.max(1, Math.min(rowsPerPage, limit * 4, Math.floor(limit * wantedBytes / (1 + bytes))))

export const eachRecordPage = Effect.fnUntraced(function* <E>(
  reader: Pick<Engine, "readRecords">,
  kind: string,
  take: (page: ReadonlyArray<RecordRow>) => Effect.Effect<void, E>
): Effect.fn.Return<void, E | StoreFailure> {
  for (let after = "", limit = 64;;) {
    const page = yield* reader.readRecords(kind, after, limit)
    const last = page.at(-1)
    if (last === undefined) return
    after = last.key
    limit = nextLimit(limit, sumOf(page, ({ value }) => value.length))
    yield* take(page)
  }
})

/** A node without a store has no reader, and no records. */
export const eachRecord = (
  reader: Pick<Engine, "readRecords"> | undefined,
  kind: string,
  take: (row: RecordRow) => void
): Effect.Effect<void, StoreFailure> => reader === undefined ? Effect.void : eachRecordPage(reader, kind, eachRow(take))

const eachRow = <Row>(take: (row: Row) => void) => (page: ReadonlyArray<Row>) =>
  Effect.sync(() => page.forEach((row) => take(row)))

/** Keyset pagination: each read begins after the key of the last row. */
export const eachPage = Effect.fnUntraced(function* <Key, Row, E>(
  start: Key,
  read: (after: Key) => Effect.Effect<ReadonlyArray<Row>, StoreFailure>,
  keyOf: (row: Row) => Key,
  take: (page: ReadonlyArray<Row>) => Effect.Effect<unknown, E>
): Effect.fn.Return<void, E | StoreFailure> {
  for (let after = start;;) {
    const page = yield* read(after)
    const last = page.at(-1)
    if (last === undefined) return
    after = keyOf(last)
    yield* take(page)
  }
})

export const eachSession = (reader: Pick<Engine, "readSessions">, take: (session: StoredSession) => void) =>
  eachPage(0, (after) => reader.readSessions(after, rowsPerPage), ({ row }) => row.session, eachRow(take))

export const eachRetained = (reader: Pick<Engine, "readRetained">, take: (row: RetainedRow) => void) =>
  eachPage("", (after) => reader.readRetained(after, rowsPerPage), ({ topic }) => topic, eachRow(take))
