// Finds the key of a damaged row. The damage may be in the columns of the key, so these alone prove nothing.
import { flipBack } from "../log/checksums.ts"
import type { Lost } from "../log/Tables.ts"
import { RecordReader } from "../records/RecordReader.ts"
import { readSubscription } from "../records/rows.ts"
import { checksumOf } from "./checksum.ts"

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

/** `key` has the values of the columns. Returns undefined if more than one bit of the body is wrong. */
export const provenKey = (table: string, key: Key, body: Uint8Array): Key | undefined => {
  const original = flipBack(body, checksumOf(...numbersIn(key), body))
  return original && keyInBody(table, key, original)
}
