// The values that the SQL of message rules works with: those of JSON, and bytes. Pure. Invariant: no function throws,
// and no name that a user chooses can change a prototype.
import { parseBoundedJson } from "../../access/parseBoundedJson.ts"

export type Value = null | boolean | number | string | Uint8Array | ReadonlyArray<Value> | ValueMap

export interface ValueMap {
  readonly [name: string]: Value
}

export const isList = (value: Value): value is ReadonlyArray<Value> => Array.isArray(value)

export const isMap = (value: Value): value is ValueMap =>
  typeof value === "object" && value !== null && !Array.isArray(value) && !(value instanceof Uint8Array)

/** A map without a prototype, so "__proto__" is a name like any other. */
export const newMap = (from: ValueMap = {}): { [name: string]: Value } =>
  Object.assign(Object.create(null) as { [name: string]: Value }, from)

/** Undefined: the text is not JSON, or it is nested so deeply that writing it again would hold up the broker. */
export const parseJson = (text: string): Value | undefined => parseBoundedJson(text) as Value | undefined

/**
 * For JSON that the broker has written itself. Such JSON may be nested more deeply than the payload that it contains.
 */
export const parseOwnJson = (text: string): Value | undefined => {
  try {
    return JSON.parse(text) as Value
  } catch {
    return undefined
  }
}

const bytesAsText = new TextDecoder("utf-8", { fatal: true })

/** Undefined: the bytes are not UTF-8. */
export const textOfBytes = (bytes: Uint8Array): string | undefined => {
  try {
    return bytesAsText.decode(bytes)
  } catch {
    return undefined
  }
}

/** For `str`, `concat` and templates. Lists and maps become JSON, null becomes "". */
export const textOf = (value: Value): string => {
  if (typeof value === "string") return value
  if (value === null) return ""
  if (value instanceof Uint8Array) return textOfBytes(value) ?? Buffer.from(value).toString("base64")
  return typeof value === "object" ? jsonOf(value) : String(value)
}

const hasBytes = (value: Value): boolean =>
  typeof value === "object" && value !== null &&
  (value instanceof Uint8Array || (isList(value) ? value : Object.values(value)).some(hasBytes))

const withoutBytes = (_: string, inner: unknown): unknown => inner instanceof Uint8Array ? textOf(inner) : inner

/** Bytes become text if they are UTF-8, and base64 otherwise. A replacer makes JSON.stringify much slower. */
export const jsonOf = (value: Value): string =>
  JSON.stringify(value, hasBytes(value) ? withoutBytes : undefined) ?? "null"

/** Undefined: the value is not a number, and not the text of one. */
export const numberOf = (value: Value): number | undefined => {
  if (typeof value === "number") return value
  if (typeof value !== "string" || !/^\s*[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?\s*$/i.test(value)) return undefined
  const number = Number(value)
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

/** Sets a part of a map that the caller owns. Maps along the path are copied. */
export const setPart = (target: { [name: string]: Value }, path: ReadonlyArray<string>, value: Value): void => {
  const [name, ...rest] = path
  if (name === undefined) return
  if (rest.length === 0) {
    target[name] = value
    return
  }
  const present = Object.hasOwn(target, name) ? target[name] ?? null : null
  const known = typeof present === "string" ? parseJson(present) ?? null : present
  const inner = newMap(isMap(known) ? known : {})
  setPart(inner, rest, value)
  target[name] = inner
}

/** True if both are the same. A number equals its text, and true equals "true". */
export const areEqual = (a: Value, b: Value): boolean => {
  if (a === b) return true
  if (a === null || b === null) return false
  if (typeof a === "number" || typeof b === "number") return numberOf(a) !== undefined && numberOf(a) === numberOf(b)
  if (typeof a === "boolean" || typeof b === "boolean") return String(textOf(a)) === String(textOf(b))
  if (typeof a === "object" && typeof b === "object") return jsonOf(a) === jsonOf(b)
  return textOf(a) === textOf(b)
}

/** Below 0, 0 or above 0. Undefined: the two have no order. */
export const compare = (a: Value, b: Value): number | undefined => {
  if (typeof a === "string" && typeof b === "string") return a < b ? -1 : a > b ? 1 : 0
  const [left, right] = [numberOf(a), numberOf(b)]
  return left === undefined || right === undefined ? undefined : left - right
}
