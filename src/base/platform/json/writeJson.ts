// Writes JSON with all digits of its numbers. Pure. `readJson` reads the same values back, except for bytes.
import { isUtf8 } from "node:buffer"
import { Decimal } from "./Json.ts"
import { lazyOf } from "./LazyJson.ts"

/** JSON has no bytes. They become text if they are UTF-8, and base64 otherwise. */
export const bytesAsText = (bytes: Uint8Array): string =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString(isUtf8(bytes) ? "utf8" : "base64")

/** True if JSON.stringify writes the value correctly and fast. */
export const isOrdinary = (value: unknown): boolean => {
  if (typeof value !== "object" || value === null) return typeof value !== "bigint"
  if (lazyOf(value) !== undefined) return false
  if (Array.isArray(value)) return value.every(isOrdinary)
  if (value instanceof Decimal || value instanceof Uint8Array) return false
  for (const name in value) if (!isOrdinary((value as Record<string, unknown>)[name])) return false
  return true
}

const exactly = (value: unknown): string => {
  if (typeof value === "bigint" || value instanceof Decimal) return value.toString()
  if (typeof value !== "object" || value === null) return JSON.stringify(value) ?? "null"
  if (value instanceof Uint8Array) return JSON.stringify(bytesAsText(value))
  const lazy = lazyOf(value)
  if (lazy !== undefined) return lazy.text
  if (Array.isArray(value)) return `[${value.map(exactly).join(",")}]`
  let parts = ""
  for (const name of Object.keys(value)) {
    const part = (value as Record<string, unknown>)[name]
    if (part !== undefined) parts += `${parts === "" ? "" : ","}${JSON.stringify(name)}:${exactly(part)}`
  }
  return `{${parts}}`
}

/** `value` is plain data: the values of `Json`, and bytes. Fields that are undefined are left out. */
export const writeJson = (value: unknown): string =>
  isOrdinary(value) ? JSON.stringify(value) ?? "null" : exactly(value)

const hasRawJson = (json: JSON): json is JSON & { rawJSON(text: string): unknown } => "rawJSON" in json

/** Returns a copy that JSON.stringify writes as `writeJson` does. It is for libraries that write JSON themselves. */
export const forStringify = (value: unknown): unknown => {
  if (isOrdinary(value)) return value
  if (typeof value === "bigint" || value instanceof Decimal) {
    return hasRawJson(JSON) ? JSON.rawJSON(value.toString()) : value.toString()
  }
  if (value instanceof Uint8Array) return bytesAsText(value)
  if (Array.isArray(value)) return value.map(forStringify)
  return Object.fromEntries(Object.entries(value as object).map(([name, part]) => [name, forStringify(part)]))
}
