// Finds the characters of a text as a reader sees them: "e" with an accent is one, and so are a flag and "\r\n". EMQX
// counts these. The rules are those of annex 29 of Unicode 16. Intl.Segmenter has them too, but is too slow for long
// texts. Pure.
import type { Budget } from "../Budget.ts"

/** The first pattern that matches a code point gives its kind. The parts of a Korean syllable are L, V and T. */
const patterns = {
  joiner: /\u200d/,
  linker: /[\u094d\u09cd\u0acd\u0b4d\u0c4d\u0d4d]/,
  extend: /\p{Grapheme_Extend}|\p{Emoji_Modifier}/u,
  prepend: /[\u0600-\u0605\u06dd\u070f\u0890\u0891\u08e2\u0d4e\u{110bd}\u{110cd}]/u,
  control: /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/u,
  spacing: /(?![\u102b\u102c\u1038\u1062-\u1064\u1067-\u106d\u1083\u1087-\u109c])[\p{Mc}\u0e33\u0eb3]/u,
  flag: /\p{Regional_Indicator}/u,
  picture: /\p{Extended_Pictographic}/u,
  consonant: new RegExp(
    "[\u0915-\u0939\u0958-\u095f\u0978-\u097f\u0995-\u09b9\u09dc-\u09df\u09f0\u09f1\u0a95-\u0ab9\u0af9" +
      "\u0b15-\u0b39\u0b5c-\u0b5f\u0b71\u0c15-\u0c39\u0c58-\u0c5a\u0d15-\u0d3a]"
  ),
  l: /[\u1100-\u115f\ua960-\ua97c]/,
  v: /[\u1160-\u11a7\ud7b0-\ud7c6]/,
  t: /[\u11a8-\u11ff\ud7cb-\ud7fb]/,
  syllable: /[\uac00-\ud7a3]/,
  other: /[^]/
}

type Kind = keyof typeof patterns
const kinds = Object.keys(patterns) as Array<Kind>

/** For each code point, 1 more than the index of its kind. 0: it was not looked up yet. */
let known: Uint8Array | undefined
const lookUpSteps = 500
const stepsPerCodePoint = 10

const kindOf = (code: number, budget: Budget): Kind => {
  known ??= new Uint8Array(0x110000)
  if (known[code] === 0) {
    budget.spend(lookUpSteps)
    const character = String.fromCodePoint(code)
    known[code] = kinds.findIndex((kind) => patterns[kind].test(character)) + 1
  }
  return kinds[(known[code] as number) - 1] as Kind
}

const continuesSyllable = (before: Kind, code: number, kind: Kind): boolean => {
  if (before === "l") return kind === "l" || kind === "v" || kind === "syllable"
  const endsWithVowel = before === "v" || (before === "syllable" && (code - 0xac00) % 28 === 0)
  return kind === "v" ? endsWithVowel : kind === "t" && (endsWithVowel || before === "t" || before === "syllable")
}

/** Returns the end of the character that begins at `start`. */
const endOfCharacter = (text: string, start: number, budget: Budget): number => {
  const unit = text.charCodeAt(start)
  const following = start + 1 < text.length ? text.charCodeAt(start + 1) : 0
  if (unit === 13 && following === 10) return start + 2
  if (unit < 0x300 && following < 0x300) return start + 1
  let previous = text.codePointAt(start) as number
  let before = kindOf(previous, budget)
  // The last kind that does not only extend, and whether a linker has followed it.
  let base = before
  let isLinked = false
  let flags = Number(before === "flag")
  let at = start + (previous > 0xffff ? 2 : 1)
  while (at < text.length && before !== "control") {
    const code = text.codePointAt(at) as number
    const kind = kindOf(code, budget)
    const isExtension = kind === "extend" || kind === "linker" || kind === "joiner"
    const joins = isExtension || kind === "spacing" || (before === "prepend" && kind !== "control") ||
      (kind === "picture" && before === "joiner" && base === "picture") ||
      (kind === "consonant" && base === "consonant" && isLinked) ||
      (kind === "flag" && before === "flag" && flags === 1) || continuesSyllable(before, previous, kind)
    if (!joins) break
    isLinked = isExtension && (isLinked || kind === "linker")
    if (!isExtension) base = kind
    if (kind === "flag") flags++
    before = kind
    previous = code
    at += code > 0xffff ? 2 : 1
  }
  budget.spend((at - start) * stepsPerCodePoint)
  return at
}

export const characterCount = (text: string, budget: Budget): number => {
  let count = 0
  for (let at = 0; at < text.length; at = endOfCharacter(text, at, budget)) count++
  return count
}

/** Returns the position that lies `count` characters after `start`, or the end of the text. */
export const afterCharacters = (text: string, start: number, count: number, budget: Budget): number => {
  if (count >= text.length - start) return text.length
  let at = start
  for (let left = count; left > 0 && at < text.length; left--) at = endOfCharacter(text, at, budget)
  return at
}

export const reversed = (text: string, budget: Budget): string => {
  budget.spend(text.length * 6)
  const result = Buffer.allocUnsafe(text.length * 2)
  for (let at = 0; at < text.length;) {
    const end = endOfCharacter(text, at, budget)
    for (let to = (text.length - end) * 2; at < end; at++) {
      result[to++] = text.charCodeAt(at)
      result[to++] = text.charCodeAt(at) >> 8
    }
  }
  return result.toString("utf16le")
}
