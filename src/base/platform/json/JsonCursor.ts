// Reads or skips the values of a text that JsonCheck has accepted. Pure.
import { exactNumber, type Json } from "./Json.ts"
import { Code, isSpace } from "./JsonCheck.ts"

/** Makes "__proto__" a key like any other. */
export const setKey = (object: { [name: string]: Json }, name: string, value: Json): void => {
  if (name !== "__proto__") object[name] = value
  else Object.defineProperty(object, name, { value, enumerable: true, writable: true, configurable: true })
}

const isOpening = (code: number): boolean => code === Code.openList || code === Code.openObject
const isClosing = (code: number): boolean => code === Code.closeList || code === Code.closeObject

export class JsonCursor {
  readonly text: string
  at: number

  constructor(text: string, at: number) {
    this.text = text
    this.at = at
  }

  /** Skips spaces, commas and colons. Returns the code of the next character. */
  next(): number {
    for (;; this.at++) {
      const code = this.text.charCodeAt(this.at)
      if (code !== Code.comma && code !== Code.colon && !isSpace(code)) return code
    }
  }

  /** Returns true if the list or object has another part. Otherwise it skips the closing bracket. */
  hasPart(): boolean {
    if (!isClosing(this.next())) return true
    this.at++
    return false
  }

  /** Returns true if the string has escapes. */
  private skipString(): boolean {
    const { text } = this
    let hasEscapes = false
    let at = this.at + 1
    for (let code = text.charCodeAt(at); code !== Code.quote; code = text.charCodeAt(++at)) {
      if (code !== Code.backslash) continue
      hasEscapes = true
      at++
    }
    this.at = at + 1
    return hasEscapes
  }

  /** Skips a number, true, false or null. */
  private skipWord(): void {
    for (const { text } = this; this.at < text.length; this.at++) {
      const code = text.charCodeAt(this.at)
      if (code === Code.comma || code <= 0x20 || isClosing(code)) return
    }
  }

  skipValue(): void {
    const first = this.next()
    if (first !== Code.quote && !isOpening(first)) return this.skipWord()
    let depth = 0
    do {
      const code = this.text.charCodeAt(this.at)
      if (code === Code.quote) this.skipString()
      else this.at++
      if (isOpening(code)) depth++
      else if (isClosing(code)) depth--
    } while (depth > 0)
  }

  string(): string {
    const start = this.at
    return this.skipString()
      ? JSON.parse(this.text.slice(start, this.at)) as string
      : this.text.slice(start + 1, this.at - 1)
  }

  value(): Json {
    const code = this.next()
    if (code === Code.quote) return this.string()
    const start = this.at
    if (!isOpening(code)) {
      this.skipWord()
      if (code === Code.t || code === Code.f) return code === Code.t
      return code === Code.n ? null : exactNumber(this.text.slice(start, this.at))
    }
    this.at++
    if (code === Code.openList) {
      const list: Array<Json> = []
      while (this.hasPart()) list.push(this.value())
      return list
    }
    const object: { [name: string]: Json } = {}
    while (this.hasPart()) setKey(object, this.string(), this.value())
    return object
  }

  /** Returns the text up to `end` without the spaces between its values. */
  compacted(end: number): string {
    const { text } = this
    let compact = ""
    let from = this.at
    while (this.at < end) {
      const code = text.charCodeAt(this.at)
      if (code === Code.quote) this.skipString()
      else if (code > 0x20) this.at++
      else {
        if (this.at > from) compact += text.slice(from, this.at)
        from = ++this.at
      }
    }
    return compact + text.slice(from, end)
  }
}
