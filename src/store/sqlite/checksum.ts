// The checksum of a stored row: CRC-32 of its keys and its body, in the last four bytes of the body. It reveals changed
// bytes, and a row under a wrong key.
import { crc32 } from "../../base/platform/crc32.ts"
import { flipBack, intactChecksum } from "../log/checksums.ts"
import { checksumSize } from "../log/LogRecord.ts"
import type { Lost } from "../log/Tables.ts"
import { RecordReader } from "../records/RecordReader.ts"
import { readSubscription } from "../records/rows.ts"

/** Two keys, and room for the three bytes of an exchange. */
const keys = new DataView(new ArrayBuffer(20))
const keyBytes = new Uint8Array(keys.buffer, 0, 16)
const keyAndExchangeBytes = new Uint8Array(keys.buffer, 0, 19)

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

/** The exchange of a delivery in the format 2, with 16 bits of a checksum above it. 0 (queued) has no checksum. */
const sealExchange = (session: number, sequence: number, exchange: number): number => {
  if (exchange === 0) return 0
  keys.setFloat64(0, session, true)
  keys.setFloat64(8, sequence, true)
  keys.setUint32(16, exchange, true)
  return (crc32(keyAndExchangeBytes) & 0xffff) * 2 ** 18 + exchange
}

/** Returns undefined if the value is damaged. */
export const openExchange = (session: number, sequence: number, sealed: unknown): number | undefined => {
  if (typeof sealed !== "number") return undefined
  const exchange = sealed % 2 ** 18
  return sealExchange(session, sequence, exchange) === sealed ? exchange : undefined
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
  if (table === "subscription") return key.with(1, readSubscription(from, 0).topicFilter)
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
