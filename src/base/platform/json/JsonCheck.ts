// Checks that a text is JSON, without making its values. Pure. It accepts the same texts as JSON.parse, up to the given
// depth, and reads each character once.
import { exactNumber, safeDigits } from "./Json.ts"

export class JsonError {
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

export const Code = {
  quote: 0x22,
  plus: 0x2b,
  comma: 0x2c,
  minus: 0x2d,
  point: 0x2e,
  zero: 0x30,
  colon: 0x3a,
  openList: 0x5b,
  backslash: 0x5c,
  closeList: 0x5d,
  e: 0x65,
  f: 0x66,
  n: 0x6e,
  t: 0x74,
  u: 0x75,
  openObject: 0x7b,
  closeObject: 0x7d
} as const

export const isSpace = (code: number): boolean => code === 0x20 || code === 0x0a || code === 0x0d || code === 0x09

const isDigit = (code: number): boolean => code >= 0x30 && code <= 0x39

const isHex = (code: number): boolean => isDigit(code) || ((code | 0x20) >= 0x61 && (code | 0x20) <= Code.f)

/** `at` is the position after the backslash. */
const isEscape = (text: string, at: number): boolean => {
  const code = text.charCodeAt(at)
  if (code === Code.quote || code === Code.backslash) return true
  if (code !== Code.u) return at < text.length && "/bfnrt".includes(text.charAt(at))
  for (let digit = 1; digit <= 4; digit++) if (!isHex(text.charCodeAt(at + digit))) return false
  return true
}

const longValue = 4096

/** Each method that returns false has set `error`. */
export class JsonCheck {
  error: JsonError | undefined = undefined
  /** False if a double does not hold one of the numbers, or if they were not looked at. */
  hasOnlyDoubles: boolean
  hasSpaces = false
  /** The end of each long value by its start, so a reader can skip it at once. */
  ends: Map<number, number> | undefined = undefined
  private readonly text: string
  private readonly deepest: number
  private at: number

  /** The check begins at `start`. */
  constructor(text: string, start: number, deepest: number, looksAtNumbers: boolean) {
    this.text = text
    this.at = start
    this.deepest = deepest
    this.hasOnlyDoubles = looksAtNumbers
    if (this.value(0) && this.next() >= 0) this.fail("expected the end of the text")
  }

  private fail(reason: string, isTooDeep = false): false {
    this.error = new JsonError(this.at, reason, isTooDeep)
    return false
  }

  /** Returns -1 at the end, because reading beyond it makes the runtimes drop their compiled code. */
  private codeAt(at: number): number {
    return at < this.text.length ? this.text.charCodeAt(at) : -1
  }

  /** Skips spaces, and returns the code of the next character. */
  private next(): number {
    let code = this.codeAt(this.at)
    while (code <= 0x20 && isSpace(code)) {
      this.hasSpaces = true
      code = this.codeAt(++this.at)
    }
    return code
  }

  private skip(code: number): boolean {
    if (this.next() !== code) return false
    this.at++
    return true
  }

  private value(depth: number): boolean {
    const code = this.next()
    if (code === Code.quote || code === Code.openList || code === Code.openObject) {
      const start = this.at
      if (code !== Code.quote && depth === this.deepest) {
        return this.fail(`it is nested deeper than ${this.deepest} levels`, true)
      }
      const isRight = code === Code.quote
        ? this.string()
        : code === Code.openList
        ? this.list(depth + 1)
        : this.object(depth + 1)
      if (this.at - start > longValue) (this.ends ??= new Map()).set(start, this.at)
      return isRight
    }
    if (isDigit(code) || code === Code.minus) return this.number()
    const word = code === Code.t ? "true" : code === Code.f ? "false" : "null"
    if (!this.text.startsWith(word, this.at)) return this.fail("expected a value")
    this.at += word.length
    return true
  }

  private digits(): boolean {
    const start = this.at
    while (isDigit(this.codeAt(this.at))) this.at++
    return this.at > start || this.fail("expected a digit")
  }

  private number(): boolean {
    const start = this.at
    if (this.codeAt(this.at) === Code.minus) this.at++
    if (this.codeAt(this.at) === Code.zero) this.at++
    else if (!this.digits()) return false
    if (this.codeAt(this.at) === Code.point) {
      this.at++
      if (!this.digits()) return false
    }
    const hasExponent = (this.codeAt(this.at) | 0x20) === Code.e
    if (hasExponent) {
      const sign = this.codeAt(++this.at)
      if (sign === Code.plus || sign === Code.minus) this.at++
      if (!this.digits()) return false
    }
    if (this.hasOnlyDoubles && (hasExponent || this.at - start > safeDigits)) {
      this.hasOnlyDoubles = typeof exactNumber(this.text.slice(start, this.at)) === "number"
    }
    return true
  }

  private string(): boolean {
    const { text } = this
    for (let at = this.at + 1; at < text.length; at++) {
      const code = text.charCodeAt(at)
      if (code !== Code.quote && code !== Code.backslash && code >= 0x20) continue
      this.at = at
      if (code === Code.quote) {
        this.at++
        return true
      }
      if (code < 0x20) return this.fail("a control character stands in a text")
      if (!isEscape(text, ++at)) return this.fail("a backslash begins no escape of JSON")
    }
    this.at = text.length
    return this.fail("expected the closing quote")
  }

  private list(depth: number): boolean {
    this.at++
    if (this.skip(Code.closeList)) return true
    do if (!this.value(depth)) return false
    while (this.skip(Code.comma))
    return this.skip(Code.closeList) || this.fail("expected a comma or ]")
  }

  private object(depth: number): boolean {
    this.at++
    if (this.skip(Code.closeObject)) return true
    do {
      if (this.next() !== Code.quote) return this.fail("expected a name in double quotes")
      if (!this.string()) return false
      if (!this.skip(Code.colon)) return this.fail("expected a colon")
      if (!this.value(depth)) return false
    } while (this.skip(Code.comma))
    return this.skip(Code.closeObject) || this.fail("expected a comma or }")
  }
}
