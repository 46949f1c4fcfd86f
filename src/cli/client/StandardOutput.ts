// Writes bytes to standard output, and warnings to standard error. All bytes from one turn of the event loop go out in
// one write. After `flush` the system has received everything.

/** Prints a line after the name of the command. It does nothing with --quiet. */
export type Warn = (line: string) => void

/** On a terminal, Bun's console.error would print the line in red. */
export const printError = (line: string): void => {
  process.stderr.write(`${line}\n`)
}

export class StandardOutput {
  /** True while the reader is slower than the messages. `onDrain` follows. */
  isFull = false
  private waiting: Array<string> = []
  /** How many writes the system has not accepted completely. */
  private open = 0
  private onWritten: () => void = () => {}

  constructor(handlers: { readonly onDrain: () => void; readonly onClosed: () => void }) {
    process.stdout.on("error", handlers.onClosed)
    process.stdout.on("drain", () => {
      this.isFull = false
      handlers.onDrain()
    })
  }

  /** `text` holds a byte in each character (latin1). */
  write(text: string): void {
    if (this.waiting.push(text) === 1) queueMicrotask(() => this.send())
  }

  /** Bun calls the callback of an empty write before earlier writes are done, so this counts them. */
  async flush(): Promise<void> {
    this.send()
    if (this.open > 0) await new Promise<void>((resolve) => this.onWritten = resolve)
  }

  private send(): void {
    if (this.waiting.length === 0) return
    const bytes = Buffer.from(this.waiting.join(""), "latin1")
    this.waiting = []
    this.open++
    const isTaken = process.stdout.write(bytes, () => {
      if (--this.open === 0) this.onWritten()
    })
    if (!isTaken) this.isFull = true
  }
}
