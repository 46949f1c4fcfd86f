// Parses HOCON as EMQX 5 reads and writes it. Every value knows its file and line. Plain code without I/O. A text is
// read completely or not at all. An error names its line and quotes no value.
import { catching } from "../../../../base/std/errors.ts"
import { Scanner } from "../../../../base/std/Scanner.ts"

export interface HoconTable {
  readonly _tag: "Table"
  readonly location: string
  readonly entries: ReadonlyMap<string, Hocon>
}

export type Hocon =
  | HoconTable
  | { readonly _tag: "List"; readonly location: string; readonly items: ReadonlyArray<Hocon> }
  /** Also a number or a boolean. */
  | { readonly _tag: "Text"; readonly location: string; readonly text: string }
  /** Removes an earlier value. */
  | { readonly _tag: "Null"; readonly location: string }

export class HoconError extends Error {}

/** Returns the content of an included file, or undefined if there is none. */
export type Include = (path: string) => HoconTable | undefined

/** `file` is the name in locations. */
export const parseHocon = (file: string, text: string, include: Include = () => undefined): HoconTable | HoconError =>
  catching(HoconError, () => new Reader(file, text, include).root())

/** Later values replace earlier ones, and tables are joined. The keys 1, 2, … of a table change the items of a list. */
export const mergeHocon = (earlier: Hocon | undefined, later: Hocon): Hocon => {
  if (later._tag !== "Table") return later
  if (earlier?._tag === "Table") return mergeTables(earlier, later)
  if (earlier?._tag !== "List" || ![...later.entries.keys()].every((key) => /^[1-9]\d*$/.test(key))) return later
  const items = [...earlier.items]
  for (const [key, value] of later.entries) {
    const index = Math.min(items.length, Number(key) - 1)
    items[index] = mergeHocon(items[index], value)
  }
  return { ...earlier, items }
}

export const mergeTables = (earlier: HoconTable, later: HoconTable): HoconTable => {
  const entries = new Map(earlier.entries)
  mergeInto(entries, later)
  return { ...earlier, entries }
}

const mergeInto = (entries: Map<string, Hocon>, later: HoconTable): void => {
  for (const [key, value] of later.entries) entries.set(key, mergeHocon(entries.get(key), value))
}

export const hoconAt = (value: Hocon | undefined, keys: ReadonlyArray<string>): Hocon | undefined =>
  keys.reduce((above, key) => above?._tag === "Table" ? above.entries.get(key) : undefined, value)

/** Returns the table of `a.b = value`. */
export const nestedTable = (location: string, [key = "", ...rest]: ReadonlyArray<string>, value: Hocon): HoconTable => {
  const tableOf = (below: Hocon, name: string): HoconTable => ({
    _tag: "Table",
    location,
    entries: new Map([[name, below]])
  })
  return tableOf(rest.reduceRight<Hocon>(tableOf, value), key)
}

const deepest = 32
const quoted = /"(?:[^"\\\n]|\\.)*"/y
const keyPart = /[^\s{}[\]=:,"#.$]+/y
/** A further key on the line of a value. A colon does not count here, because addresses have one. */
const nextKey = /(?:"(?:[^"\\\n]|\\.)*"|[A-Za-z_][\w.-]*)[ \t]*[={]/y
const beforeContinuation = /\s+(?="(?:[^"\\\n]|\\.)*"[ \t]*(?:[,}"#]|\n(?!\s*[=:{])|$))/y
const escapes = new Map([["n", "\n"], ["t", "\t"], ["r", "\r"], ["b", "\b"], ["f", "\f"], ["\\", "\\"], [`"`, `"`]])

/** EMQX keeps a backslash before any other character. */
const unquote = (text: string): string =>
  text.slice(1, -1).replace(
    /\\(?:u([\da-fA-F]{4})|(.))/g,
    (whole, code: string | undefined, letter: string) =>
      code === undefined ? escapes.get(letter) ?? whole : String.fromCharCode(Number.parseInt(code, 16))
  )

/** A text between `"""~` and `~"""` loses the indentation that all its lines have. */
const unindent = (text: string): string => {
  if (!text.startsWith("~\n")) return text
  const lines = text.slice(2).replace(/~$/, "").split("\n")
  const counted = lines.filter((line, index) => line !== "" && (index < lines.length - 1 || /[^ ]/.test(line)))
  const indent = counted.reduce((least, line) => Math.min(least, line.search(/[^ ]|$/)), Infinity)
  return lines.map((line) => line.slice(indent)).join("\n")
}

class Reader extends Scanner {
  readonly #file: string
  readonly #include: Include
  /** The values of the outermost table so far, for substitutions. */
  #known: HoconTable | undefined

  constructor(file: string, text: string, include: Include) {
    super(text)
    this.#file = file
    this.#include = include
  }

  root(): HoconTable {
    this.#skipBlank()
    const table = this.#table(this.take("{"), 0)
    this.#skipBlank()
    return this.done ? table : this.#fail("expected the end of the file")
  }

  get #location(): string {
    return `${this.#file}:${this.line}`
  }

  #table(hasBrace: boolean, depth: number): HoconTable {
    const entries = new Map<string, Hocon>()
    const table: HoconTable = { _tag: "Table", location: this.#location, entries }
    this.#known ??= table
    for (;;) {
      this.#skipBlank()
      if (hasBrace && this.take("}")) return table
      if (this.done) return hasBrace ? this.#fail("this { is not closed", table.location) : table
      mergeInto(
        entries,
        this.match(/include[ \t]+(?="|required\()/y) === undefined ? this.#entry(depth) : this.#included()
      )
    }
  }

  #included(): HoconTable {
    const isRequired = this.match(/required\(/y) !== undefined
    const path = unquote(this.match(quoted) ?? this.#fail("expected the name of a file"))
    if (isRequired) this.match(/\)/y)
    return this.#include(path) ?? this.#fail(`cannot read the included file ${path}. Put it there, or remove this line`)
  }

  /** Reads `a.b = value`, and returns it as a table with the key `a`. */
  #entry(depth: number): HoconTable {
    const location = this.#location
    const keys: Array<string> = []
    do {
      const text = this.match(quoted)
      keys.push(text === undefined ? this.match(keyPart) ?? this.#fail("expected a key") : unquote(text))
    } while (this.take("."))
    this.#skipBlank()
    if (this.match(/[=:]|(?=[{[])/y) === undefined) this.#fail("expected =, : or { after a key", location)
    this.#skipBlank()
    return nestedTable(location, keys, this.#value(depth + keys.length, true))
  }

  #value(depth: number, isOfKey: boolean): Hocon {
    const location = this.#location
    if (depth > deepest) return this.#fail(`the settings have more than ${deepest} levels`)
    if (this.take("{")) return this.#table(true, depth)
    if (this.match(/null(?![^\s,}\]#])/y) !== undefined) return { _tag: "Null", location }
    if (!this.take("[")) return this.#scalar(isOfKey)
    const items: Array<Hocon> = []
    while (this.#skipBlank(), !this.take("]")) {
      if (this.done) this.#fail("this [ is not closed", location)
      items.push(this.#value(depth + 1, false))
    }
    return { _tag: "List", location, items }
  }

  /** The pieces on one line are joined. Outside of lists, a text in quotes may go on in the next line. */
  #scalar(isOfKey: boolean): Hocon {
    const location = this.#location
    const first = this.#piece() ?? this.#fail("expected a value")
    if (typeof first !== "string") return first
    let text = first
    for (;;) {
      const wasQuoted = this.peek(-1) === `"`
      if (isOfKey && wasQuoted) this.match(beforeContinuation)
      const space = this.match(/[ \t]*/y) ?? ""
      nextKey.lastIndex = this.at
      const piece = nextKey.test(this.text) ? undefined : this.#piece()
      if (typeof piece !== "string") return { _tag: "Text", location, text }
      text += (wasQuoted ? "" : space) + piece
    }
  }

  #piece(): Hocon | string | undefined {
    const long = this.match(/"""[^]*?"{3,}/y)
    if (long !== undefined) return unindent(long.slice(3, -3))
    if (this.peek() === `"`) {
      const text = this.startsWith(`"""`) ? undefined : this.match(quoted)
      return unquote(text ?? this.#fail("the text that begins here has no closing quotes"))
    }
    const name = this.match(/\$\{[^}\n]*\}/y)
    if (name === undefined) return this.match(/(?!\/\/)(?:[^\s,{}[\]#"$]|\$(?!\{))+/y)
    const value = hoconAt(this.#known, name.slice(2, -1).replace(/^\?/, "").split("."))
    if (value === undefined) return this.#fail(`${name} is not set before this line. A placeholder needs quotes`)
    return value._tag === "Text" ? value.text : value
  }

  #skipBlank(): void {
    while (this.match(/[\s,]+|(?:#|\/\/)[^\n]*/y) !== undefined);
  }

  #fail(message: string, location = this.#location): never {
    throw new HoconError(`${location}: ${message}`)
  }
}
