// The b-trees of a store, for the code that reads them without SQLite. schema.ts has their statements.
import type { KeyType } from "./pages/cells.ts"
import type { SchemaEntry } from "./pages/trees.ts"

export interface TableLayout {
  readonly name: string
  /** The types of the columns that name a row. They come first, or right after the `id` of a table with an index. */
  readonly key: ReadonlyArray<KeyType>
  readonly columns: number
  readonly hasRowids: boolean
  /** The index through which every read goes. */
  readonly index?: string
}

export const sessionLayouts: ReadonlyArray<TableLayout> = [
  { name: "highest", key: ["number"], columns: 4, hasRowids: true },
  { name: "session", key: ["number"], columns: 2, hasRowids: true },
  { name: "subscription", key: ["number", "text"], columns: 3, hasRowids: false },
  { name: "awaiting_pubrel", key: ["number", "number"], columns: 3, hasRowids: false }
]

export const layouts: ReadonlyArray<TableLayout> = [
  ...sessionLayouts,
  { name: "log", key: ["number"], columns: 2, hasRowids: true },
  { name: "queue", key: ["number", "number"], columns: 9, hasRowids: true, index: "queue_head" },
  { name: "shared_message", key: ["number"], columns: 3, hasRowids: true },
  { name: "retained", key: ["text"], columns: 3, hasRowids: true, index: "sqlite_autoindex_retained_1" },
  { name: "record", key: ["text", "text"], columns: 4, hasRowids: true, index: "sqlite_autoindex_record_1" }
]

/** Either the name or the statement may be damaged. */
export const entryOf = (schema: ReadonlyArray<SchemaEntry>, name: string): SchemaEntry | undefined =>
  schema.find((entry) => entry.name === name || entry.sql.startsWith(`CREATE TABLE ${name}(`))
