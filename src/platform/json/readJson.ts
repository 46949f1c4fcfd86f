// Reads all JSON that comes from outside: payloads, bodies of requests, answers of services. Pure. Invariants: it never
// throws, its cost is proportional to the length of the text, and no number is rounded.
import type { Json } from "./Json.ts"
import { JsonCheck, JsonFault } from "./JsonCheck.ts"
import { JsonCursor } from "./JsonCursor.ts"
import { lazyValue } from "./LazyJson.ts"

export { JsonFault }

/** Both runtimes take seconds to parse or write JSON that is nested ten thousand levels deep. */
export const deepestJson = 32

const startOf = (text: string): number => text.startsWith("\ufeff") ? 1 : 0

/** Skips a byte order mark at the start. If an object repeats a name, the last value counts. */
export const readJson = (text: string, deepest = deepestJson): Json | JsonFault => {
  const start = startOf(text)
  const { fault, hasOnlyDoubles } = new JsonCheck(text, start, deepest, true)
  if (fault !== undefined) return fault
  return hasOnlyDoubles
    ? JSON.parse(start === 0 ? text : text.slice(start)) as Json
    : new JsonCursor(text, start).value()
}

/** Like `readJson`, for a large text of which few parts are needed. The value must not be changed. See LazyJson.ts. */
export const readLazily = (text: string, deepest = deepestJson): Json | JsonFault => {
  // A lazy value is written as it came, and UTF-8 cannot hold half of a surrogate pair.
  if (!text.isWellFormed()) return readJson(text, deepest)
  const start = startOf(text)
  const { ends, fault, hasSpaces } = new JsonCheck(text, start, deepest, false)
  return fault ?? lazyValue({ text, hasSpaces, ends }, start)
}
