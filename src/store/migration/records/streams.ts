// The records of logs and segments (broker/stream/log/records.ts). Late builds of 0.2.0 wrote fewer fields.
import { completing } from "./RecordMigration.ts"

/** The clock of the log stays unknown, and so do the ends of its segments and runs. */
export const currentLog = completing((from, tail) => {
  from.text()
  from.take(1 + 3 * 8)
  if (from.atEnd) {
    for (const value of [NaN, 0, 0, 0]) tail.float64(value)
    return tail.uint8(1)
  }
  from.take(4 * 8 + 1)
  if (from.atEnd) return
  from.take(2 * 8)
  from.text()
  from.uint8()
  if (from.atEnd) tail.float64(NaN)
})

/** The clock of the segment stays unknown. It counts as dated, and has no gap. */
export const currentSegment = completing((from, tail) => {
  for (let count = 0; count < 5; count++) from.varint()
  if (from.atEnd) tail.varint(0)
  else from.varint()
  if (from.atEnd) tail.float64(NaN)
  else from.float64()
  for (const value of [1, 0]) {
    if (from.atEnd) tail.uint8(value)
    else from.uint8()
  }
})
