// Reads the settings files of the original emqttd and its successors into one list of dotted keys, for convertEmq.ts.
// Plain code without I/O. emq.conf already has dotted keys, EMQX 5 has nested ones (HOCON), and the first versions have
// Erlang terms.
import { readTerms, type Term } from "../../access/rules/ErlangTerms.ts"
import type { ForeignLine } from "./Conversion.ts"

/** An example of a key is "listener.tcp.external.max_clients". The last part of a list item's key is its number. */
export interface FlatSetting extends ForeignLine {
  readonly key: string
  readonly value: string
}

/** Reads emq.conf: lines of the form `key = value`, with an optional comment after the value. */
export const flattenLines = (file: string, text: string): ReadonlyArray<FlatSetting> =>
  text.split("\n").flatMap((raw, index) => {
    const line = raw.trim()
    const at = line.indexOf("=")
    if (line.startsWith("#") || at === -1) return []
    const value = line.slice(at + 1).replace(/\s#.*$/, "").trim().replace(/^"(.*)"$/, "$1")
    return [{ location: `${file}:${index + 1}`, text: line, key: line.slice(0, at).trim(), value }]
  })

/** Reads emqttd.config, which has `{name, Value}` for a setting and `{mqtt, 1883, [Option, ...]}` for a listener. */
export const flattenTerms = (file: string, text: string): ReadonlyArray<FlatSetting> => {
  const found: Array<FlatSetting> = []
  const push = (key: string, term: Term): void => {
    const value = textOf(term)
    found.push({ location: `${file}:${term.line}`, text: `${key} = ${value}`, key, value })
  }
  const visit = (term: Term, path: string): void => {
    if (term._tag === "List") return term.items.forEach((item) => visit(item, path))
    if (term._tag !== "Tuple") return
    const [name, ...values] = term.items
    if (name?._tag !== "Atom") return
    const key = path === "" ? name.name : `${path}.${name.name}`
    const [value, options] = values
    if (value === undefined) return
    if (options !== undefined) {
      // This is a listener. Listeners have no names here, so a number tells them apart.
      const numbered = `${key}.${found.length}`
      push(numbered, value)
      visit(options, numbered)
    } else if (value._tag === "List" && value.items.some(({ _tag }) => _tag === "Tuple")) visit(value, key)
    else push(key, value)
  }
  for (const term of readTerms(text)) if (term._tag !== "Fault") visit(term, "")
  return found
}

/** Joins tuples with ":", because `{"127.0.0.1", 1883}` is an address with its port. */
const textOf = (term: Term): string => {
  switch (term._tag) {
    case "Atom":
      return term.name
    case "Text":
      return term.text
    case "Number":
      return String(term.value)
    case "Tuple":
      return term.items.map(textOf).join(":")
    case "List":
      return term.items.map(textOf).join(",")
    default:
      return term satisfies never
  }
}

/** Reads emqx.conf of EMQX 5 and later. */
export const flattenHocon = (file: string, text: string): ReadonlyArray<FlatSetting> => {
  const reader = new HoconReader(file, text)
  reader.table("", 0)
  return reader.found
}

const deepest = 32

class HoconReader {
  readonly found: Array<FlatSetting> = []
  readonly #file: string
  readonly #text: string
  #at = 0
  #line = 1

  constructor(file: string, text: string) {
    this.#file = file
    this.#text = text
  }

  /** Reads up to the closing bracket of the table, or to the end of the text. */
  table(path: string, depth: number): void {
    while (this.#skipBlank(), this.#at < this.#text.length) {
      if (this.#take("}")) return
      const key = this.#match(/"[^"\n]*"|[^\s{}[\]=:,"]+/y)?.replaceAll('"', "")
      if (key === undefined) {
        this.#at++ // This character begins no key. Skip it, because the rest may be readable.
        continue
      }
      this.#match(/[ \t]*\+?[=:]?\s*/y)
      this.#value(path === "" ? key : `${path}.${key}`, depth + 1)
    }
  }

  #value(key: string, depth: number): void {
    if (depth > deepest) this.#at = this.#text.length
    else if (this.#take("{")) this.table(key, depth)
    else if (this.#take("[")) this.#list(key, depth)
    else {
      const location = `${this.#file}:${this.#line}`
      const value =
        this.#match(/"""[^]*?"""|"(?:[^"\\\n]|\\.)*"|[^\n,}\]#]*/y)?.replace(/\s\/\/.*$/, "").trim().replace(
          /^"+|"+$/g,
          ""
        ) ?? ""
      this.found.push({ location, text: `${key} = ${value}`, key, value })
    }
  }

  #list(key: string, depth: number): void {
    for (let index = 0; this.#skipBlank(), this.#at < this.#text.length; index++) {
      if (this.#take("]")) return
      const before = this.#at
      this.#value(`${key}.${index}`, depth + 1)
      if (this.#at === before) this.#at++
    }
  }

  #skipBlank(): void {
    while (this.#match(/[\s,]+|(?:#|\/\/)[^\n]*/y) !== undefined);
  }

  #take(character: string): boolean {
    if (this.#text[this.#at] !== character) return false
    this.#at++
    return true
  }

  #match(pattern: RegExp): string | undefined {
    pattern.lastIndex = this.#at
    const found = pattern.exec(this.#text)?.[0]
    if (found === undefined || found === "") return undefined
    this.#at += found.length
    this.#line += found.split("\n").length - 1
    return found
  }
}
