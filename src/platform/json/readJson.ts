// Reads all JSON that comes from outside: payloads, bodies of requests, answers of services. Pure. Invariants: it never
// throws, its cost is proportional to the length of the text, and no number is rounded.
import { ExactReader, JsonFault } from "./ExactReader.ts"
import { exactNumber, type Json, safeDigits } from "./Json.ts"

export { JsonFault }

/** Both runtimes take seconds to parse or write JSON that is nested ten thousand levels deep. */
export const deepestJson = 32

const backslash = 0x5c
const quote = 0x22
const openList = 0x5b
const openObject = 0x7b
const closeList = 0x5d
const closeObject = 0x7d
const byteOrderMark = 0xfeff

const isDigit = (code: number): boolean => code >= 0x30 && code <= 0x39

/** True if JSON.parse is safe and exact for this text. It does not check that the text is JSON. */
const isOrdinary = (text: string, deepest: number): boolean => {
  const { length } = text
  let depth = 0
  for (let at = 0; at < length; at++) {
    let code = text.charCodeAt(at)
    if (code === quote) {
      while (++at < length && (code = text.charCodeAt(at)) !== quote) if (code === backslash) at++
    } else if (isDigit(code)) {
      const start = at
      let hasExponent = false
      for (; at + 1 < length; at++) {
        code = text.charCodeAt(at + 1)
        if ((code | 0x20) === 0x65) hasExponent = true
        else if (!isDigit(code) && code !== 0x2e && code !== 0x2d && code !== 0x2b) break
      }
      if ((hasExponent || at - start >= safeDigits) && !isDouble(text.slice(start, at + 1))) return false
    } else if (code === openList || code === openObject) {
      if (++depth > deepest) return false
    } else if (code === closeList || code === closeObject) depth--
  }
  return true
}

const isDouble = (text: string): boolean => !Number.isNaN(Number(text)) && typeof exactNumber(text) === "number"

/** Skips a byte order mark at the start. If an object repeats a name, the last value counts. */
export const readJson = (text: string, deepest = deepestJson): Json | JsonFault => {
  const start = text.charCodeAt(0) === byteOrderMark ? 1 : 0
  if (isOrdinary(text, deepest)) {
    try {
      return JSON.parse(start === 0 ? text : text.slice(start)) as Json
    } catch {
      // The exact reader finds the position of the fault, which the runtimes give in words only.
    }
  }
  return new ExactReader(text, start, deepest).read()
}
