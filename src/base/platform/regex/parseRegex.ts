// Reads a regular expression in the syntax of PCRE into a tree. The expression is a row of bytes, as in EMQX. Pure. A
// form has the meaning that it has in PCRE, or it is refused with a RegexRefused.
import { Scanner } from "../../std/Scanner.ts"
import {
  addTo,
  allButNewline,
  allBytes,
  type ByteSet,
  categoryOf,
  inBothCases,
  oppositeOf,
  posixClasses,
  rangeOf,
  shorthands
} from "./byteSets.ts"

export const anchors = ["start", "lineStart", "end", "lastLineEnd", "lineEnd", "wordEdge", "noWordEdge"] as const
export type Anchor = typeof anchors[number]

export interface Repeat {
  readonly _tag: "Repeat"
  readonly item: Item
  readonly least: number
  readonly most: number
  readonly isGreedy: boolean
}

export type Item =
  | { readonly _tag: "Byte"; readonly set: ByteSet }
  | { readonly _tag: "Anchor"; readonly anchor: Anchor }
  | { readonly _tag: "Sequence"; readonly items: ReadonlyArray<Item> }
  | { readonly _tag: "Choice"; readonly items: ReadonlyArray<Item> }
  | { readonly _tag: "Group"; readonly number: number; readonly item: Item }
  | Repeat

export class RegexRefused extends Error {
  /** True if PCRE refuses the expression too. Otherwise it has met a limit of this broker. */
  readonly isMalformed: boolean

  constructor(message: string, isMalformed: boolean) {
    super(message)
    this.isMalformed = isMalformed
  }
}

const deepest = 50

const malformed = (reason: string): RegexRefused => new RegexRefused(`the pattern has ${reason}`, true)
const notLinear = (form: string): RegexRefused =>
  new RegexRefused(`the pattern has ${form}, which cannot run in linear time`, false)
const unknown = (form: string): RegexRefused =>
  new RegexRefused(`the pattern has ${form}, which this broker does not support`, false)

const escapedAnchors: ReadonlyMap<string, Anchor> = new Map(
  [["A", "start"], ["z", "end"], ["Z", "lastLineEnd"], ["b", "wordEdge"], ["B", "noWordEdge"]]
)

const controls: ReadonlyMap<string, number> = new Map(Object.entries({ a: 7, b: 8, t: 9, n: 10, f: 12, r: 13, e: 27 }))

/** `source` has one character for each byte. Throws RegexRefused. */
export const parseRegex = (source: string): { readonly item: Item; readonly groups: number } => {
  const parser = new RegexParser(withoutQuotes(source))
  return { item: parser.whole(), groups: parser.groups }
}

/** Writes each byte between `\Q` and `\E` as `\xHH`. */
const withoutQuotes = (source: string): string =>
  source.replace(/\\Q([^]*?)(?:\\E|$)|\\[^]/g, (escape, quoted: string | undefined) => {
    if (quoted === undefined) return escape === "\\E" ? "" : escape
    return quoted.replace(/[^]/g, (character) => `\\x${character.charCodeAt(0).toString(16).padStart(2, "0")}`)
  })

class RegexParser extends Scanner {
  groups = 0
  /** The letters of the options that are on, such as "i". */
  private options: ReadonlySet<string> = new Set()

  whole(): Item {
    const item = this.choice(0)
    if (this.peek() !== "") throw malformed(`")" without "("`)
    return item
  }

  private choice(depth: number): Item {
    if (depth > deepest) throw unknown(`groups that are nested more than ${deepest} levels deep`)
    const items = [this.sequence(depth)]
    while (this.exec(/\|/y)) items.push(this.sequence(depth))
    return { _tag: "Choice", items }
  }

  private sequence(depth: number): Item {
    const items: Array<Item> = []
    for (this.skipComments(); !["", "|", ")"].includes(this.peek()); this.skipComments()) {
      const options = this.exec(/\(\?([imsxnU]*)(?:-([imsxnU]*))?\)/y)
      if (options) this.setOptions(options)
      else items.push(this.repeated(this.atom(depth)))
    }
    return { _tag: "Sequence", items }
  }

  private skipComments(): void {
    const comment = this.options.has("x") ? /\(\?#[^)]*\)|[\t-\r \x85]|#[^\n]*/y : /\(\?#[^)]*\)/y
    while (this.exec(comment));
  }

  private setOptions([, on = "", off = ""]: RegExpExecArray): void {
    if (on.includes("xx")) throw unknown(`the option "xx"`)
    this.options = new Set([...this.options, ...on].filter((letter) => !off.includes(letter)))
  }

  private atom(depth: number): Item {
    if (this.counts() !== undefined) throw malformed("a repetition with nothing before it")
    const character = this.next()
    switch (character) {
      case "(":
        return this.group(depth)
      case "[":
        return { _tag: "Byte", set: this.byteClass() }
      case ".":
        return { _tag: "Byte", set: this.options.has("s") ? allBytes : allButNewline }
      case "^":
        return { _tag: "Anchor", anchor: this.options.has("m") ? "lineStart" : "start" }
      case "$":
        return { _tag: "Anchor", anchor: this.options.has("m") ? "lineEnd" : "lastLineEnd" }
      case "\\":
        return this.escapedAtom()
      default:
        return { _tag: "Byte", set: this.setOf(character.charCodeAt(0)) }
    }
  }

  private group(depth: number): Item {
    if (this.exec(/\?<?[=!]/y)) throw notLinear("a look-ahead or look-behind")
    if (this.exec(/\?P=/y)) throw notLinear("a back reference")
    if (this.exec(/\?(?:[R&(]|[+-]?\d|P>)/y)) throw notLinear("a recursion or a condition")
    if (this.exec(/\?>/y)) throw unknown("an atomic group")
    const outer = this.options
    const options = this.exec(/\?([imsxnU]*)(?:-([imsxnU]*))?:/y)
    if (options) this.setOptions(options)
    const isNamed = !options && this.exec(/\?(?:P?<[A-Za-z_]\w*>|'[A-Za-z_]\w*')/y) !== undefined
    const other = options || isNamed ? undefined : this.exec(/\?[^]?|\*\w+/y)
    if (other) throw unknown(`"(${other[0]}"`)
    const number = isNamed || (!options && !this.options.has("n")) ? ++this.groups : undefined
    const item = this.choice(depth + 1)
    if (!this.exec(/\)/y)) throw malformed(`"(" without ")"`)
    this.options = outer
    return number === undefined ? item : { _tag: "Group", number, item }
  }

  private repeated(item: Item): Item {
    this.skipComments()
    const counts = this.counts()
    if (counts === undefined) return item
    if (item._tag === "Anchor") throw malformed("a repetition of an anchor")
    this.skipComments()
    if (this.exec(/\+/y)) throw unknown("a possessive repetition")
    const isGreedy = (this.exec(/\?/y) === undefined) !== this.options.has("U")
    return { _tag: "Repeat", item, ...counts, isGreedy }
  }

  /** Reads `*`, `+`, `?` or `{m,n}`. Other braces are ordinary characters. */
  private counts(): { readonly least: number; readonly most: number } | undefined {
    const sign = this.exec(/[*+?]/y)?.[0]
    if (sign !== undefined) return { least: sign === "+" ? 1 : 0, most: sign === "?" ? 1 : Infinity }
    const braces = this.exec(/\{ *(?=\d|, *\d)(\d*) *(?:(,) *(?:(\d+) *)?)?\}/y)
    if (!braces) return undefined
    const [text, from, comma, to] = braces
    const least = Number(from)
    const most = comma === undefined ? least : Number(to ?? Infinity)
    if (most < least) throw malformed(`${text}, which counts backwards`)
    if (Number(to ?? from) > 65_535) throw malformed("a count above 65535")
    return { least, most }
  }

  private escapedAtom(): Item {
    const anchor = escapedAnchors.get(this.peek())
    if (anchor !== undefined) {
      this.at++
      return { _tag: "Anchor", anchor }
    }
    if (this.exec(/N/y)) return { _tag: "Byte", set: allButNewline }
    if (this.exec(/[1-9gk]/y)) throw notLinear("a back reference")
    return { _tag: "Byte", set: this.setOf(this.escaped()) }
  }

  /** Reads the part after a backslash, as one byte or a set. */
  private escaped(): number | ByteSet {
    const coded = this.exec(/x\{([\dA-Fa-f]+)\}|x([\dA-Fa-f]{1,2})|o\{([0-7]+)\}|([0-7]{1,3})|c([ -~])/y)
    if (coded) {
      const [text, longHex, hex = longHex, longOctal, octal = longOctal, control = ""] = coded
      if (control !== "") return control.toUpperCase().charCodeAt(0) ^ 0x40
      const byte = hex === undefined ? parseInt(octal ?? "", 8) : parseInt(hex, 16)
      if (byte > 255) throw malformed(`"\\${text}", which is more than a byte`)
      return byte
    }
    const property = this.exec(/([pP])(?:\{(\^?)([^}]*)\}|([A-Za-z]))/y)
    if (property) {
      const [text, letter, caret, longName, name = longName ?? ""] = property
      const set = this.options.has("i") && /^L[ult]$/.test(name) ? undefined : categoryOf(name)
      if (set === undefined) throw unknown(`"\\${text}"`)
      return (letter === "P") === (caret === "^") ? set : oppositeOf(set)
    }
    const character = this.next()
    const known = shorthands.get(character) ?? controls.get(character)
    if (known !== undefined) return known
    if (/[CGKRX]/.test(character)) throw unknown(`"\\${character}"`)
    if (/^[A-Za-z]?$/.test(character)) throw malformed(`"\\${character}", which means nothing`)
    return character.charCodeAt(0)
  }

  private byteClass(): ByteSet {
    if (this.exec(/:[a-z]+:\]/y)) throw malformed("a class such as [:alpha:] outside of brackets")
    const isNegated = this.exec(/\^/y) !== undefined
    const set = new Uint8Array(256)
    do {
      const low = this.classMember()
      if (typeof low === "number" && this.exec(/-(?!\])/y)) {
        const high = this.classMember()
        if (typeof high !== "number" || high < low) throw malformed("a range that has no order")
        addTo(set, this.cased(rangeOf(low, high)))
      } else addTo(set, this.setOf(low))
    } while (!this.exec(/\]/y))
    return isNegated ? oppositeOf(set) : set
  }

  private classMember(): number | ByteSet {
    const posix = this.exec(/\[:(\^?)([a-z<>]+):\]/y)
    if (posix) {
      const set = posixClasses.get(posix[2] ?? "")
      if (set === undefined) throw unknown(posix[0])
      return posix[1] === "" ? this.cased(set) : oppositeOf(this.cased(set))
    }
    const character = this.next()
    if (character === "") throw malformed(`"[" without "]"`)
    return character === "\\" ? this.escaped() : character.charCodeAt(0)
  }

  private setOf(member: number | ByteSet): ByteSet {
    return typeof member === "number" ? this.cased(rangeOf(member, member)) : member
  }

  private cased(set: ByteSet): ByteSet {
    return this.options.has("i") ? inBothCases(set) : set
  }
}
