// Parses a TOML text into a tree with the line of each key. Used for settings and access rules. Pure.
// An error names its line but never repeats its content, which may be a secret.
import { Result } from "effect"
import * as Toml from "effect/encoding/Toml"
import { adviceForLine, backslashAdvice, joinPath, type ParseError, SettingsScan } from "./SettingsScan.ts"
import type { Tree } from "./SettingsSource.ts"

export interface ParsedText {
  readonly tree: Tree
  readonly positions: ReadonlyMap<string, number>
}

export const parseToml = (text: string): Result.Result<ParsedText, ParseError> => {
  const { positions, refusal } = scanToml(text)
  if (refusal !== undefined) return Result.fail(refusal)
  return Toml.parse(text).pipe(
    Result.map((tree) => ({ tree, positions })),
    Result.mapError(({ message }) => {
      const [, reason = message, line, column] = /^(.*) at line (\d+), column (\d+)$/s.exec(message) ?? []
      return line === undefined ? { line: undefined, message: reason } : {
        line: Number(line),
        message: `${withoutValue(reason)} (column ${column})${adviceForLine(text, Number(line))}`
      }
    })
  )
}

/** The parser's messages that repeat a value, and their replacements. */
const repeated: ReadonlyArray<readonly [message: RegExp, instead: string]> = [
  [/^Invalid value '.*'/s, "invalid value; a text needs quotes"],
  [/^Invalid (?:unicode )?escape.*/s, backslashAdvice],
  [/^(Invalid date-time|Integer out of range) '.*'/s, "$1"]
]

const withoutValue = (message: string): string =>
  repeated.reduce((text, [pattern, instead]) => text.replace(pattern, instead), message)

/**
 * Finds the line of each key: "listeners.tcp.port" → line 12. A table has the line of its header. It runs before the
 * parser and rejects texts that are nested too deeply. For an invalid text it returns the lines found so far.
 */
export const scanToml = (text: string): SettingsScan => {
  const scanner = new TomlScanner(text)
  scanner.scan()
  return scanner
}

interface Location {
  readonly path: string
  readonly depth: number
}

const root: Location = { path: "", depth: 0 }

class TomlScanner extends SettingsScan {
  /** The number of tables in each list of tables so far. */
  readonly #tables = new Map<string, number>()

  scan(): void {
    let table = root
    while (this.#skipBlank(), !this.done) {
      const before = this.at
      if (this.peek() === "[") table = this.#header()
      else this.#assignment(table)
      if (this.at === before) return // the parser will reject this text
    }
  }

  #skipBlank(): void {
    for (;;) {
      this.skip(" \t\r\n\uFEFF")
      if (this.peek() !== "#") return
      this.skipLine()
    }
  }

  #header(): Location {
    const line = this.line
    const isList = this.startsWith("[[")
    this.advance(isList ? 2 : 1)
    let table = this.#keyPath(root)
    this.skip("]")
    if (isList) {
      const index = this.#tables.get(table.path) ?? 0
      this.#tables.set(table.path, index + 1)
      table = { path: joinPath(table.path, index), depth: table.depth + 1 }
    }
    this.record(table.path, line)
    // If `[a.b]` comes before `[a]`, the table `a` still gets the line of its own header.
    if (this.positions.has(table.path)) this.positions.set(table.path, line)
    return table
  }

  #assignment(table: Location): void {
    const location = this.#keyPath(table)
    if (this.take("=")) this.#value(location)
  }

  /** Each part of a dotted key gets the line of its first occurrence. */
  #keyPath(table: Location): Location {
    const line = this.line
    let location = table
    for (;;) {
      this.skip(" \t")
      const start = this.at
      let key = ""
      if (this.peek() === `"` || this.peek() === "'") {
        this.#string()
        key = this.text.slice(start + 1, this.at - 1)
      } else {
        while (/[\w-]/.test(this.peek())) this.advance()
        key = this.text.slice(start, this.at)
      }
      location = { path: joinPath(location.path, key), depth: location.depth + 1 }
      if (this.isTooDeep(location.depth)) return location
      this.record(location.path, line)
      this.skip(" \t")
      if (!this.take(".")) return location
    }
  }

  #value(location: Location): void {
    this.skip(" \t")
    switch (this.peek()) {
      case `"`:
      case "'":
        return this.#string()
      case "[":
        return this.#collection(location, "]")
      case "{":
        return this.#collection(location, "}")
      default:
        return this.skipUntil("\n,#]}") // a date may contain a space
    }
  }

  #string(): void {
    const start = this.at
    const quote = this.peek()
    const isLong = this.startsWith(quote.repeat(3))
    const end = isLong ? quote.repeat(3) : quote
    this.advance(end.length)
    while (!this.done && !this.startsWith(end)) {
      if (!isLong && this.peek() === "\n") return // the parser will reject this text
      this.advance(quote === `"` && this.peek() === "\\" ? 2 : 1)
    }
    this.advance(end.length)
    if (isLong) this.skip(quote) // `""""` also ends the text, whose last character is then a quote
    else this.refuseWindowsPath(start)
  }

  #collection(location: Location, end: "]" | "}"): void {
    this.advance()
    for (let index = 0; this.#skipBlank(), !this.done; index++) {
      if (this.peek() === end) return this.advance()
      const before = this.at
      if (end === "}") {
        this.#assignment(location)
      } else {
        const item = { path: joinPath(location.path, index), depth: location.depth + 1 }
        if (this.isTooDeep(item.depth)) return
        this.record(item.path, this.line)
        this.#value(item)
      }
      this.#skipBlank()
      this.take(",")
      if (this.at === before) return
    }
  }
}
