// The revisions of stored settings. Late builds of 0.2.0 wrote no lineage, and did not merge after a split.
import { changingFields, type RecordMigration } from "./RecordMigration.ts"

/** Such a revision includes no change, so it is never merged. An upgrade must not bring back the loser of a split. */
export const currentRevision: RecordMigration = (row) =>
  changingFields((fields) => {
    const { lineage, number, time } = fields
    if (lineage !== undefined || typeof number !== "number" || typeof time !== "number") return undefined
    return { ...fields, lineage: { edits: [], horizon: { id: row.key, number, time }, includes: [], lost: [] } }
  })(row)
