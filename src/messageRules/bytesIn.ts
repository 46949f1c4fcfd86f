// Finds and replaces the bytes within a result. Pure.
import { lazyOf } from "../platform/json/LazyJson.ts"
import { isList, isMap, newMap, textOf, type Value, type ValueMap } from "./sql/Value.ts"

export const hasBytes = (value: Value | undefined): boolean => {
  if (typeof value !== "object" || value === null || lazyOf(value) !== undefined) return false
  if (isList(value)) return value.some(hasBytes)
  if (!isMap(value)) return value instanceof Uint8Array
  for (const name in value) if (hasBytes(value[name])) return true
  return false
}

type Replace = (sequence: string | Uint8Array) => Value

const replaced = (value: Value, replace: Replace): Value => {
  if (typeof value === "string" || value instanceof Uint8Array) return replace(value)
  if (isList(value)) return value.map((one) => replaced(one, replace))
  return isMap(value) ? withSequences(value, replace) : value
}

/** Returns a copy in which each text and all bytes are replaced, in the order in which JSON writes them. */
export const withSequences = (fields: ValueMap, replace: Replace): ValueMap => {
  const copy = newMap()
  for (const [name, value] of Object.entries(fields)) copy[name] = replaced(value, replace)
  return copy
}

/** Returns a copy in which bytes that are not UTF-8 are in base64. */
export const withBase64 = (fields: ValueMap): ValueMap => withSequences(fields, textOf)
