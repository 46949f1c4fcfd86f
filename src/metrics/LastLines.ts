// The last warnings and errors of the log, for `emqttd ctl diagnostics`. EventLog adds each line that it writes.
// Invariant: there are at most `capacity` lines, and EventLog limits the length of their fields.

export interface KeptLine {
  /** A time of the broker's clock. */
  readonly at: number
  readonly level: string
  readonly message: string
  readonly fields: Readonly<Record<string, string | number | boolean | undefined>>
}

const capacity = 200

export class LastLines {
  private readonly lines: Array<KeptLine> = []

  add(line: KeptLine): void {
    this.lines.push(line)
    if (this.lines.length > capacity) this.lines.shift()
  }

  /** The oldest line comes first. */
  get all(): ReadonlyArray<KeptLine> {
    return this.lines
  }
}
