// Reads JSON from outside for code that knows only the numbers of JavaScript, such as plugins and libraries. Pure.
// Invariant: it has the limits and the errors of `readJson`.
import { deepestJson, JsonError, readJson } from "./readJson.ts"

/** A double holds every number that has neither an exponent nor this many digits. */
const longNumber = /\d[eE]|[\d.]{16}/

/** Returns the value as JSON.parse does, or a JsonError. */
export const readRoundedJson = (text: string, deepest = deepestJson): unknown => {
  const value = readJson(text, deepest)
  return value instanceof JsonError || !longNumber.test(text) ? value : JSON.parse(text.replace(/^\ufeff/, ""))
}
