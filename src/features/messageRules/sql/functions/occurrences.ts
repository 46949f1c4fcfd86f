// Finds a text within another in linear time. The runtime's own search can take the product of both lengths, and a
// client may choose both. Pure.
import { type Budget, partSteps } from "../Budget.ts"
import { ensureRoom } from "./binary.ts"

/** "leading" is the first occurrence, and "trailing" the last. */
export type Which = "all" | "leading" | "trailing"

/** The runtime may search for a part up to this length. */
const longestShortPart = 8

/** The search of Knuth, Morris and Pratt. */
const occurrencesOfLong = (text: string, part: string, which: Which): Array<number> => {
  // For each prefix of the part, the length of the longest shorter prefix with which it ends.
  const borders = new Int32Array(part.length)
  for (let at = 1, matched = 0; at < part.length; at++) {
    while (matched > 0 && part.charCodeAt(matched) !== part.charCodeAt(at)) matched = borders[matched - 1] as number
    if (part.charCodeAt(matched) === part.charCodeAt(at)) matched++
    borders[at] = matched
  }
  const found: Array<number> = []
  for (let at = 0, matched = 0; at < text.length; at++) {
    while (matched > 0 && part.charCodeAt(matched) !== text.charCodeAt(at)) matched = borders[matched - 1] as number
    if (part.charCodeAt(matched) === text.charCodeAt(at)) matched++
    if (matched < part.length) continue
    found[which === "all" ? found.length : 0] = at + 1 - part.length
    if (which === "leading") break
    matched = which === "all" ? 0 : borders[matched - 1] as number
  }
  return found
}

/** Returns the offsets where `part` begins. They do not overlap. An empty part occurs nowhere. */
export const occurrences = (text: string, part: string, which: Which, budget: Budget): ReadonlyArray<number> => {
  if (part === "" || part.length > text.length) return []
  budget.spend((text.length + part.length) * Math.min(part.length, longestShortPart))
  if (part.length > longestShortPart) return occurrencesOfLong(text, part, which)
  const found: Array<number> = []
  const first = which === "trailing" ? text.lastIndexOf(part) : text.indexOf(part)
  for (let at = first; at >= 0; at = which === "all" ? text.indexOf(part, at + part.length) : -1) {
    budget.spend(partSteps)
    found.push(at)
  }
  return found
}

const piecesBetween = (text: string, offsets: ReadonlyArray<number>, gap: number): Array<string> => {
  let start = 0
  const pieces = offsets.map((at) => {
    const piece = text.slice(start, at)
    start = at + gap
    return piece
  })
  pieces.push(text.slice(start))
  return pieces
}

/** The runtime is faster for many occurrences. */
const suitsRuntime = (offsets: ReadonlyArray<number>, part: string): boolean =>
  offsets.length > 1 && part.length <= longestShortPart

export const splitAt = (text: string, part: string, which: Which, budget: Budget): Array<string> => {
  const offsets = occurrences(text, part, which, budget)
  return suitsRuntime(offsets, part) ? text.split(part) : piecesBetween(text, offsets, part.length)
}

export const replaceAt = (
  text: string,
  [part, by]: readonly [string, string],
  which: Which,
  budget: Budget
): string => {
  const offsets = occurrences(text, part, which, budget)
  ensureRoom(text.length + offsets.length * (by.length - part.length), budget)
  // The runtime reads "$" in the replacement as a reference.
  return suitsRuntime(offsets, part) && !by.includes("$")
    ? text.replaceAll(part, by)
    : piecesBetween(text, offsets, part.length).join(by)
}
