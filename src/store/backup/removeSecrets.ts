// Removes the stored secrets and the uploaded private keys from the copy of a store, before it leaves over the network.
// A secret becomes ********, which no node applies. So a restored node names the missing secrets, and does not run with
// other settings in silence.
import { Effect } from "effect"
import { uploadKind } from "../../config/guard/filesFolder.ts"
import { recordOf, revisionKind, revisionOf } from "../../config/stored/Revision.ts"
import { withoutSecrets } from "../../config/stored/shownValues.ts"
import { hasPrivateKey } from "../../platform/pem.ts"
import { newDatabase } from "../../platform/sqlite.ts"
import { eachRecord } from "../eachRecord.ts"
import { type Changes, noChanges } from "../Engine.ts"
import { defaultLimits } from "../log/limits.ts"
import { packBatch } from "../log/packBatch.ts"
import { openSqliteReader } from "../sqlite/openReader.ts"
import { StoreFile } from "../sqlite/StoreFile.ts"

type Records = Changes["records"]

const replacementsIn = Effect.fnUntraced(function* (file: string) {
  const reader = yield* openSqliteReader(file)
  const records: Array<Records[number]> = []
  yield* eachRecord(reader, revisionKind, ({ key, kind, value }) => {
    const read = revisionOf(key, value)
    records.push({ kind, key, value: read ? recordOf({ ...read, values: withoutSecrets(read.values) }) : null })
  })
  yield* eachRecord(reader, uploadKind, ({ key, kind, value }) => {
    records.push({ kind, key, value: hasPrivateKey(Buffer.from(value).toString()) ? null : value })
  })
  // A damaged or hidden record would keep its secret.
  const [damage] = [...reader.damaged, ...yield* reader.errors]
  if (damage !== undefined) return yield* Effect.die(new Error(`the store is damaged (${damage})`))
  return records
}, Effect.scoped)

const replace = (file: string, records: Records): void => {
  const options = { file, name: file, sync: false, maxBytes: Infinity, limits: defaultLimits }
  // The log of the copy may keep the former records after an error.
  const errors: Array<string> = []
  const store = new StoreFile(options, (level, message) => void (level === "error" && errors.push(message)))
  try {
    store.commit(packBatch({ ...noChanges, records }, store.highest().committedAt))
  } finally {
    store.close()
  }
  if (errors.length > 0) throw new Error(errors.join("; "))
}

/** Blocks its thread. Throws if the copy may still have a secret. VACUUM needs room for a further copy. */
export const removeSecrets = (file: string, requireRoom: () => void): void => {
  const records = Effect.runSync(replacementsIn(file))
  if (records.length === 0) return
  requireRoom()
  replace(file, records)
  // Free pages have former records, and those rows are kept that were once damaged.
  const database = newDatabase(file)
  try {
    database.exec("DELETE FROM damaged WHERE from_table IN ('log', 'record')")
    database.exec("PRAGMA journal_mode = OFF; VACUUM; PRAGMA journal_mode = WAL")
  } finally {
    database.close()
  }
}
