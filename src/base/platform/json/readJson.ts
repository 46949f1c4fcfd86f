// Reads all JSON that comes from outside: payloads, bodies of requests, responses of services. Pure. It never throws,
// its cost is proportional to the length of the text, and only `readRoundedJson` rounds numbers.
import { tryOr } from "../../std/errors.ts"
import type { Json } from "./Json.ts"
import { JsonCheck, JsonError } from "./JsonCheck.ts"
import { JsonCursor } from "./JsonCursor.ts"
import { lazyValue } from "./LazyJson.ts"

export { JsonError }

/** Both runtimes take seconds to parse or write JSON that is nested ten thousand levels deep. */
export const deepestJson = 32

const startOf = (text: string): number => text.startsWith("\ufeff") ? 1 : 0

/** Skips a byte order mark at the start. If an object repeats a name, the last value counts. */
export const readJson = (text: string, deepest = deepestJson): Json | JsonError => {
  const start = startOf(text)
  const { error, hasOnlyDoubles } = new JsonCheck(text, start, deepest, true)
  if (error !== undefined) return error
  return hasOnlyDoubles
    ? JSON.parse(start === 0 ? text : text.slice(start)) as Json
    : new JsonCursor(text, start).value()
}

/** Like `readJson`, for a large text of which few parts are needed. The value must not be changed. See LazyJson.ts. */
export const readLazily = (text: string, deepest = deepestJson): Json | JsonError => {
  // A lazy value is written as it came, and UTF-8 cannot hold half of a surrogate pair.
  if (!text.isWellFormed()) return readJson(text, deepest)
  const start = startOf(text)
  const { ends, error, hasSpaces } = new JsonCheck(text, start, deepest, false)
  return error ?? lazyValue({ text, hasSpaces, ends }, start)
}

/** A double holds every number that has neither an exponent nor this many digits. */
const longNumber = /\d[eE]|[\d.]{16}/

/** True if the text has too few brackets to be nested deeper, even counting those in strings. */
const isSurelyFlat = (text: string, deepest: number): boolean => {
  let count = 0
  for (const bracket of "{[") {
    for (let at = text.indexOf(bracket); at >= 0 && count <= deepest; at = text.indexOf(bracket, at + 1)) count++
  }
  return count <= deepest
}

/** Like `readJson`, but it rounds as JSON.parse does. Plugins and libraries know only the numbers of JavaScript. */
export const readRoundedJson = (text: string, deepest = deepestJson): unknown => {
  // Each login with a token takes this path.
  const flat: unknown = isSurelyFlat(text, deepest) ? tryOr(() => JSON.parse(text), undefined) : undefined
  if (flat !== undefined) return flat
  const value = readJson(text, deepest)
  return value instanceof JsonError || !longNumber.test(text) ? value : JSON.parse(text.replace(/^\ufeff/, ""))
}
