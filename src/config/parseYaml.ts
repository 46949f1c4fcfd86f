// Parses a YAML text into a value with the line of each key. Pure.
// An error names its line but never repeats its content, which may be a secret.
import { Predicate, Result } from "effect"
import * as Yaml from "effect/encoding/Yaml"
import { errorMessage } from "../base/std/errors.ts"
import { adviceForLine, joinPath, type ParseError, SettingsScan } from "./SettingsScan.ts"

export interface ParsedYaml {
  readonly value: unknown
  readonly positions: ReadonlyMap<string, number>
}

/** Limit of values in a text with aliases. Each alias counts as all values that it stands for. */
const maxValues = 20_000

export const parseYaml = (text: string): Result.Result<ParsedYaml, ParseError> => {
  const { aliases, entries, joined, positions, refusal } = scanYaml(text)
  if (refusal !== undefined) return Result.fail(refusal)
  const parsed = tryYaml(joined)
  if (Result.isFailure(parsed)) {
    const { line, message } = errorOf(joined, entries, parsed.failure)
    return Result.fail({ line, message: message + adviceForLine(text, line) })
  }
  const value = parsed.success
  const tooMuch = aliases === 0 ? undefined : pathOfValue(value, maxValues)
  if (tooMuch !== undefined) {
    return Result.fail({ line: lineAbove(tooMuch, positions), message: `aliases give more than ${maxValues} values` })
  }
  return Result.succeed({ value, positions })
}

const tryYaml = (text: string): Result.Result<unknown, string> =>
  Result.try({ try: () => Yaml.parse(text), catch: errorMessage })

/**
 * Some messages of the parser have no line. Such an error is within one value. This function finds the first entry with
 * the unknown alias. For other errors, it parses each entry alone until one gives the same message.
 */
const errorOf = (text: string, entries: ReadonlyArray<number>, message: string): ParseError => {
  const [, reason, line] = /^(.*) at (?:YAML )?line (\d+)$/s.exec(message) ?? []
  if (reason !== undefined) return { line: Number(line), message: reason }
  const lines = text.split("\n")
  const alias = /^Unknown (?:YAML )?alias '(\*.*)'/s.exec(message)?.[1]
  const found = entries.find((entry, index) => {
    const entryText = lines.slice(entry - 1, (entries[index + 1] ?? Infinity) - 1).join("\n")
    if (alias !== undefined) return entryText.includes(alias)
    const alone = tryYaml(entryText)
    return Result.isFailure(alone) && alone.failure === message
  })
  return {
    line: found,
    message: alias === undefined
      ? message.replace(/ at flow offset \d+$/, "")
      : "unknown alias; a text that begins with * needs quotes"
  }
}

/** The path of the value with this number, counted depth first. Undefined if there are fewer values. */
const pathOfValue = (whole: unknown, number: number): string | undefined => {
  const left: Array<readonly [path: string, value: unknown]> = [["", whole]]
  for (let count = 0; count < number; count++) {
    const [path, value] = left.pop() ?? []
    if (path === undefined) return undefined
    if (!Predicate.isObject(value) && !Array.isArray(value)) continue
    // Skips the rest of a long list, which cannot change the result.
    for (const [key, below] of Object.entries(value).slice(0, number)) left.push([joinPath(path, key), below])
  }
  return left.at(-1)?.[0]
}

/**
 * Returns the line of the nearest enclosing table or list whose line is known. Values that come from an alias have no
 * line.
 */
const lineAbove = (path: string, positions: ReadonlyMap<string, number>): number | undefined => {
  for (let at = path; at !== ""; at = at.slice(0, Math.max(0, at.lastIndexOf(".")))) {
    const line = positions.get(at)
    if (line !== undefined) return line
  }
  return undefined
}

/** Each alias can stand for many values. A file with hundreds of listeners may need one alias for each listener. */
const maxAliases = 500

/**
 * Limit of blanks, backslashes or digits in a row. The parser compares each character of such a run with the rest of
 * the run.
 */
const longestRow = 200

const rows: ReadonlyMap<string, string> = new Map(
  [" \t", "\\", "0123456789_"].flatMap((set) => [...set].map((character) => [character, set] as const))
)

/**
 * Finds the line of each key, in block and in flow style. It runs before the parser and rejects texts that would take
 * the parser too long. For an invalid text it returns the lines found so far. Keys merged from anchors have no line.
 * docs/internals/dependencies.md compares it with the library `yaml`.
 */
export const scanYaml = (text: string): YamlScan => {
  const scanner = new YamlScan(text)
  scanner.scan()
  return scanner
}

interface Level {
  readonly indent: number
  readonly path: string
  readonly isItem: boolean
  items: number
}

const root: Level = { indent: -1, path: "", isItem: true, items: 0 }

interface FlowLevel {
  readonly path: string
  readonly isList: boolean
  index: number
}

class YamlScan extends SettingsScan {
  /** The lines on which a key or a list item begins, outside of brackets. */
  readonly entries: Array<number> = []
  aliases = 0
  /** The text up to `#copied`, with each collection in brackets on one line. */
  #joined = ""
  #copied = 0
  /** Number of lines that `#joined` has lost since the last line end. */
  #missing = 0
  readonly #open: Array<Level> = [{ ...root }]

  scan(): void {
    this.#refuseLongRow()
    this.skip("\uFEFF")
    while (!this.done) {
      const indent = this.skip(" ")
      const isMarker = indent === 0 && (this.startsWith("---") || this.startsWith("...") || this.peek() === "%")
      if (!isMarker && !"#\r\n".includes(this.peek())) this.#node(indent)
      this.skipLine()
      this.#padLines()
      this.advance()
    }
  }

  /**
   * The text for the parser, with the same line numbers. Collections in brackets are on one line. Otherwise long ones
   * would be slow, because at each line the parser copies all that it has read of the collection.
   */
  get joined(): string {
    return this.#joined + this.text.slice(this.#copied)
  }

  /** Adds an empty line for each line that was lost by joining a collection, so the line numbers stay the same. */
  #padLines(): void {
    if (this.#missing === 0 || this.done) return
    this.#joined += this.text.slice(this.#copied, this.at) + "\n".repeat(this.#missing)
    this.#copied = this.at
    this.#missing = 0
  }

  #refuseLongRow(): void {
    let row: string | undefined
    let length = 0
    for (let at = 0; at < this.text.length; at++, this.steps++) {
      const next = rows.get(this.text[at] ?? "")
      length = next !== undefined && next === row ? length + 1 : 1
      row = next
      if (row === undefined || length <= longestRow) continue
      const line = this.text.slice(0, at).split("\n").length
      return this.refuse(`more than ${longestRow} blanks, backslashes or digits in a row`, line)
    }
  }

  #isBlank(ahead: number): boolean {
    return " \t\r\n".includes(this.peek(ahead)) // also true at the end of the text
  }

  /** Reads a line: list items, then a key, then its value. */
  #node(indent: number): void {
    const line = this.line
    let column = indent
    let item: Level | undefined
    for (;;) {
      const isItem = this.peek() === "-" && this.#isBlank(1)
      const key = isItem ? undefined : this.#key()
      if (!isItem && key === undefined) {
        if (item !== undefined) this.#value(item)
        return // otherwise this is a further line of a text
      }
      if (item === undefined) this.entries.push(line)
      const parent = this.#parent(column, isItem)
      const path = joinPath(parent.path, key ?? parent.items)
      if (isItem) parent.items++
      const level: Level = { indent: column, path, isItem, items: 0 }
      this.#open.push(level)
      if (this.isTooDeep(this.#open.length - 1)) return
      this.record(path, line)
      if (!isItem) return this.#value(level)
      item = level
      column += 1
      this.advance()
      column += this.skip(" \t")
      if (this.#isBlank(0)) return
    }
  }

  /**
   * The table or list to which a line with this indentation belongs. A list may have the same indentation as its key.
   */
  #parent(indent: number, isItem: boolean): Level {
    for (;;) {
      const last = this.#open.at(-1) ?? root
      if (last.indent < indent || (isItem && last.indent === indent && !last.isItem)) return last
      this.#open.pop()
    }
  }

  /** Skips a key and its colon. Returns undefined and skips nothing if there is no key here. */
  #key(): string | undefined {
    const { at, line } = this
    const quote = this.peek()
    if (quote === `"` || quote === "'") {
      this.#quoted("\n")
      const key = this.text.slice(at + 1, this.at - 1)
      this.skip(" \t")
      if (this.peek() === ":" && this.#isBlank(1)) {
        this.advance()
        return key
      }
    } else if (!"[{".includes(quote)) {
      for (; !this.done && this.peek() !== "\n"; this.advance()) {
        if (this.peek() === "#" && this.#isBlank(-1)) break
        if (this.peek() !== ":" || !this.#isBlank(1)) continue
        const key = this.text.slice(at, this.at).trimEnd()
        this.advance()
        return key
      }
    }
    this.at = at
    this.line = line
    return undefined
  }

  /** Skips to the closing quote, or to `stop`, which cannot occur before it. */
  #quoted(stop?: string): void {
    this.refuseWindowsPath(this.at)
    const quote = this.peek()
    this.advance()
    while (!this.done && this.peek() !== stop) {
      const isPair = quote === `"` ? this.peek() === "\\" : this.startsWith("''")
      const isEnd = !isPair && this.peek() === quote
      this.advance(isPair ? 2 : 1)
      if (isEnd) return
    }
  }

  #value({ indent, path }: Level): void {
    this.skip(" \t")
    if (this.peek() === "&") {
      this.skipUntil(" \t\r\n")
      this.skip(" \t")
    }
    switch (this.peek()) {
      case "|":
      case ">":
        return this.#blockText(indent)
      case `"`:
      case "'":
        return this.#quoted()
      case "[":
      case "{":
        return this.#flow(path)
      case "*":
        return this.#alias()
    }
  }

  #alias(): void {
    this.aliases++
    if (this.aliases > maxAliases) this.refuse(`more than ${maxAliases} aliases`)
  }

  /** Skips all lines that are empty or indented more than the key. */
  #blockText(indent: number): void {
    for (;;) {
      this.skipLine()
      const { at, line } = this
      this.advance()
      const isPart = this.skip(" ") > indent || "\r\n".includes(this.peek())
      if (isPart && !this.done) continue
      this.at = at
      this.line = line
      return
    }
  }

  /** Reads a list or a table in brackets and puts it on one line. */
  #flow(path: string): void {
    const { line } = this
    this.#joined += this.text.slice(this.#copied, this.at)
    this.#copied = this.at
    this.#collection(path)
    this.#joinLines()
    this.#missing += this.line - line
  }

  #joinLines(): void {
    this.#joined += this.text.slice(this.#copied, this.at).replace(/\r?\n[ \t\r\n]*/g, " ")
    this.#copied = this.at
  }

  /** Reads to the closing bracket, or to the end of the text. */
  #collection(path: string): void {
    const open: Array<FlowLevel> = []
    let current = path
    let isNext = false // true if a key or an item begins here
    while (!this.done) {
      this.skip(" \t\r\n")
      const inner = open.at(-1)
      const c = this.peek()
      if (c === "#" && this.#isBlank(-1)) {
        this.#joinLines()
        this.skipLine()
        this.#copied = this.at
      } else if (c === "]" || c === "}") {
        this.advance()
        open.pop()
        if (open.length === 0) return
        isNext = false
      } else if (c === ",") {
        this.advance()
        if (inner !== undefined) inner.index++
        isNext = true
      } else if (isNext && inner !== undefined) {
        const line = this.line
        const key = inner.isList ? inner.index : this.#flowKey()
        current = joinPath(inner.path, key)
        this.record(current, line)
        isNext = false
      } else if (c === "[" || c === "{") {
        this.advance()
        open.push({ path: current, isList: c === "[", index: 0 })
        if (this.isTooDeep(this.#open.length - 1 + open.length)) return
        isNext = true
      } else if (c === `"` || c === "'") {
        this.#quoted()
      } else {
        if (c === "*") this.#alias()
        this.advance()
        this.skipUntil(",]}\n#")
      }
    }
  }

  /** Skips a key and its colon. */
  #flowKey(): string {
    const start = this.at
    const isQuoted = `"'`.includes(this.peek())
    if (isQuoted) this.#quoted()
    const end = this.at
    this.skipUntil(isQuoted ? ":,{}[]" : ":,{}[]\n")
    const key = isQuoted ? this.text.slice(start + 1, end - 1) : this.text.slice(start, this.at).trimEnd()
    if (this.peek() === ":") this.advance()
    return key
  }
}
