// Regular expressions that match a whole user name or client id. The runtime's own expressions backtrack without a
// bound, so a client could choose a name that keeps the process busy (ReDoS). These run on platform/regex/, where the
// cost is at most the length of the name multiplied by the size of the expression.
// Their syntax is not PCRE, and they match UTF-16 units: characters, `.`, classes, `\d \w \s` and their opposites,
// groups, `|`, `* + ? {m,n}`. `^` at the beginning and `$` at the end are accepted and change nothing.
import type { ByteSet } from "../../base/platform/regex/byteSets.ts"
import { compileTree, type Regex } from "../../base/platform/regex/compileRegex.ts"
import { type Item, RegexRefused } from "../../base/platform/regex/parseRegex.ts"
import { RegexSearch } from "../../base/platform/regex/RegexSearch.ts"
import { ascending, getOrInsert, sumOf } from "../../base/std/collections.ts"
import { catching } from "../../base/std/errors.ts"
import { InputError } from "../../base/std/InputError.ts"
import { invariant } from "../../base/std/invariant.ts"
import { Scanner } from "../../base/std/Scanner.ts"
import { firstWhere } from "../../base/std/SortedMap.ts"

/** Names up to this length are checked, in UTF-16 units. For a longer one the result is unknown. */
export const maxNameLength = 1024
/** It cannot be higher, because each character may need a byte value of its own. */
const maxPatternLength = 256
/** The size limit of an expression in characters, after repetitions such as `a{3}` are written out. */
const maxSize = 1000
const maxDepth = 16

/** The limits above bound a search. */
const unlimited = { left: Infinity, spend: () => {} }
/** The first and last characters of the ranges in `\d`, `\w` and `\s`. */
const shorthandEdges = "09AZ_az\t\r "

type Accepts = (code: number) => boolean

/** The engine reads bytes. So each equivalence class of characters, which no set tells apart, becomes one byte. */
export class NamePattern {
  private readonly regex: Regex
  /** Each matching name begins with this. */
  private readonly prefix: string
  /** The last code of each range of equivalent characters, and its byte. -1: no set accepts them. */
  private readonly ends: ReadonlyArray<number>
  private readonly bytes: ReadonlyArray<number>

  private constructor(source: string) {
    const parser = new PatternParser(source)
    const tree = parser.whole()
    this.prefix = source.includes("|") ? "" : /^\^?([\w:/-]*)(?![*?{])/.exec(source)?.[1] ?? ""
    const codes = (source + shorthandEdges).split("").map((character) => character.charCodeAt(0))
    this.ends = [...new Set([...codes, ...codes.map((code) => code - 1), 0xffff])].sort(ascending)
    const classes = new Map<string, number>()
    this.bytes = this.ends.map((code) => {
      const accepting = parser.sets.filter(({ accepts }) => accepts(code))
      if (accepting.length === 0) return -1
      const byte = getOrInsert(classes, accepting.map(({ at }) => at).join(), () => classes.size)
      for (const { set } of accepting) set[byte] = 1
      return byte
    })
    invariant(classes.size <= source.length, "each character of an expression adds at most one equivalence class")
    this.regex = compileTree(tree, "any")
  }

  static parse(source: string): NamePattern | InputError {
    const pattern = catching(RegexRefused, () => new NamePattern(source))
    return pattern instanceof RegexRefused ? new InputError(pattern.message) : pattern
  }

  /** Returns undefined if the name is too long. */
  matches(name: string): boolean | undefined {
    if (name.length > maxNameLength) return undefined
    // A client may meet thousands of expressions, and most of them fail at once.
    if (!name.startsWith(this.prefix)) return false
    if (name !== "" && this.regex.firstBytes[this.byteOf(name.charCodeAt(0))] !== 1) return false
    const text = new Uint8Array(name.length)
    for (let i = 0; i < name.length; i++) {
      const byte = this.byteOf(name.charCodeAt(i))
      if (byte < 0) return false
      text[i] = byte
    }
    return new RegexSearch(this.regex, text, unlimited).next()
  }

  private byteOf(code: number): number {
    return this.bytes[firstWhere(this.ends, (end) => end >= code)] ?? -1
  }
}

const sizeOf = (item: Item): number => {
  switch (item._tag) {
    case "Sequence":
    case "Choice":
      return 1 + sumOf(item.items, (one) => sizeOf(one) + 1)
    case "Repeat":
      return (sizeOf(item.item) + 1) * (item.most === Infinity ? item.least + 1 : Math.max(1, item.most))
    default:
      return 1
  }
}

const isDigit: Accepts = (code) => code >= 0x30 && code <= 0x39
const isWord: Accepts = (code) =>
  isDigit(code) || (code >= 0x41 && code <= 0x5a) || (code >= 0x61 && code <= 0x7a) || code === 0x5f
const isSpace: Accepts = (code) => code === 0x20 || (code >= 0x09 && code <= 0x0d)
const not = (accepts: Accepts): Accepts => (code) => !accepts(code)
const shorthand: ReadonlyMap<string, Accepts> = new Map([
  ["d", isDigit],
  ["D", not(isDigit)],
  ["w", isWord],
  ["W", not(isWord)],
  ["s", isSpace],
  ["S", not(isSpace)]
])

const exactly = (character: string): Accepts => {
  const expected = character.charCodeAt(0)
  return (code) => code === expected
}

const refused = (reason: string): RegexRefused => new RegexRefused(reason, true)

class PatternParser extends Scanner {
  /** The sets of the tree are empty. They get their bytes when all characters of the expression are known. */
  readonly sets: Array<{ readonly at: number; readonly set: ByteSet; readonly accepts: Accepts }> = []

  /** Throws RegexRefused. */
  whole(): Item {
    if (this.text.length > maxPatternLength) throw refused(`longer than ${maxPatternLength} characters`)
    this.take("^")
    const item = this.choice(0)
    if (this.peek() !== "") throw refused(`")" without "("`)
    if (sizeOf(item) > maxSize) throw refused(`its repetitions expand to more than ${maxSize} characters`)
    return { _tag: "Sequence", items: [{ _tag: "Anchor", anchor: "start" }, item, { _tag: "Anchor", anchor: "end" }] }
  }

  private choice(depth: number): Item {
    if (depth > maxDepth) throw refused(`groups nested deeper than ${maxDepth}`)
    const items = [this.sequence(depth)]
    while (this.take("|")) items.push(this.sequence(depth))
    return items.length === 1 && items[0] !== undefined ? items[0] : { _tag: "Choice", items }
  }

  private sequence(depth: number): Item {
    const items: Array<Item> = []
    while (!["", "|", ")"].includes(this.peek())) {
      if (this.peek() === "$" && this.at === this.text.length - 1) this.at++
      else items.push(this.repeated(this.atom(depth)))
    }
    return { _tag: "Sequence", items }
  }

  private atom(depth: number): Item {
    const character = this.next()
    switch (character) {
      case "(": {
        if (this.take("?") && !this.take(":")) throw refused(`"(?" other than "(?:"`)
        const item = this.choice(depth + 1)
        if (!this.take(")")) throw refused(`"(" without ")"`)
        return item
      }
      case "[":
        return this.one(this.characterClass())
      case ".":
        return this.one(() => true)
      case "\\":
        return this.one(this.escaped())
      case "*":
      case "+":
      case "?":
      case "{":
        throw refused(`nothing to repeat before "${character}"`)
      case "^":
      case "$":
        throw refused(`"${character}" anywhere but at the ${character === "^" ? "beginning" : "end"}`)
      default:
        return this.one(exactly(character))
    }
  }

  private repeated(item: Item): Item {
    let [least, most] = [1, 1]
    if (this.take("*")) [least, most] = [0, Infinity]
    else if (this.take("+")) [least, most] = [1, Infinity]
    else if (this.take("?")) [least, most] = [0, 1]
    else if (this.peek() === "{") {
      const counted = this.exec(/\{(\d{1,4})(?:(,)(\d{1,4})?)?\}/y)
      if (counted === undefined) throw refused(`"{" that is not {n}, {n,} or {n,m}`)
      least = Number(counted[1])
      most = counted[2] === undefined ? least : counted[3] === undefined ? Infinity : Number(counted[3])
      if (most < least) throw refused(`${counted[0]} counts backwards`)
    } else return item
    if (this.peek() !== "" && "*+?{".includes(this.peek())) throw refused(`"${this.peek()}" after a repetition`)
    return { _tag: "Repeat", item, least, most, isGreedy: true }
  }

  private characterClass(): Accepts {
    const negated = this.take("^")
    const parts: Array<Accepts> = []
    for (let first = true; first || this.peek() !== "]"; first = false) {
      if (this.peek() === "") throw refused(`"[" without "]"`)
      const low = this.next()
      if (low === "\\") {
        parts.push(this.escaped())
        continue
      }
      if (this.peek() !== "-" || this.peek(1) === "]") {
        parts.push(exactly(low))
        continue
      }
      this.at++
      const high = this.next()
      const [from, to] = [low.charCodeAt(0), high.charCodeAt(0)]
      if (high === "" || high === "\\" || to < from) throw refused(`the range "${low}-${high}"`)
      parts.push((code) => code >= from && code <= to)
    }
    this.at++
    const inClass: Accepts = (code) => parts.some((part) => part(code))
    return negated ? not(inClass) : inClass
  }

  private escaped(): Accepts {
    const character = this.next()
    const known = shorthand.get(character)
    if (known !== undefined) return known
    if (character === "" || /[A-Za-z0-9]/.test(character)) throw refused(`"\\${character}"`)
    return exactly(character)
  }

  private one(accepts: Accepts): Item {
    const set = new Uint8Array(this.text.length)
    this.sets.push({ at: this.at, set, accepts })
    return { _tag: "Byte", set }
  }
}
