// Turns a store of the formats 1 and 2 into one of today, when the broker opens it.
// Invariant: the migration is one transaction. If it is interrupted, the store is as before, and the former release
// still opens it.
import * as fs from "node:fs"
import * as path from "node:path"
import { migrateQueues } from "../log/format2.ts"
import { type OnDamage, runNow } from "../log/Tables.ts"
import { StoreTrouble } from "./failures.ts"
import type { Notice, OpenOptions } from "./protocol.ts"
import { oldQueueTables } from "./queueTables.ts"
import { namedTables, queueTables, storeVersion } from "./schema.ts"
import { SqliteTables } from "./SqliteTables.ts"
import type { Statements } from "./Statements.ts"

const megabytes = (bytes: number): string => `${Math.ceil(bytes / 1e6)} MB`

/** The new rows stand in the write-ahead log and in the file, before the space of the old ones becomes free. */
const requireRoom = (statements: Statements, { file, name }: OpenOptions): void => {
  const needed = 2 * statements.usedBytes
  const { bavail, bsize } = fs.statfsSync(path.dirname(file))
  if (bavail * bsize >= needed) return
  throw new StoreTrouble(
    "full",
    `store ${name}: the migration to store version ${storeVersion} needs ${megabytes(needed)} of free space, and the ` +
      `disk has ${Math.floor(bavail * bsize / 1e6)} MB; make room or start the former release, the store is unchanged`
  )
}

/** `settle` sets the damaged rows aside, so that the same transaction keeps them. */
export const migrate = (
  statements: Statements,
  from: number,
  options: OpenOptions,
  { notice, onDamage, settle }: { readonly notice: Notice; readonly onDamage: OnDamage; readonly settle: () => void }
): void => {
  requireRoom(statements, options)
  const began = performance.now()
  const fields = { store: options.name, from_version: from, to_version: storeVersion }
  const messages = statements.transaction(() => {
    statements.exec(queueTables)
    const count = runNow(migrateQueues({
      from: oldQueueTables(statements, onDamage),
      to: new SqliteTables(statements, storeVersion, options.name, onDamage),
      onDamage,
      onProgress: ({ done, total }) => notice("info", "store: migrating", { ...fields, messages: done, of: total })
    }))
    settle()
    statements.exec(`
      DROP TABLE delivery; DROP TABLE message;
      ALTER TABLE retained RENAME TO old_retained; ${from < 2 ? "" : "ALTER TABLE record RENAME TO old_record;"}
      ${namedTables}
      INSERT INTO retained(topic, body) SELECT topic, body FROM old_retained; DROP TABLE old_retained;
      ${
      from < 2
        ? ""
        : "INSERT INTO record(kind, key, body) SELECT kind, key, body FROM old_record; DROP TABLE old_record;"
    }
      PRAGMA user_version = ${storeVersion}`)
    return count
  })
  notice("info", "store: migrated", { ...fields, messages, milliseconds: Math.round(performance.now() - began) })
}
