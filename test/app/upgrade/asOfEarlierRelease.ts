import { join } from "node:path"
import { DatabaseSync } from "node:sqlite"
import { upgradeKind } from "../../../src/store/StoredState.ts"

/** Removes from the store of a stopped broker the record that only this release writes. */
export const asOfEarlierRelease = (dataDir: string): void => {
  const database = new DatabaseSync(join(dataDir, "store.sqlite"))
  database.prepare("DELETE FROM record WHERE kind = ?").run(upgradeKind)
  database.close()
}
