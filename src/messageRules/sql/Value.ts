// The values that the SQL of message rules works with: those of JSON with exact numbers, and bytes. Pure. Invariant: no
// name that a user chooses can change a prototype.
import { isUtf8 } from "node:buffer"
import { deepestJson, JsonFault, readJson } from "../../platform/json/readJson.ts"
import { bytesAsText, writeJson } from "../../platform/json/writeJson.ts"
import { type Budget, partSteps, RuleLimit } from "./Budget.ts"
import { compareNumbers, Decimal, isNumeric, type Numeric, numericOf } from "./numbers.ts"

/** Bytes that are UTF-8 are a text, because `Buffer.from` gives the same bytes back. See `textOrBytes`. */
export type Value = null | boolean | Numeric | string | Uint8Array | ReadonlyArray<Value> | ValueMap

export interface ValueMap {
  readonly [name: string]: Value
}

export const isList = (value: Value | undefined): value is ReadonlyArray<Value> => Array.isArray(value)

export const isMap = (value: Value | undefined): value is ValueMap =>
  typeof value === "object" && value !== null && !Array.isArray(value) && !(value instanceof Uint8Array) &&
  !(value instanceof Decimal)

/** A map without a prototype, so "__proto__" is a name like any other. */
export const newMap = (from: ValueMap = {}): { [name: string]: Value } =>
  Object.assign(Object.create(null) as { [name: string]: Value }, from)

/** Undefined: the text is not JSON, or it is nested more than `deepest` levels. */
export const parseJson = (text: string, deepest = deepestJson): Value | undefined => {
  const value = readJson(text, deepest)
  return value instanceof JsonFault ? undefined : value
}

/** For JSON that the broker has written itself. A rule can nest a payload more deeply than it came. */
export const parseOwnJson = (text: string): Value | undefined => parseJson(text, 2_000)

/** Keeps a byte order mark. Undefined: the bytes are not UTF-8. */
export const textOfBytes = (bytes: Uint8Array): string | undefined =>
  isUtf8(bytes) ? Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("utf8") : undefined

/** Makes a value of bytes. */
export const textOrBytes = (bytes: Uint8Array): string | Uint8Array => textOfBytes(bytes) ?? bytes

/** For places that hold only text. Lists and maps become JSON, null becomes "", and bytes become base64. */
export const textOf = (value: Value): string => {
  if (typeof value === "string") return value
  if (value === null) return ""
  if (value instanceof Uint8Array) return bytesAsText(value)
  return typeof value === "object" ? jsonOf(value) : String(value)
}

/** For places that hold bytes. Bytes stay as they are, and other values become their text in UTF-8. */
export const bytesOf = (value: Value): Buffer =>
  value instanceof Uint8Array ? Buffer.from(value.buffer, value.byteOffset, value.length) : Buffer.from(textOf(value))

/** Numbers keep all digits, and bytes become base64. */
export const jsonOf: (value: Value) => string = writeJson

/** The nearest double, so use it for counts and positions only. Undefined: not a number, and not the text of one. */
export const numberOf = (value: Value): number | undefined => {
  if (typeof value === "number") return value
  const number = Number(numericOf(value)?.toString())
  return Number.isFinite(number) ? number : undefined
}

/** Steps from one value into a part of it. A number counts from 1, or from the end if it is negative. */
export type Step = string | number

/** Null if there is no such part. */
export const partOf = (value: Value, step: Step): Value => {
  if (typeof step === "string") return isMap(value) && Object.hasOwn(value, step) ? value[step] ?? null : null
  if (!isList(value)) return null
  return value.at(step > 0 ? step - 1 : step) ?? null
}

/** Sets a part of a map that the caller owns. Maps along the path are copied. Throws RuleLimit. */
export const setPart = (
  target: { [name: string]: Value },
  path: ReadonlyArray<string>,
  value: Value,
  budget?: Budget
): void => {
  if (path.length > deepestJson) throw new RuleLimit(`a path has more than ${deepestJson} names`)
  const [name, ...rest] = path
  if (name === undefined) return
  if (rest.length === 0) {
    target[name] = value
    return
  }
  const present = Object.hasOwn(target, name) ? target[name] ?? null : null
  if (typeof present === "string") budget?.spend(present.length)
  const known = typeof present === "string" ? parseJson(present) ?? null : present
  const inner = newMap(isMap(known) ? known : {})
  budget?.spend(Object.keys(inner).length * partSteps)
  setPart(inner, rest, value, budget)
  target[name] = inner
}

/** True if both are the same. A number equals its text, and true equals "true". */
export const areEqual = (a: Value, b: Value, budget?: Budget): boolean => {
  budget?.spend(partSteps)
  if (a === b) return true
  if (a === null || b === null) return false
  if (isNumeric(a) || isNumeric(b)) return compare(a, b) === 0
  if (typeof a === "boolean" || typeof b === "boolean") return String(textOf(a)) === String(textOf(b))
  if (typeof a === "object" && typeof b === "object") return jsonOf(a) === jsonOf(b)
  return textOf(a) === textOf(b)
}

/** Below 0, 0 or above 0. Undefined: the two have no order. */
export const compare = (a: Value, b: Value): number | undefined => {
  if (typeof a === "string" && typeof b === "string") return a < b ? -1 : a > b ? 1 : 0
  const [left, right] = [numericOf(a), numericOf(b)]
  return left === undefined || right === undefined ? undefined : compareNumbers(left, right)
}
