// The JSON in which results are stored. Most have only values that the runtime's own JSON keeps, which is fastest. The
// others begin with a mark. Invariant: a broker that does not know the mark still reads them as JSON.
import { isUtf8 } from "node:buffer"
import { JsonError, readJson, readLazily } from "../platform/json/readJson.ts"
import { isOrdinary, writeJson } from "../platform/json/writeJson.ts"
import { bytesOf, isMap, type Value, type ValueMap } from "./sql/Value.ts"

const mark = `{"exact":true,`

/** A rule can nest a payload more deeply than it came. */
const deepest = 2_000
/** A longer result may have thousands of parts that its sink only writes again. */
const longestEager = 400

export const storedJson = (record: ValueMap): string =>
  isOrdinary(record) ? JSON.stringify(record) : writeJson({ exact: true, ...record })

const parsed = (text: string): Value | JsonError => {
  if (text.startsWith(mark)) return (text.length > longestEager ? readLazily : readJson)(text, deepest)
  try {
    return JSON.parse(text) as Value
  } catch {
    return null
  }
}

/** Reads bytes[start..end). Returns undefined if they are damaged. */
export const storedRecord = (bytes: Uint8Array, start = 0, end = bytes.length): ValueMap | undefined => {
  const text = bytesOf(bytes).toString("utf8", start, end)
  // A view of a small buffer is expensive, and bytes that are not UTF-8 always leave this character.
  const value = !text.includes("\ufffd") || isUtf8(bytes.subarray(start, end)) ? parsed(text) : null
  return !(value instanceof JsonError) && isMap(value) ? value : undefined
}
