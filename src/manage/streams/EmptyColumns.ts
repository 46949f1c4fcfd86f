// Finds the columns without any value in an exported table, while its bytes pass in parts of any size.
import { FieldTable, type TableStyle } from "./fieldTable.ts"

const [quote, lineFeed] = [0x22, 0x0a]

export class EmptyColumns {
  /** The names by their positions in a row. The time has position 0. */
  private readonly empty: Map<number, string>
  private readonly separator: number
  private position = 0
  private isHead = true
  private isQuoted = false

  constructor(names: ReadonlyArray<string>, { decimal, separator }: TableStyle) {
    this.empty = new Map(names.map((name, at) => [at + 1, name]))
    this.separator = new FieldTable({ decimal, separator }).separator.charCodeAt(0)
  }

  get names(): ReadonlyArray<string> {
    return [...this.empty.values()]
  }

  read(part: Uint8Array): void {
    for (let at = 0; at < part.length && this.empty.size > 0; at++) {
      const byte = part[at]
      if (byte === quote) this.isQuoted = !this.isQuoted
      else if (!this.isQuoted && byte === this.separator) this.position++
      else if (!this.isQuoted && byte === lineFeed) [this.position, this.isHead] = [0, false]
      else if (!this.isHead) this.empty.delete(this.position)
    }
  }
}
