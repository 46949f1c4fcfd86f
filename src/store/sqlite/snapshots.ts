// Takes a consistent snapshot across stores that brokers write to. Sessions and messages move between the stores of a
// cluster, so snapshots of different moments could all miss one of them. The commits of all stores are held back until
// each store has its snapshot. The snapshots together then show what a power failure at that moment would have left,
// and a cluster recovers from that.
import type { DatabaseSync } from "node:sqlite"
import { newDatabase } from "../../base/platform/sqlite.ts"
import { StoreError, storeError } from "./failures.ts"
import { numberOf } from "./schema.ts"

/** How long a commit of the broker may take before `holdCommits` gives up, in ms. */
const timeoutMillis = 1_500

/** The broker's commits wait until the returned connection is closed, or until this process ends. */
export const holdCommits = (file: string): DatabaseSync => {
  const hold = newDatabase(file)
  // A busy broker leaves only short gaps between its commits. SQLite's own waiting would look for one too rarely.
  for (const deadline = performance.now() + timeoutMillis;;) {
    try {
      hold.exec("PRAGMA busy_timeout = 1; BEGIN IMMEDIATE")
      return hold
    } catch (error) {
      if (storeError(file, error).kind === "locked" && performance.now() < deadline) continue
      hold.close()
      throw error
    }
  }
}

/** From now on, this connection sees no later commit. */
export const beginSnapshot = (database: DatabaseSync): void => {
  database.exec("BEGIN")
  database.prepare("PRAGMA schema_version").get()
}

/**
 * A process that may only read cannot hold commits back. So this takes the snapshots twice: if no store has changed in
 * between, they are of one moment. `mayChange` is false for one store, and if no broker runs.
 */
export const beginSnapshots = (databases: ReadonlyArray<DatabaseSync>, mayChange: boolean): void => {
  const begin = () =>
    databases.map((database) => {
      beginSnapshot(database)
      return numberOf(database, "data_version")
    }).join()
  let former = begin()
  if (!mayChange) return
  const deadline = performance.now() + timeoutMillis
  do {
    for (const database of databases) database.exec("COMMIT")
    const versions = begin()
    if (versions === former) return
    former = versions
  } while (performance.now() < deadline)
  throw new StoreError("locked", "the workers keep changing their stores; this needs write access, or a stopped broker")
}
