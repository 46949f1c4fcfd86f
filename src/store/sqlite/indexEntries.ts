// Notices a flipped bit in an entry of an index. `findDamage` has checked their order, so such an entry is still beside
// its right position. But a search for its key would miss it.
import { compareText } from "../../base/std/SortedMap.ts"
import { type Chunk, keyColumns } from "../log/Tables.ts"
import { BrokenStructure } from "./failures.ts"
import { asBytes, type Statements, wholeText } from "./Statements.ts"

type NamedTable = "record" | "retained"
type Name = ReadonlyArray<string>

const hasRow = (table: string, columns: ReadonlyArray<string>): string =>
  `EXISTS (SELECT 1 FROM ${table} t NOT INDEXED WHERE ${
    ["id", ...columns].map((one) => `t.${one} = i.${one}`).join(" AND ")
  })`

/** Returns the key of the nearest entry on that side of `key`, which may be a beginning. Throws if its row differs. */
export const checkEntry = (
  statements: Statements,
  table: NamedTable,
  side: "<=" | ">",
  key: Name
): Name | undefined => {
  const columns = keyColumns.get(table) ?? []
  const [entry] = statements.all(
    `SELECT ${columns.map((one) => `${asBytes(one)} AS ${one}`).join()}, ${hasRow(table, columns)} AS has_row ` +
      `FROM ${table} i WHERE (${columns.slice(0, key.length).join()}) ${side} (${key.map(() => "?").join()}) ` +
      `ORDER BY ${columns.map((one) => side === ">" ? `i.${one}` : `i.${one} DESC`).join()} LIMIT 1`,
    ...key
  )
  if (entry?.["has_row"] === 0) throw new BrokenStructure(table)
  return entry && columns.map((one) => wholeText(entry[one]))
}

const compareNames = (one: Name, other: Name): number =>
  one.reduce((order, part, index) => order || compareText(part, other[index] ?? ""), 0)

/** If a deletion missed its entry, a rebuilt index would bring the row back. `keys` are mostly ascending. */
export const deleteNamed = (statements: Statements, table: NamedTable, keys: ReadonlyArray<Name>): void => {
  const deletion = `DELETE FROM ${table} WHERE ${keyColumns.get(table)?.map((column) => `${column} = ?`).join(" AND ")}`
  let empty: { readonly from: Name; readonly until: Name | undefined } | undefined
  for (const key of keys) {
    const isAbsent = empty !== undefined && compareNames(empty.from, key) <= 0 &&
      (empty.until === undefined || compareNames(key, empty.until) < 0)
    if (isAbsent || statements.change(deletion, ...key)) continue
    checkEntry(statements, table, "<=", key)
    empty = { from: key, until: checkEntry(statements, table, ">", key) }
  }
}

const headColumns = ["session", "first", "last", "deliveries", "inline", "owed_bytes", "size"]
/** The id of a chunk is a check digit: with the columns of its head, it adds up to a multiple of this prime. */
const modulus = 4093

export const insertChunks = (statements: Statements, chunks: ReadonlyArray<Chunk>): void => {
  if (chunks.length === 0) return
  let id = Number(statements.all("SELECT max(id) AS id FROM queue")[0]?.["id"])
  for (const { body, deliveries, first, inline, last, pendingBytes, session, size } of chunks) {
    const head = [session, first, last, deliveries, inline, pendingBytes, size]
    id += modulus - head.reduce((sum, value) => sum + value % modulus, id) % modulus
    // A damaged id may hide the highest one.
    const insert = "INSERT OR IGNORE INTO queue VALUES(?, ?, ?, ?, ?, ?, ?, ?, ?)"
    if (!statements.change(insert, id, ...head, body)) throw new BrokenStructure("queue")
  }
}

/** A start trusts the heads in the index. A head whose check digit does not fit is compared with its row. */
export const checkChunkHeads = (statements: Statements): void => {
  const wrong = statements.all(
    `SELECT 1 FROM queue i INDEXED BY queue_head WHERE (id + ${headColumns.join(" + ")}) % ${modulus} IS NOT 0 ` +
      `AND NOT ${hasRow("queue", headColumns)} LIMIT 1`
  )
  if (wrong.length > 0) throw new BrokenStructure("queue")
}
