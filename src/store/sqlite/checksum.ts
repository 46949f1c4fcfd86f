// The checksum of a stored row: CRC-32 of its keys and its body, in the last four bytes of the body. It reveals changed
// bytes, and a row under a wrong key.
import { crc32 } from "../../base/platform/crc32.ts"
import { flipBack, intactChecksum } from "../log/checksums.ts"
import { checksumSize } from "../log/LogRecord.ts"
import type { Lost } from "../log/Tables.ts"
import { RecordReader } from "../records/RecordReader.ts"
import { readSubscriptionHead } from "../records/rows.ts"

const keys = new DataView(new ArrayBuffer(16))
const keyBytes = new Uint8Array(keys.buffer)

/** Retained messages and records have no numbers in their keys. */
const ofZeroKeys = crc32(keyBytes)
/** Up to this size, a copy is cheaper than the first view of an array. */
const copiedBytes = 512

/** The checksum of two keys and a body without its checksum. */
export const checksumOf = (a: number, b: number, content: Uint8Array): number => {
  if (a === 0 && b === 0) return crc32(content, ofZeroKeys)
  keys.setFloat64(0, a, true)
  keys.setFloat64(8, b, true)
  return crc32(content, crc32(keyBytes))
}

const isIntact = (a: number, b: number, body: unknown): body is Uint8Array =>
  body instanceof Uint8Array && body.length >= checksumSize && checksumOf(a, b, body) === intactChecksum

/** Returns the body without its checksum, or undefined if the row is damaged. */
export const contentOf = (a: number, b: number, body: unknown): Uint8Array | undefined => {
  if (!isIntact(a, b, body)) return undefined
  return body.length <= copiedBytes ? body.slice(0, -checksumSize) : body.subarray(0, -checksumSize)
}

type Key = Lost["key"]

/** The two numbers that the checksum of a row includes. */
export const numbersIn = ([a, b]: Key): readonly [number, number] => [
  typeof a === "number" ? a : 0,
  typeof b === "number" ? b : 0
]

/** The texts of a key stand in the body too. The body must be intact. */
export const keyInBody = (table: string, key: Key, body: Uint8Array): Key => {
  const from = new RecordReader(body)
  if (table === "subscription") return key.with(1, readSubscriptionHead(from, 0).topicFilter)
  return key.map((part) => typeof part === "number" ? part : from.text())
}

/**
 * Finds the key of a damaged row. The damage may be in the columns of the key, so these alone prove nothing. `key` has
 * the values of the columns. Returns undefined if more than one bit of the body is wrong.
 */
export const provenKey = (table: string, key: Key, body: Uint8Array): Key | undefined => {
  const original = flipBack(body, checksumOf(...numbersIn(key), body))
  return original && keyInBody(table, key, original)
}
