// Removes the stored secrets and the uploaded private keys from the copy of a store, before it leaves over the network.
// Each kind of record declares what it leaves out.
import { Effect } from "effect"
import { newDatabase } from "../../base/platform/sqlite.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import { type Changes, noChanges } from "../../store/Engine.ts"
import { defaultLimits } from "../../store/log/limits.ts"
import { packBatch } from "../../store/log/packBatch.ts"
import { openSqliteReader } from "../../store/sqlite/openReader.ts"
import { StoreFile } from "../../store/sqlite/StoreFile.ts"
import { recordKinds } from "../../manage/recordKinds.ts"

type Records = Changes["records"]

const replacementsIn = Effect.fnUntraced(function* (file: string) {
  const reader = yield* openSqliteReader(file)
  const records: Array<Records[number]> = []
  for (const { backup, codec, name } of recordKinds) {
    if (backup === "whole") continue
    yield* eachRecord(reader, name, ({ key, kind, value }) => {
      const entry = codec.decode(key, value)
      const kept = entry === undefined ? null : backup.withoutSecrets(entry)
      records.push({ kind, key, value: kept === null ? null : codec.encode(kept) })
    })
  }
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
