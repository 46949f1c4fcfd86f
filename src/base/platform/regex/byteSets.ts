// The sets of bytes that regular expressions name, such as `\d` and `[:alpha:]`. They are those of PCRE without
// Unicode, which EMQX uses. Pure.
import { getOrInsert } from "../../std/collections.ts"

/** An entry is 1 if its byte belongs to the set. It has 256 entries, or fewer if texts have a smaller alphabet. */
export type ByteSet = Uint8Array

export const rangeOf = (from: number, to: number): ByteSet => new Uint8Array(256).fill(1, from, to + 1)

export const oppositeOf = (set: ByteSet): ByteSet => set.map((entry) => entry ^ 1)

export const addTo = (set: ByteSet, more: ByteSet): void => {
  for (let byte = 0; byte < more.length; byte++) if (more[byte] === 1) set[byte] = 1
}

export const inBothCases = (set: ByteSet): ByteSet => {
  const both = set.slice()
  for (let upper = 0x41; upper <= 0x5a; upper++) {
    if (set[upper] === 1 || set[upper + 32] === 1) both[upper] = both[upper + 32] = 1
  }
  return both
}

const matching = (pattern: RegExp): ByteSet =>
  Uint8Array.from({ length: 256 }, (_, byte) => Number(pattern.test(String.fromCharCode(byte))))

export const wordBytes = matching(/\w/)
export const allBytes = rangeOf(0, 255)
export const allButNewline = oppositeOf(rangeOf(10, 10))

const digits = matching(/\d/)
const spaces = matching(/[\t-\r ]/)

/** The sets of `\d`, `\D` and so on, by their letter. */
export const shorthands: ReadonlyMap<string, ByteSet> = new Map(
  Object.entries({ d: digits, w: wordBytes, s: spaces, h: matching(/[\t \xa0]/), v: matching(/[\n-\r\x85]/) })
    .flatMap(([letter, set]) => [[letter, set], [letter.toUpperCase(), oppositeOf(set)]] as const)
)

export const posixClasses: ReadonlyMap<string, ByteSet> = new Map(Object.entries({
  alnum: matching(/[A-Za-z\d]/),
  alpha: matching(/[A-Za-z]/),
  ascii: rangeOf(0, 127),
  blank: matching(/[\t ]/),
  cntrl: matching(/[^ -~\x80-\xff]/),
  digit: digits,
  graph: matching(/[!-~]/),
  lower: matching(/[a-z]/),
  print: matching(/[ -~]/),
  punct: matching(/[!-/:-@[-`{-~]/),
  space: spaces,
  upper: matching(/[A-Z]/),
  word: wordBytes,
  xdigit: matching(/[\dA-Fa-f]/)
}))

const categories = new Map<string, ByteSet>()

/** The set of `\p{Lu}`. PCRE reads each byte as a character of Latin-1. Undefined: there is no such category. */
export const categoryOf = (name: string): ByteSet | undefined => {
  if (!/^(?:L[ultmo]?|M[nce]?|N[dlo]?|P[cdseifo]?|S[mcko]?|Z[slp]?|C[cfson]?)$/.test(name)) return undefined
  return getOrInsert(categories, name, () => matching(new RegExp(`\\p{${name}}`, "u")))
}
