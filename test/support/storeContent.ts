// Reads everything that a store has, page by page, as plain values that tests can compare. It also checks the rules of
// pages: no page is longer than its limit, and only an empty page or `more` says that the end is reached.
import { Effect } from "effect"
import * as assert from "node:assert"
import { createHash } from "node:crypto"
import { hasMore, type StoreFailure, type StoreReader } from "../../src/store/Engine.ts"

type Readable = Omit<StoreReader, "damaged" | "errors" | "newLosses">

/** Bytes become text, so that their class does not matter and a difference is short enough to read.
 * A field that is undefined counts as missing. */
export const plain = (value: unknown): unknown => {
  if (value instanceof Uint8Array) {
    return value.length <= 64
      ? Buffer.from(value).toString("hex")
      : `${value.length} bytes, ${createHash("sha1").update(value).digest("hex")}`
  }
  if (Array.isArray(value)) return value.map(plain)
  if (typeof value !== "object" || value === null) return value
  return Object.fromEntries(
    Object.entries(value).flatMap(([key, field]) => field === undefined ? [] : [[key, plain(field)]])
  )
}

const allPages = Effect.fnUntraced(function* <Row>(
  limit: number,
  pageAfter: (last: Row | undefined) => Effect.Effect<ReadonlyArray<Row>, StoreFailure>
) {
  const rows: Array<Row> = []
  for (let page = yield* pageAfter(undefined); page.length > 0; page = yield* pageAfter(rows.at(-1))) {
    assert.ok(page.length <= limit, `a page has ${page.length} rows, but the limit is ${limit}`)
    rows.push(...page)
  }
  return rows
})

/** Reads as the broker does: it stops at the first page that promises no further one. */
export const deliveriesOf = Effect.fnUntraced(function* (store: Readable, session: number, limit: number, after = 0) {
  const rows = []
  for (let more = true; more;) {
    const page = yield* store.readDeliveries(session, rows.at(-1)?.sequence ?? after, limit)
    assert.ok(page.length <= limit, `a page has ${page.length} deliveries, but the limit is ${limit}`)
    rows.push(...page)
    more = page.length > 0 && hasMore(page, limit)
  }
  return rows
})

const byText = (one: string, other: string): number => Buffer.compare(Buffer.from(one), Buffer.from(other))

export const storeContent = Effect.fnUntraced(function* (store: Readable, limit = 500) {
  const stored = yield* allPages(limit, (last) => store.readSessions(last?.row.session ?? 0, limit))
  const sessions = []
  for (const { awaitingPubrel, subscriptions, ...rest } of stored) {
    sessions.push({
      ...rest,
      // The interface promises no order for these two.
      subscriptions: subscriptions.toSorted((one, other) => byText(one.topicFilter, other.topicFilter)),
      awaitingPubrel: awaitingPubrel.toSorted((one, other) => one.packetIdentifier - other.packetIdentifier),
      deliveries: yield* deliveriesOf(store, rest.row.session, limit)
    })
  }
  const records = []
  for (const kind of yield* store.recordKinds) {
    records.push(...yield* allPages(limit, (last) => store.readRecords(kind, last?.key ?? "", limit)))
  }
  const retained = yield* allPages(limit, (last) => store.readRetained(last?.topic ?? "", limit))
  return { sessions, retained, records }
})

export type StoreContent = Effect.Success<ReturnType<typeof storeContent>>

/**
 * Format 3 counts the hidden values of a message among the bytes of its queue, and the delivery of a shared message
 * keeps that size. So the sum may be too high until the queue is read.
 */
export const assertMigratedContent = (found: StoreContent, expected: StoreContent): void => {
  const sessions = found.sessions.map((one, at) => {
    const { pendingBytes = 0 } = expected.sessions[at] ?? {}
    const excess = one.pendingBytes - pendingBytes
    return excess >= 0 && excess <= 64 * one.pending ? { ...one, pendingBytes } : one
  })
  assertSameContent({ ...found, sessions }, expected)
}

/** Compares row by row, so that a failure shows the first row that differs and not two whole stores. */
export const assertSameContent = (found: StoreContent, expected: StoreContent): void => {
  const rowsOf = ({ records, retained, sessions }: StoreContent) => [
    ...sessions.flatMap(({ deliveries, ...session }) => [...deliveries, session]),
    ...retained,
    ...records
  ]
  const [foundRows, expectedRows] = [rowsOf(found), rowsOf(expected)]
  for (let at = 0; at < Math.max(foundRows.length, expectedRows.length); at++) {
    assert.deepStrictEqual(plain(foundRows[at]), plain(expectedRows[at]))
  }
}
