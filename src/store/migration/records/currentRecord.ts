// Gives the value of a record the shape of store format 4. Pure, idempotent, and the same on all nodes.
import type { RecordRow } from "../../Engine.ts"
import { currentDelayed, currentOutboxJob } from "../format3/messageRecords.ts"

/** Returns null to drop the record. A value that is current or unreadable is returned as it is. */
export type RecordMigration = (row: RecordRow) => RecordRow | null

const byKind: ReadonlyMap<string, RecordMigration> = new Map([["cluster_outbox", currentOutboxJob], [
  "delayed",
  currentDelayed
]])

export const migratedKinds: ReadonlyArray<string> = [...byKind.keys()]

export const currentRecord: RecordMigration = (row) => {
  const migrate = byKind.get(row.kind)
  return migrate === undefined ? row : migrate(row)
}
