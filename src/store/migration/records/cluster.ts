// The records that a node keeps as a member of a cluster.
import { tryOr } from "../../../base/std/errors.ts"
import type { RecordRow } from "../../Engine.ts"
import { RecordReader } from "../../records/RecordReader.ts"
import { changingFields, completing, textOf, withText } from "./RecordMigration.ts"

/** 0.3.0 did not identify its store. */
export const currentMember = changingFields((fields) =>
  "epoch" in fields && !("since" in fields) ? { ...fields, since: 0 } : undefined
)

/** The offset of the cluster's time had a unit, so that the first releases did not take it for that of their clock. */
export const currentClock = (row: RecordRow): RecordRow => {
  const [, millis] = (row.key === "cluster" ? /^(-?\d+) ms$/.exec(textOf(row)) : null) ?? []
  return millis === undefined ? row : withText(row, millis)
}

const skipTexts = (from: RecordReader, count: number): void => {
  for (let left = count; left > 0; left--) from.take(from.uint32())
}

const unknownRecipients = 0xffff

/** Reads a record of an outbox from its second byte up to its recipients. */
const skipOutboxHead = (from: RecordReader): void => {
  from.take(4 + 2 + 2 * 8)
  skipTexts(from, 1)
  skipTexts(from, from.uint16())
}

/** Layout 1 did not name the recipients. */
const inLayout2 = (row: RecordRow): RecordRow => {
  const from = new RecordReader(row.value)
  if (from.uint8() !== 1) return row
  skipOutboxHead(from)
  const [head, rest] = [row.value.subarray(1, from.offset), row.value.subarray(from.offset)]
  from.take(from.uint32())
  return { ...row, value: Buffer.concat([Uint8Array.of(2), head, Uint8Array.of(0xff, 0xff), rest]) }
}

/** Up to 0.3.0, a message had no stamp. It gets the lowest one, so it precedes all that have their own. */
const withStamp = completing((from, tail) => {
  if (from.uint8() !== 2) return
  skipOutboxHead(from)
  const recipients = from.uint16()
  skipTexts(from, recipients === unknownRecipients ? 0 : recipients)
  from.take(from.uint32())
  if (from.atEnd) tail.float64(1)
})

export const currentOutbox = (row: RecordRow): RecordRow => withStamp(tryOr(() => inLayout2(row), row))

/** The ranges that a session has taken from other nodes. If none had a remainder, the remainders were left out. */
export const currentTaken = completing((from, tail) => {
  skipTexts(from, 1)
  const ranges = from.uint16()
  for (let left = ranges; left > 0; left--) {
    from.uint8()
    skipTexts(from, 1)
    from.take(2 * 8)
  }
  if (from.atEnd) tail.raw(new Uint8Array(ranges))
})

/** The last connection of a client, in the big-endian form of frames. The time of its will's publication came later. */
export const currentConnection = completing((from, tail) => {
  const skipText = () => from.take(from.uint8() * 256 + from.uint8())
  skipText()
  skipText()
  from.take(3 * 8)
  skipText()
  from.take(8)
  if (from.atEnd) tail.raw(new Uint8Array(8))
})
