// Gives the value of a record the shape that 0.5.0 reads. `currentRecord` reverses this. Pure.
import type { RecordRow } from "../../store/Engine.ts"
import { formerDelayed, formerOutbox } from "./formerMessages.ts"

const byKind: ReadonlyMap<string, (row: RecordRow) => RecordRow> = new Map([["cluster_outbox", formerOutbox], [
  "delayed",
  formerDelayed
]])

export const formerRecord = (row: RecordRow): RecordRow => byKind.get(row.kind)?.(row) ?? row
