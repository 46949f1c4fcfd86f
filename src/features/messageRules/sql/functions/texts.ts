// The functions of message rules for texts. Those that only cut and join work on bytes too.
import { type Budget, partSteps } from "../Budget.ts"
import { bytesOf, textOrBytes } from "../Value.ts"
import { asStrings, type Binary, ensureRoom } from "./binary.ts"
import { define, type Functions, type MaybeValue, optional } from "./define.ts"
import { afterCharacters, characterCount, reversed } from "./graphemes.ts"
import { occurrences, replaceAt, splitAt } from "./occurrences.ts"
import { binary, count, integer, oneOf, text } from "./parameters.ts"

/** Each character of a set, by its code point. */
const setOf = (characters: string, budget?: Budget): Set<number> => {
  budget?.spend(characters.length * partSteps)
  const set = new Set<number>()
  for (let at = 0; at < characters.length; at++) set.add(characters.codePointAt(at) as number)
  return set
}

const asciiSpaces = setOf("\t\n\v\f\r ")
/** The spaces of Erlang. A no-break space is none. */
const spaces = setOf("\t\n\v\f\r \u0085\u200e\u200f\u2028\u2029")

const withoutLeading = (string: string, cut: ReadonlySet<number>): string => {
  let start = 0
  while (start < string.length && cut.has(string.charCodeAt(start))) start++
  return string.slice(start)
}

const withoutTrailing = (string: string, cut: ReadonlySet<number>): string => {
  let end = string.length
  while (end > 0) {
    const size = (string.codePointAt(end - 2) ?? 0) > 0xffff ? 2 : 1
    if (!cut.has(string.codePointAt(end - size) ?? 0)) break
    end -= size
  }
  return string.slice(0, end)
}

const trimmed = (value: Binary, trim: (string: string, cut: ReadonlySet<number>) => string, budget: Budget): Binary => {
  const { back, strings: [string] } = asStrings([value], budget)
  const rest = trim(string, typeof value === "string" ? spaces : asciiSpaces)
  budget.spend((string.length - rest.length) * 4)
  return back(rest)
}

/** As in EMQX, "\r\n" is one character that neither "\r" nor "\n" matches, unless `isLineCut`. */
const tokens = (string: string, separators: string, isLineCut: boolean, budget: Budget): Array<string> => {
  const cut = setOf(isLineCut ? `${separators}\r\n` : separators, budget)
  budget.spend(string.length * 12)
  const found: Array<string> = []
  let start = 0
  for (let at = 0, size = 1; at < string.length; at += size) {
    const code = string.codePointAt(at) ?? 0
    const isLineEnd = !isLineCut && code === 13 && string[at + 1] === "\n"
    size = code > 0xffff || isLineEnd ? 2 : 1
    if (isLineEnd || !cut.has(code)) continue
    if (at > start) found.push(string.slice(start, at))
    start = at + size
  }
  if (start < string.length) found.push(string.slice(start))
  return found
}

const escapes: ReadonlyMap<string, string> = new Map(
  [..."ntrbfva\\'\"?"].map((letter, index) => [letter, "\n\t\r\b\f\v\x07\\'\"?"[index] ?? ""])
)

const unescaped = (string: string, budget?: Budget): MaybeValue => {
  const hexDigits = /[\dA-Fa-f]+/y
  let result = ""
  let start = 0
  for (let at = string.indexOf("\\"); at >= 0 && at < string.length - 1; at = string.indexOf("\\", start)) {
    budget?.spend(partSteps * 3)
    hexDigits.lastIndex = at + 2
    const digits = string[at + 1] === "x" ? hexDigits.exec(string)?.[0] ?? "" : ""
    const code = parseInt(digits, 16)
    const isCharacter = code < 0xd800 || (code > 0xdfff && code <= 0x10ffff)
    const character = isCharacter ? String.fromCodePoint(code) : escapes.get(string[at + 1] ?? "")
    if (character === undefined) return undefined
    result += string.slice(start, at) + character
    start = at + 2 + digits.length
  }
  return result + string.slice(start)
}

const splitOption = oneOf("trim", "notrim", "leading", "leading_notrim", "trailing", "trailing_notrim")

export const textFunctions: Functions = {
  // Erlang has no special form of the sigma for the end of a word.
  lower: define([text], ([string], { budget }) => {
    budget.spend(string.length * 4)
    return string.replaceAll("Σ", "σ").toLowerCase()
  }),
  upper: define([text], ([string], { budget }) => {
    budget.spend(string.length * 4)
    return string.toUpperCase()
  }),
  trim: define(
    [binary],
    ([value], { budget }) => trimmed(value, (string, cut) => withoutTrailing(withoutLeading(string, cut), cut), budget)
  ),
  ltrim: define([binary], ([value], { budget }) => trimmed(value, withoutLeading, budget)),
  rtrim: define([binary, optional(binary, null)], ([value, characters], { budget }) => {
    if (characters === null) return trimmed(value, withoutTrailing, budget)
    const { back, strings: [string, cut] } = asStrings([value, characters], budget)
    budget.spend(string.length * 4)
    return back(withoutTrailing(string, setOf(cut, budget)))
  }),
  reverse: define([text], ([string], { budget }) => reversed(string, budget)),
  strlen: define([text], ([string], { budget }) => characterCount(string, budget)),
  substr: define([binary, count(0), optional(count(0), Infinity)], ([value, start, length], { budget }) => {
    if (typeof value !== "string") return textOrBytes(value.slice(start, start + length))
    const from = afterCharacters(value, 0, start, budget)
    return value.slice(from, afterCharacters(value, from, length, budget))
  }),
  pad: define(
    [text, integer, optional(oneOf("leading", "trailing", "both"), "trailing"), optional(text, " ")],
    ([string, length, side, filler], { budget }) => {
      const missing = Math.max(0, Number(length) - characterCount(string, budget))
      ensureRoom(missing * Math.max(1, filler.length), budget)
      const before = side === "leading" ? missing : side === "both" ? Math.floor(missing / 2) : 0
      return filler.repeat(before) + string + filler.repeat(missing - before)
    }
  ),
  split: define([binary, optional(binary, " "), optional(splitOption, "trim")], ([value, part, how], { budget }) => {
    const { back, strings: [string, separator] } = asStrings([value, part], budget)
    const which = how.startsWith("leading") ? "leading" : how.startsWith("trailing") ? "trailing" : "all"
    const pieces = splitAt(string, separator, which, budget)
    return (how.endsWith("notrim") ? pieces : pieces.filter((piece) => piece !== "")).map(back)
  }),
  tokens: define([binary, binary, optional(oneOf("nocrlf"), null)], ([value, characters, how], { budget }) => {
    const { back, strings: [string, separators] } = asStrings([value, characters], budget)
    return tokens(string, separators, how !== null, budget).map(back)
  }),
  replace: define(
    [binary, binary, binary, optional(oneOf("all", "leading", "trailing"), "all")],
    ([value, part, replacement, which], { budget }) => {
      const { back, strings: [string, from, to] } = asStrings([value, part, replacement], budget)
      return back(replaceAt(string, [from, to], which, budget))
    }
  ),
  find: define(
    [binary, binary, optional(oneOf("leading", "trailing"), "leading")],
    ([value, part, which], { budget }) => {
      const { back, strings: [string, wanted] } = asStrings([value, part], budget)
      const [at] = wanted === "" ? [0] : occurrences(string, wanted, which, budget)
      return at === undefined ? "" : back(string.slice(at))
    }
  ),
  rm_prefix: define([binary, binary], (values, { budget }) => {
    const { back, strings: [string, prefix] } = asStrings(values, budget)
    return back(string.startsWith(prefix) ? string.slice(prefix.length) : string)
  }),
  ascii: define([binary], ([value]) => bytesOf(value.slice(0, 2))[0]),
  unescape: define([{
    wanted:
      "a text with the escapes \\n \\t \\r \\b \\f \\v \\a \\\\ \\' \\\" \\? or \\x and the digits of a character",
    isOption: true,
    read: (value, scope) => {
      const string = text.read(value)
      return string === undefined ? undefined : unescaped(string, scope?.budget)
    }
  }], ([result]) => result)
}
