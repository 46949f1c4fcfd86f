// Removes the stored secrets and the uploaded private keys from the copy of a store, before it leaves over the network.
// Each kind of record declares what it leaves out.
import { Effect } from "effect"
import { newDatabase } from "../../base/platform/sqlite.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import { type Changes, noChanges, type RecordRow } from "../../store/Engine.ts"
import { defaultLimits } from "../../store/log/limits.ts"
import { packBatch } from "../../store/log/packBatch.ts"
import { unfinishedVersion } from "../../store/migration/versions.ts"
import { endOfTerm } from "../../store/replication/records.ts"
import { openSqliteReader } from "../../store/sqlite/openReader.ts"
import { StoreFile } from "../../store/sqlite/StoreFile.ts"
import { storeVersion } from "../../store/storeVersion.ts"
import type { Redaction } from "./Redaction.ts"

type Records = Changes["records"]

const recordsIn = Effect.fnUntraced(function* (file: string, kinds: ReadonlyArray<string>) {
  const reader = yield* openSqliteReader(file)
  const records: Array<RecordRow> = []
  // A message to another thread would copy the whole buffer of a value.
  for (const kind of kinds) {
    yield* eachRecord(reader, kind, ({ key, value }) => records.push({ kind, key, value: new Uint8Array(value) }))
  }
  // A damaged or hidden record would keep its secret.
  const [damage] = [...reader.damaged, ...yield* reader.errors]
  if (damage !== undefined) return yield* Effect.die(new Error(`the store is damaged (${damage})`))
  return records
}, Effect.scoped)

/** The backlog for a replica has whole commits, with any secret that they have stored. */
const backlogDeletions = Effect.fnUntraced(function* (file: string) {
  return yield* endOfTerm(yield* openSqliteReader(file))
}, Effect.scoped)

const replace = (file: string, records: Records): void => {
  const options = { file, name: file, sync: false, maxBytes: Infinity, limits: defaultLimits }
  // The log of the copy may keep the former records after an error.
  const errors: Array<string> = []
  const store = new StoreFile(options, (level, message) => void (level === "error" && errors.push(message)))
  try {
    // The reader has given the records today's format.
    if (store.version !== storeVersion) store.setVersion(unfinishedVersion)
    store.commit(packBatch({ ...noChanges, records }, store.highest().committedAt))
  } finally {
    store.close()
  }
  if (errors.length > 0) throw new Error(errors.join("; "))
}

/** Blocks its thread. Throws if the copy may still have a secret. VACUUM needs room for a further copy. */
export const removeSecrets = async (
  file: string,
  { kinds, redact }: Redaction,
  requireRoom: () => void
): Promise<void> => {
  const records: Array<Records[number]> = []
  for (const row of Effect.runSync(recordsIn(file, kinds))) records.push({ ...row, value: await redact(row) })
  for (const deletion of Effect.runSync(backlogDeletions(file))) records.push(deletion)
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
