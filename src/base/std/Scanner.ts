// A cursor in a text that knows its line. The recursive descent parsers extend it. Pure.

export class Scanner {
  readonly text: string
  at = 0
  line = 1
  /** Counts the work, so that tests can check that it grows linearly with the length of the text. */
  steps = 0

  constructor(text: string) {
    this.text = text
  }

  get done(): boolean {
    return this.at >= this.text.length
  }

  peek(ahead = 0): string {
    return this.text[this.at + ahead] ?? ""
  }

  startsWith(part: string): boolean {
    return this.text.startsWith(part, this.at)
  }

  advance(count = 1): void {
    for (let i = 0; i < count && this.at < this.text.length; i++, this.at++, this.steps++) {
      if (this.text[this.at] === "\n") this.line++
    }
  }

  /** Reads one character, or "" at the end. */
  next(): string {
    const character = this.peek()
    this.advance()
    return character
  }

  /** Skips `part` if it comes next. */
  take(part: string): boolean {
    const isNext = this.startsWith(part)
    if (isNext) this.advance(part.length)
    return isNext
  }

  /** Skips a match of `pattern`, which must be sticky. */
  exec(pattern: RegExp): RegExpExecArray | undefined {
    pattern.lastIndex = this.at
    const found = pattern.exec(this.text) ?? undefined
    if (found !== undefined) this.advance(found[0].length)
    return found
  }

  match(pattern: RegExp): string | undefined {
    return this.exec(pattern)?.[0]
  }

  /** Skips all characters that are in `set`, and returns their number. */
  skip(set: string): number {
    const start = this.at
    while (this.at < this.text.length && set.includes(this.peek())) this.advance()
    return this.at - start
  }

  /** Skips all characters that are not in `set`. */
  skipUntil(set: string): void {
    while (this.at < this.text.length && !set.includes(this.peek())) this.advance()
  }

  /** Skips to the end of this line. */
  skipLine(): void {
    const end = this.text.indexOf("\n", this.at)
    const next = end === -1 ? this.text.length : end
    this.steps += next - this.at
    this.at = next
  }
}
