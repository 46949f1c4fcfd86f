// Finds the characters of a text as a reader sees them: "e" with an accent is one, and so are a flag and "\r\n". EMQX
// counts these. Pure.
import type { Budget } from "../Budget.ts"

const segmenter = new Intl.Segmenter("en", { granularity: "grapheme" })

/** Two characters outside this set never belong together, except for "\r\n". */
const mayJoin = /[\p{M}\p{Cf}\p{Cs}\p{Grapheme_Extend}\u0d4e\u0e33\u0eb3\u1100-\u11ff\ua960-\ua97f\ud7b0-\ud7ff]/u

/** The segmenter is slow, and slower for long texts. */
const window = 128
const segmenterSteps = 200

/** For each unit of UTF-16: 0 if it was not looked up yet, 1 if it stands alone, 2 if it may join its neighbour. */
const kinds = new Uint8Array(0x10000)

const isPlain = (text: string, at: number): boolean => {
  if (at >= text.length) return true
  const code = text.charCodeAt(at)
  if (code < 0x300) return true
  kinds[code] ||= mayJoin.test(String.fromCharCode(code)) ? 2 : 1
  return kinds[code] === 1
}

/** Calls `visit` with the end of each character from `start` on, until it returns false. */
export const eachCharacter = (text: string, start: number, budget: Budget, visit: (end: number) => boolean): void => {
  let size = window
  for (let at = start; at < text.length;) {
    if (isPlain(text, at) && isPlain(text, at + 1)) {
      at += text.charCodeAt(at) === 13 && text.charCodeAt(at + 1) === 10 ? 2 : 1
      if (!visit(at)) return
      continue
    }
    // The piece ends between two plain characters if it can, so that its last character is complete.
    let end = at + 2
    while (end < text.length && end - at < size && !(isPlain(text, end - 1) && isPlain(text, end))) end++
    const isCut = end < text.length && end - at >= size
    if (/[\r\ud800-\udbff]/.test(text[end - 1] ?? "") && /[\n\udc00-\udfff]/.test(text[end] ?? "")) end++
    budget.spend((end - at + 4) * segmenterSteps)
    const lengths = Array.from(segmenter.segment(text.slice(at, end)), ({ segment }) => segment.length)
    if (isCut) lengths.pop()
    size = lengths.length === 0 ? size * 2 : window
    for (const length of lengths) if (!visit(at += length)) return
  }
}

export const characterCount = (text: string, budget: Budget): number => {
  let count = 0
  eachCharacter(text, 0, budget, () => ++count > 0)
  return count
}

/** Returns the place that lies `count` characters after `start`, or the end of the text. */
export const afterCharacters = (text: string, start: number, count: number, budget: Budget): number => {
  if (count >= text.length - start) return text.length
  let [at, left] = [start, count]
  if (left > 0) {
    eachCharacter(text, start, budget, (end) => {
      at = end
      return --left > 0
    })
  }
  return at
}

export const reversed = (text: string, budget: Budget): string => {
  budget.spend(text.length * 4)
  const result = Buffer.allocUnsafe(text.length * 2)
  let start = 0
  eachCharacter(text, 0, budget, (end) => {
    for (let to = (text.length - end) * 2; start < end; start++) {
      result[to++] = text.charCodeAt(start)
      result[to++] = text.charCodeAt(start) >> 8
    }
    return true
  })
  return result.toString("utf16le")
}
