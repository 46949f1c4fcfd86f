// The SQLite tables of the formats 1 and 2. A damaged store is saved into the tables of its format, and migrated
// afterwards.
import { crc32 } from "../../../base/platform/crc32.ts"
import { entryOf, layouts, sessionLayouts, type TableLayout } from "../../sqlite/layout.ts"
import type { SchemaEntry } from "../../sqlite/pages/trees.ts"
import { hasLog, hasRecords, isKnownVersion, unfinishedVersion } from "../versions.ts"

export const tablesOfFormat2 = `
CREATE TABLE message(message INTEGER PRIMARY KEY, body BLOB NOT NULL);
CREATE TABLE delivery(session INTEGER NOT NULL, sequence INTEGER NOT NULL, message INTEGER,
  exchange INTEGER NOT NULL, body BLOB NOT NULL, PRIMARY KEY(session, sequence)) WITHOUT ROWID;
CREATE TABLE retained(topic TEXT PRIMARY KEY, body BLOB NOT NULL) WITHOUT ROWID;
CREATE TABLE record(kind TEXT NOT NULL, key TEXT NOT NULL, body BLOB NOT NULL, PRIMARY KEY(kind, key)) WITHOUT ROWID;`

const format1: ReadonlyArray<TableLayout> = [
  ...sessionLayouts,
  { name: "message", key: ["number"], columns: 2, hasRowids: true },
  { name: "delivery", key: ["number", "number"], columns: 5, hasRowids: false },
  { name: "retained", key: ["text"], columns: 2, hasRowids: false }
]

const format2: ReadonlyArray<TableLayout> = [
  ...format1,
  { name: "record", key: ["text", "text"], columns: 3, hasRowids: false }
]

export const layoutsOf = (version: number): ReadonlyArray<TableLayout> =>
  hasLog(version) ? layouts : hasRecords(version) ? format2 : format1

/** The version in the header may be damaged, so the tables decide. They do not show which format the rows have. */
export const versionOfTables = (schema: ReadonlyArray<SchemaEntry>, version: number): number => {
  if (entryOf(schema, "delivery") === undefined) {
    return hasLog(version) && isKnownVersion(version) ? version : unfinishedVersion
  }
  return version === 1 && entryOf(schema, "record") === undefined ? 1 : 2
}

/** Two keys, and the three bytes of an exchange. */
const keys = new DataView(new ArrayBuffer(20))
const keyAndExchangeBytes = new Uint8Array(keys.buffer, 0, 19)

/** The exchange of a delivery, with 16 bits of a checksum above it. 0 (queued) has no checksum. */
const sealExchange = (session: number, sequence: number, exchange: number): number => {
  if (exchange === 0) return 0
  keys.setFloat64(0, session, true)
  keys.setFloat64(8, sequence, true)
  keys.setUint32(16, exchange, true)
  return (crc32(keyAndExchangeBytes) & 0xffff) * 2 ** 18 + exchange
}

/** Returns undefined if the value is damaged. */
export const openExchange = (session: number, sequence: number, sealed: unknown): number | undefined => {
  if (typeof sealed !== "number") return undefined
  const exchange = sealed % 2 ** 18
  return sealExchange(session, sequence, exchange) === sealed ? exchange : undefined
}
