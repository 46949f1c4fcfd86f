// Parses JSON that a service or client has sent. Both runtimes take seconds to parse or write JSON that is nested ten
// thousand levels deep, so the depth is counted first.
// Invariant: the cost is proportional to the length of the text.

/** No answer, token or key set needs this many levels. */
export const deepestJson = 32

/** True if the text has at most `deepest` levels. It does not check that the text is JSON. */
export const isShallowJson = (text: string, deepest = deepestJson): boolean => {
  let depth = 0
  let inString = false
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at)
    if (inString) {
      if (code === backslash) at++
      else if (code === quote) inString = false
    } else if (code === quote) inString = true
    else if (code === openList || code === openObject) {
      if (++depth > deepest) return false
    } else if (code === closeList || code === closeObject) depth--
  }
  return true
}

const backslash = 0x5c
const quote = 0x22
const openList = 0x5b
const openObject = 0x7b
const closeList = 0x5d
const closeObject = 0x7d

/** Returns undefined if the text is not JSON or nested too deep. */
export const parseBoundedJson = (text: string, deepest = deepestJson): unknown => {
  if (!isShallowJson(text, deepest)) return undefined
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}
