// Finds the number that a chart shows in a payload of JSON or plain text. Pure.
import { Decimal, type Json } from "../../platform/json/Json.ts"
import { lazyOf } from "../../platform/json/LazyJson.ts"
import { JsonError, readJson, readLazily } from "../../platform/json/readJson.ts"
import { chartedNumber } from "../topicTree/chartedNumber.ts"

export interface ValueReader {
  /** Returns undefined if the payload has no such value. `onUnpacked` gets the real size of a compressed one. */
  readonly valueOf: (payload: Buffer, onUnpacked?: (bytes: number) => void) => number | undefined
  /** Messages from this time on need another reader. */
  readonly validBefore: number
}

/** Above this length, it is faster to read only the parts on the path. */
const shortText = 4_096

/** `field` is a JSON pointer [RFC6901] if it begins with a slash. Otherwise dots separate its keys. */
const keysOf = (field: string): ReadonlyArray<string> =>
  field.startsWith("/")
    ? field.slice(1).split("/").map((key) => key.replaceAll("~1", "/").replaceAll("~0", "~"))
    : field.split(".")

const partOf = (value: Json | undefined, key: string): Json | undefined => {
  if (typeof value !== "object" || value === null || value instanceof Decimal) return undefined
  const name = !Array.isArray(value) ? key : /^\d+$/.test(key) ? Number(key) : -1
  const lazy = lazyOf(value)
  if (lazy !== undefined) return lazy.part(name)
  return Object.hasOwn(value, name) ? Reflect.get(value, name) : undefined
}

/** Returns a function that reads the field of a payload. An empty `field` stands for the whole payload. */
export const fieldValue = (field: string): ValueReader["valueOf"] => {
  const keys = field === "" ? [] : keysOf(field)
  return (payload) => {
    const text = payload.toString()
    const json = text.length > shortText ? readLazily(text) : readJson(text)
    if (json instanceof JsonError) return keys.length === 0 ? chartedNumber(text) : undefined
    const value = keys.reduce(partOf, json)
    return chartedNumber(value instanceof Decimal ? value.text : value)
  }
}
