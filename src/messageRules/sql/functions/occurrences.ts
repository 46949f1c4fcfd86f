// Finds a text within another in linear time (Knuth, Morris and Pratt). The runtime's own search can take the product of
// both lengths, and a client may choose both. Pure.
import { type Budget, partSteps } from "../Budget.ts"

/** "leading" is the first occurrence, and "trailing" the last. */
export type Which = "all" | "leading" | "trailing"

/** Returns the places where `part` begins. They do not overlap. An empty part occurs nowhere. */
export const occurrences = (text: string, part: string, which: Which, budget: Budget): ReadonlyArray<number> => {
  if (part === "" || part.length > text.length) return []
  budget.spend(text.length + part.length * 2)
  // For each prefix of the part, the length of the longest shorter prefix with which it ends.
  const borders = new Int32Array(part.length)
  const extended = (matched: number, code: number): number => {
    let length = matched
    while (length > 0 && part.charCodeAt(length) !== code) length = borders[length - 1] as number
    return part.charCodeAt(length) === code ? length + 1 : 0
  }
  for (let at = 1; at < part.length; at++) borders[at] = extended(borders[at - 1] as number, part.charCodeAt(at))
  const found: Array<number> = []
  for (let at = 0, matched = 0; at < text.length; at++) {
    matched = extended(matched, text.charCodeAt(at))
    if (matched < part.length) continue
    found[which === "all" ? found.length : 0] = at + 1 - part.length
    if (which === "leading") break
    if (which === "all") budget.spend(partSteps)
    matched = which === "all" ? 0 : borders[matched - 1] as number
  }
  return found
}

export const splitAt = (text: string, part: string, which: Which, budget: Budget): Array<string> => {
  let start = 0
  const pieces = occurrences(text, part, which, budget).map((at) => {
    const piece = text.slice(start, at)
    start = at + part.length
    return piece
  })
  pieces.push(text.slice(start))
  return pieces
}
