// Says which rows the damaged bytes of a commit would have changed. If one bit is flipped, the checksum shows which one,
// and that proves the keys. The content is not used: a checksum of 32 bits is too weak to vouch for a guess.
import { flipBack, intactRecords, withFlippedBit } from "./checksums.ts"
import { type LogRecord, Operation } from "./LogRecord.ts"
import { anything } from "./LossRecorder.ts"
import { recordKeyOf, topicOf } from "./packBatch.ts"
import type { Lost } from "./Tables.ts"

const sizeBits = 32

export const lostInLog = (damaged: Uint8Array): ReadonlyArray<Lost> => {
  let records = intactRecords(flipBack(damaged) ?? damaged)
  // After a flip in the size of a record, the damaged bytes also have the records behind it.
  for (let bit = 0; bit < sizeBits; bit++) records ??= intactRecords(withFlippedBit(damaged, bit))
  return records?.map(rowOf) ?? [anything]
}

const rowOf = (record: LogRecord): Lost => {
  const { a, b, operation } = record
  switch (operation) {
    case Operation.Batch:
      return { table: "highest", key: [] }
    case Operation.PutSession:
    case Operation.EndSession:
      return { table: "session", key: [a] }
    case Operation.PutSubscription:
    case Operation.EndSubscription:
      return { table: "subscription", key: [a, topicOf(record)] }
    case Operation.PutMessage:
      return { table: "message", key: [a] }
    case Operation.PutDelivery:
    case Operation.PutSharedDelivery:
      return { table: "delivery", key: [a, b] }
    case Operation.SetExchanges:
    case Operation.EndDeliveries:
      return { table: "delivery", key: [a] }
    case Operation.PutAwaitingPubrel:
    case Operation.EndAwaitingPubrel:
      return { table: "awaiting_pubrel", key: [a, b] }
    case Operation.PutRetained:
    case Operation.EndRetained:
      return { table: "retained", key: [topicOf(record)] }
    case Operation.PutRecord:
    case Operation.EndRecord:
    case Operation.RecordInTable:
      return { table: "record", key: recordKeyOf(record) }
    default:
      return anything
  }
}
