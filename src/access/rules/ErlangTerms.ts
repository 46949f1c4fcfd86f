// Reads the part of Erlang's term notation that the original emqttd's files use: tuples, lists, atoms, strings,
// binaries and integers. A full stop ends each term, and "%" begins a comment. An error affects only its own term.
// Reading continues after the next full stop.
import { Scanner } from "../../base/std/Scanner.ts"
import type { RuleError } from "./Rule.ts"

export type Term =
  | { readonly _tag: "Atom"; readonly name: string; readonly line: number }
  | { readonly _tag: "Text"; readonly text: string; readonly line: number }
  | { readonly _tag: "Number"; readonly value: number; readonly line: number }
  | { readonly _tag: "Tuple"; readonly items: ReadonlyArray<Term>; readonly line: number }
  | { readonly _tag: "List"; readonly items: ReadonlyArray<Term>; readonly line: number }

/** No rule has tuples that are nested deeper. */
const maxDepth = 32

/** Yields one term after the other, and the errors between them. */
export function* readTerms(text: string): Generator<Term | TermError> {
  const reader = new TermReader(text.startsWith("\uFEFF") ? text.slice(1) : text)
  while (reader.skipBlank()) yield reader.read()
}

export interface TermError extends RuleError {
  readonly _tag: "Error"
}

const escapes: ReadonlyMap<string, string> = new Map([
  ["b", "\b"],
  ["d", "\x7f"],
  ["e", "\x1b"],
  ["f", "\f"],
  ["n", "\n"],
  ["r", "\r"],
  ["s", " "],
  ["t", "\t"],
  ["v", "\v"]
])

class TermReader extends Scanner {
  /** Returns false if nothing but white space and comments is left. */
  skipBlank(): boolean {
    for (; !this.done; this.advance()) {
      const c = this.peek()
      if (c === "%") this.skipLine()
      else if (!/\s/.test(c)) return true
    }
    return false
  }

  /** Reads one term and its full stop. */
  read(): Term | TermError {
    const begin = this.line
    const term = this.term(0)
    if (term._tag === "Error") return this.recover(term, begin)
    this.skipBlank()
    if (!this.atFullStop) return this.recover(this.error(`expected "." after the rule`, term.line), begin)
    this.at++
    return term
  }

  private term(depth: number): Term | TermError {
    this.skipBlank()
    if (depth > maxDepth) return this.error("nested too deeply")
    const line = this.line
    const c = this.peek()
    if (c === "{") return this.sequence("Tuple", "}", depth)
    if (c === "[") return this.sequence("List", "]", depth)
    if (c === `"`) return this.strings()
    if (c === "'") {
      const name = this.quoted("'")
      return typeof name === "string" ? { _tag: "Atom", name, line } : name
    }
    if (this.take("<<")) return this.binary()
    const word = this.match(/[a-z][\p{L}\p{N}_@]*/uy)
    if (word !== undefined) return { _tag: "Atom", name: word, line }
    const number = this.match(/[+-]?\d+/y)
    if (number !== undefined) return { _tag: "Number", value: Number(number), line }
    return this.error(c === "" ? "the file ends inside a rule" : `${JSON.stringify(c)} is not expected here`)
  }

  private sequence(tag: "Tuple" | "List", end: string, depth: number): Term | TermError {
    const line = this.line
    this.at++
    const items: Array<Term> = []
    this.skipBlank()
    if (this.take(end)) return { _tag: tag, items, line }
    for (;;) {
      const item = this.term(depth + 1)
      if (item._tag === "Error") return item
      items.push(item)
      this.skipBlank()
      if (this.take(end)) return { _tag: tag, items, line }
      if (!this.take(",")) {
        return this.error(`expected "," or "${end}"${this.peek() === "" ? ", but the file ends" : ""}`)
      }
    }
  }

  /** Strings that follow each other form one string. */
  private strings(): Term | TermError {
    const line = this.line
    let text = ""
    while (this.peek() === `"`) {
      const part = this.quoted(`"`)
      if (typeof part !== "string") return part
      text += part
      this.skipBlank()
    }
    return { _tag: "Text", text, line }
  }

  /** `<<"text">>`, also with `/utf8`. */
  private binary(): Term | TermError {
    const line = this.line
    this.skipBlank()
    let text = ""
    if (this.peek() === `"`) {
      const part = this.quoted(`"`)
      if (typeof part !== "string") return part
      text = part
      this.match(/\/utf8/y)
      this.skipBlank()
    }
    if (!this.take(">>")) return this.error(`expected <<"text">>`, line)
    return { _tag: "Text", text, line }
  }

  private quoted(quote: string): string | TermError {
    const [line, start] = [this.line, this.at]
    this.at++
    let text = ""
    for (;;) {
      const c = this.peek()
      if (c === "") {
        // An unclosed string would swallow the rest of the file. So reading goes back, because the following lines may
        // be correct.
        this.at = start
        this.line = line
        this.skipLine()
        return { _tag: "Error", line, message: `${quote} is never closed` }
      }
      this.advance()
      if (c === quote) return text
      text += c === "\\" ? this.escape() : c
    }
  }

  private escape(): string {
    const hex = this.match(/x\{([0-9A-Fa-f]{1,6})\}|x[0-9A-Fa-f]{2}/y)
    if (hex !== undefined) return codePoint(Number.parseInt(hex.replace(/[x{}]/g, ""), 16))
    const octal = this.match(/[0-7]{1,3}/y)
    if (octal !== undefined) return codePoint(Number.parseInt(octal, 8))
    const control = this.match(/\^[@-_a-z]/y)
    if (control !== undefined) return codePoint(control.charCodeAt(1) & 0x1f)
    const c = this.next()
    return escapes.get(c) ?? c
  }

  /** A full stop ends a term if white space, a comment or the end of the file follows. */
  private get atFullStop(): boolean {
    return this.peek() === "." && /^(?:[\s%]|$)/.test(this.peek(1))
  }

  /** Skips to the next full stop outside a string. A line that begins with "{" also begins a new rule. */
  private recover(found: TermError, begin: number): TermError {
    const error = found.line === begin
      ? found
      : { ...found, message: `${found.message} (the rule begins on line ${begin})` }
    let unclosedIn = 0
    while (!this.done) {
      if (this.atFullStop) {
        this.at++
        return error
      }
      const c = this.peek()
      if (c === "{" && this.line > begin && this.peek(-1) === "\n") return error
      if (c === "%") {
        this.skipLine()
      } else if (c === `"`) {
        // Skips a string that ends on its line. An unclosed string is not reported again. Later strings on that line
        // are not closed either.
        if (this.line === unclosedIn || this.match(/"(?:\\.|[^"\\\n])*"/y) === undefined) {
          unclosedIn = this.line
          this.advance()
        }
      } else {
        this.advance()
      }
    }
    return error
  }

  private error(message: string, line = this.line): TermError {
    return { _tag: "Error", line, message }
  }
}

const codePoint = (value: number): string => value <= 0x10ffff ? String.fromCodePoint(value) : "\uFFFD"
