// The slow path of `readJson`, for texts with long numbers or with a fault. Pure. Invariant: it accepts the same texts as
// JSON.parse, up to the given depth.
import { exactNumber, type Json } from "./Json.ts"

export class JsonFault {
  /** Counted in characters from 0. */
  readonly at: number
  /** Says what is wrong, without quoting the text. */
  readonly reason: string
  /** True if the text is nested too deeply. It may be JSON all the same. */
  readonly isTooDeep: boolean

  constructor(at: number, reason: string, isTooDeep = false) {
    this.at = at
    this.reason = reason
    this.isTooDeep = isTooDeep
  }

  /** The reason and the position, counted from 1. */
  get message(): string {
    return `${this.reason} at character ${this.at + 1}`
  }
}

const number = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?/y
const escape = /["\\/bfnrt]|u[\da-fA-F]{4}/y

/** Each method that returns undefined has set `fault`. */
export class ExactReader {
  private readonly text: string
  private readonly deepest: number
  private at: number
  private fault: JsonFault | undefined

  constructor(text: string, start: number, deepest: number) {
    this.text = text
    this.at = start
    this.deepest = deepest
  }

  read(): Json | JsonFault {
    const value = this.value(0)
    if (value !== undefined && this.next() !== "") this.fail("expected the end of the text")
    return this.fault ?? value ?? null
  }

  private fail(reason: string, isTooDeep = false): undefined {
    this.fault = new JsonFault(this.at, reason, isTooDeep)
    return undefined
  }

  /** Skips spaces. Returns the next character, or "" at the end. */
  private next(): string {
    for (;; this.at++) {
      const character = this.text.charAt(this.at)
      if (character !== " " && character !== "\n" && character !== "\r" && character !== "\t") return character
    }
  }

  private skip(character: string): boolean {
    if (this.next() !== character) return false
    this.at++
    return true
  }

  private value(depth: number): Json | undefined {
    const character = this.next()
    if (character === `"`) return this.string()
    if (character === "t") return this.word("true", true)
    if (character === "f") return this.word("false", false)
    if (character === "n") return this.word("null", null)
    if (character === "[" || character === "{") {
      if (depth === this.deepest) return this.fail(`it is nested deeper than ${this.deepest} levels`, true)
      this.at++
      return character === "[" ? this.list(depth + 1) : this.object(depth + 1)
    }
    const start = number.lastIndex = this.at
    if (!number.test(this.text)) return this.fail("expected a value")
    this.at = number.lastIndex
    return exactNumber(this.text.slice(start, this.at))
  }

  private word(word: string, value: Json): Json | undefined {
    if (!this.text.startsWith(word, this.at)) return this.fail("expected a value")
    this.at += word.length
    return value
  }

  private string(): string | undefined {
    const { text } = this
    const start = this.at++
    let hasEscapes = false
    for (; this.at < text.length; this.at++) {
      const code = text.charCodeAt(this.at)
      if (code === 0x22) {
        this.at++
        return hasEscapes ? JSON.parse(text.slice(start, this.at)) as string : text.slice(start + 1, this.at - 1)
      }
      if (code < 0x20) return this.fail("a control character stands in a text")
      if (code !== 0x5c) continue
      escape.lastIndex = this.at + 1
      if (!escape.test(text)) return this.fail("a backslash begins no escape of JSON")
      hasEscapes = true
      this.at++
    }
    return this.fail("expected the closing quote")
  }

  private list(depth: number): Json | undefined {
    const list: Array<Json> = []
    if (this.skip("]")) return list
    do {
      const value = this.value(depth)
      if (value === undefined) return undefined
      list.push(value)
    } while (this.skip(","))
    return this.skip("]") ? list : this.fail("expected a comma or ]")
  }

  private object(depth: number): Json | undefined {
    const object: { [name: string]: Json } = {}
    if (this.skip("}")) return object
    do {
      const name = this.next() === `"` ? this.string() : this.fail("expected a name in double quotes")
      if (name === undefined) return undefined
      const value = this.skip(":") ? this.value(depth) : this.fail("expected a colon")
      if (value === undefined) return undefined
      if (name !== "__proto__") object[name] = value
      else Object.defineProperty(object, name, { value, enumerable: true, writable: true, configurable: true })
    } while (this.skip(","))
    return this.skip("}") ? object : this.fail("expected a comma or }")
  }
}
