// Takes the large records out of a batch, so that its commit writes them straight into their table. Through the log,
// the blocks of streams and uploaded files would be written twice.
// Invariant: the log gets a note in place of each. So a replay forgets the earlier changes of that record.
import { RecordWriter } from "../records/RecordWriter.ts"
import { recordsIn } from "./checksums.ts"
import { beginRecord, endRecord, type LogRecord, Operation } from "./LogRecord.ts"
import { recordKeyOf } from "./packBatch.ts"

export interface SplitBatch {
  /** The row of the log, without checksums. */
  readonly logged: Uint8Array
  readonly direct: ReadonlyArray<LogRecord>
}

export const splitBatch = (batch: Uint8Array, directBytes: number): SplitBatch => {
  const isDirect = ({ operation, size }: LogRecord) => operation === Operation.PutRecord && size >= directBytes
  const records = batch.length < directBytes ? [] : recordsIn(batch)
  const direct = records.filter(isDirect)
  if (direct.length === 0) return { logged: batch, direct }
  const to = new RecordWriter()
  for (const record of records) {
    if (!isDirect(record)) to.raw(record.bytes)
    else {
      const begun = beginRecord(to, Operation.RecordInTable, 0, 0)
      for (const text of recordKeyOf(record)) to.text(text)
      endRecord(to, begun)
    }
  }
  return { logged: to.written(), direct }
}
