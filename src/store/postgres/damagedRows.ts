// Finds and removes damaged rows of sessions, retained messages and records in PostgreSQL. They have no checksum of ours.
// So a row counts as damaged if it cannot be decoded, or if its body has another key than its columns.
import * as PgTypes from "@effect/sql-pg/PgTypes"
import { Effect } from "effect"
import { type Damaged, keyColumns, type Lost } from "../log/Tables.ts"
import { RecordReader } from "../records/RecordReader.ts"
import { readMessage, readRecord } from "../records/rows.ts"
import { bigint, number, type PgStep, type Query, recordKeyText } from "./sql.ts"

/** Reads a whole body. Returns undefined if it belongs to another key. */
export type Decode<A> = (from: RecordReader) => A | undefined

export const decoded = <A>(body: Uint8Array, decode: Decode<A>): A | undefined => {
  const from = new RecordReader(body)
  try {
    const value = decode(from)
    return from.offset === body.length ? value : undefined
  } catch (error) {
    if (error instanceof RangeError) return undefined
    throw error
  }
}

export const retainedTopic = (column: string): Decode<string> => (from) => {
  if (from.text() !== column) return undefined
  readMessage(from, Infinity)
  return column
}

export const recordKey = (kind: string, column: string): Decode<string> => (from) => {
  if (from.text() !== kind) return undefined
  const key = from.text()
  from.take(from.uint32())
  return recordKeyText(key) === column ? key : undefined
}

/** If the columns and the body of a record differ, either may be right. */
export const lostWith = (table: string, key: Lost["key"], body: Uint8Array): ReadonlyArray<Lost> => {
  const other = table === "record" ? decoded(body, readRecord) : undefined
  return other === undefined ? [{ table, key }] : [{ table, key }, { table, key: [other.kind, other.key] }]
}

/** The LogStore ends the queue of a lost session. */
export const removeDamaged = (query: Query, schema: string, { key, table }: Damaged): PgStep<unknown> => {
  const where = keyColumns.get(table)
    ?.map((column, at) => `${column} = ${typeof key[at] === "number" ? bigint(at + 1) : `$${at + 1}`}`).join(" AND ")
  if (where === undefined) return Effect.void
  const values = key.map((part) => typeof part === "number" ? number(part) : PgTypes.text(part))
  return Effect.forEach(
    table === "session" ? [table, "subscription", "awaiting_pubrel"] : [table],
    (from) => query(`DELETE FROM "${schema}".${from} WHERE ${where}`, ...values)
  )
}
