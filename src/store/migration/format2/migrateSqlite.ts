// Turns a store of the formats 1 and 2 into one of format 3, when the broker opens it. The migration is one transaction.
// If it is interrupted, the store is as before, and the former release still opens it.
import * as fs from "node:fs"
import * as path from "node:path"
import type { LogSink } from "../../../metrics/EventLog.ts"
import { migrateQueues } from "./queues.ts"
import type { LossRecorder } from "../../log/LossRecorder.ts"
import { type OnDamage, runNow } from "../../log/Tables.ts"
import { provenKey } from "../../sqlite/checksum.ts"
import { StoreError } from "../../sqlite/failures.ts"
import type { OpenOptions } from "../../sqlite/protocol.ts"
import { oldQueueTables } from "./sqliteQueues.ts"
import { namedTables, queueTables } from "../../sqlite/schema.ts"
import { SqliteTables } from "../../sqlite/SqliteTables.ts"
import { bytesIn, type Statements } from "../../sqlite/Statements.ts"
import { storeVersion } from "../../storeVersion.ts"
import { reportProgress } from "../progress.ts"
import { format3 } from "../versions.ts"

const megabytes = (bytes: number): string => `${Math.ceil(bytes / 1e6)} MB`

/** The new rows stand in the write-ahead log and in the file, before the space of the old ones becomes free. */
const requireRoom = (statements: Statements, { file, name }: OpenOptions): void => {
  const needed = 2 * statements.usedBytes
  const { bavail, bsize } = fs.statfsSync(path.dirname(file))
  if (bavail * bsize >= needed) return
  throw new StoreError(
    "full",
    `store ${name}: the migration to store version ${storeVersion} needs ${megabytes(needed)} of free space, and the ` +
      `disk has ${Math.floor(bavail * bsize / 1e6)} MB; make room or start the former release, the store is unchanged`
  )
}

const sizeOf = (column: string): string => `length(CAST(${column} AS BLOB))`

/** The body of these rows begins with their key. Each of its texts stands behind a size of four bytes. */
const bodyHas = (column: string, at: string): string =>
  `substr(body, ${at}, ${sizeOf(column)}) IS CAST(${column} AS BLOB) AND ${column} NOT NULL`

const named = [
  { table: "retained", key: "topic", hasItsKey: bodyHas("topic", "5") },
  {
    table: "record",
    key: "kind, key",
    hasItsKey: `${bodyHas("kind", "5")} AND ${bodyHas("key", `9 + ${sizeOf("kind")}`)}`
  }
] as const

/** A damaged key may equal that of another row, and the new table would refuse it. Other damage shows at a read. */
const reportWrongKeys = (
  statements: Statements,
  { hasItsKey, key, table }: (typeof named)[number],
  onDamage: OnDamage
): void => {
  for (const { body, ...keys } of statements.all(`SELECT ${key}, body FROM old_${table} WHERE NOT (${hasItsKey})`)) {
    const [found, bytes] = [Object.values(keys).map(String), bytesIn(body)]
    onDamage({ table, key: found, bytes, lost: [{ table, key: provenKey(table, found, bytes) ?? [] }] })
  }
}

export const migrateTables = (
  statements: Statements,
  from: number,
  options: OpenOptions,
  { losses, notice }: { readonly notice: LogSink; readonly losses: LossRecorder }
): void => {
  const { onDamage } = losses
  const to = new SqliteTables(statements, format3, onDamage)
  requireRoom(statements, options)
  statements.transaction(() => {
    statements.exec(queueTables)
    runNow(migrateQueues({
      from: oldQueueTables(statements, onDamage),
      to,
      onDamage,
      onProgress: (part) => reportProgress(notice, "store: migrating the tables", options.name, part)
    }))
    statements.exec("DROP TABLE delivery; DROP TABLE message")
    if (from < 2) statements.exec("CREATE TABLE record(kind, key, body)")
    for (const { table } of named) statements.exec(`ALTER TABLE ${table} RENAME TO old_${table}`)
    statements.exec(namedTables)
    for (const one of named) reportWrongKeys(statements, one, onDamage)
    runNow(losses.write(to))
    for (const { hasItsKey, key, table } of named) {
      statements.exec(`INSERT INTO ${table}(${key}, body) SELECT ${key}, body FROM old_${table} WHERE ${hasItsKey}`)
      statements.exec(`DROP TABLE old_${table}`)
    }
    statements.exec(`PRAGMA user_version = ${format3}`)
  })
}
