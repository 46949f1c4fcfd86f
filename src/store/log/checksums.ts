// Gives records their CRC-32 checksums, and checks them.
import { crc32 } from "../../base/platform/crc32.ts"
import { RecordReader } from "../records/RecordReader.ts"
import { checksumSize, endOf, LogRecord } from "./LogRecord.ts"

export const writeChecksum = (bytes: Uint8Array, at: number, checksum: number): void => {
  for (let index = 0; index < checksumSize; index++) bytes[at + index] = checksum >>> (8 * index)
}

/** Gives each of these new records its checksum. */
export const seal = (bytes: Uint8Array): Uint8Array => {
  const from = new RecordReader(bytes)
  for (let start = 0, end = endOf(from, 0); end > 0; start = end, end = endOf(from, end)) {
    writeChecksum(bytes, end - checksumSize, crc32(bytes.subarray(start, end - checksumSize)))
  }
  return bytes
}

/** The CRC-32 of any bytes that are followed by their own CRC-32. */
export const intactChecksum = 0x2144_df1c

/**
 * Returns the records in these bytes. With `onDamage` it checks them, and reports each damaged range with the number of
 * intact records before it. If a size is damaged, that range reaches to the end: searching for the next record could
 * find one that a client has put into a payload.
 */
export const recordsIn = (
  bytes: Uint8Array,
  onDamage?: (damaged: Uint8Array, recordsBefore: number) => void
): Array<LogRecord> => {
  const from = new RecordReader(bytes)
  const records: Array<LogRecord> = []
  let intactUntil = 0
  for (let start = 0, end = endOf(from, 0); end > 0; start = end, end = endOf(from, end)) {
    if (onDamage !== undefined && crc32(bytes.subarray(start, end)) !== intactChecksum) continue
    if (intactUntil < start) onDamage?.(bytes.subarray(intactUntil, start), records.length)
    records.push(new LogRecord(from, start, end))
    intactUntil = end
  }
  if (intactUntil < bytes.length) onDamage?.(bytes.subarray(intactUntil), records.length)
  return records
}

/** Returns undefined if any of the records is damaged. */
export const intactRecords = (bytes: Uint8Array): ReadonlyArray<LogRecord> | undefined => {
  let isIntact = true
  const records = recordsIn(bytes, () => isIntact = false)
  return isIntact ? records : undefined
}

/** Returns a copy. */
export const withFlippedBit = (bytes: Uint8Array, bit: number): Uint8Array => {
  const copy = new Uint8Array(bytes)
  copy[bit >>> 3] = (copy[bit >>> 3] ?? 0) ^ (1 << (bit & 7))
  return copy
}

const polynomial = 0xedb8_8320

/** `bytes` end with their checksum. Returns their original if at most one flipped bit explains the `found` CRC-32. */
export const flipBack = (bytes: Uint8Array, found = crc32(bytes)): Uint8Array | undefined => {
  const syndrome = found ^ intactChecksum
  if (syndrome === 0) return bytes
  for (let bit = bytes.length * 8 - 1, effect = 1; bit >= 0; bit--) {
    effect = (effect >>> 1) ^ (effect & 1 ? polynomial : 0)
    if (effect === syndrome) return withFlippedBit(bytes, bit)
  }
  return undefined
}
