// Writes bytes to standard output, and warnings to standard error. All bytes from one turn of the event loop go out in
// one write. After `flush` the system has received everything.
import { errorCode, errorMessage } from "../std/errors.ts"

/** Prints a line after the name of the command. It does nothing with --quiet. */
export type Warn = (line: string) => void

/** On a terminal, Bun's console.error would print the line in red. */
export const printError = (line: string): void => {
  process.stderr.write(`${line}\n`)
}

/** Prints the error of standard output, and returns the exit code. A reader that has left, such as `head`, is no error. */
export const outputFailed = (error: unknown): number => {
  if (errorCode(error) === "EPIPE") return 0
  printError(`emqttd: cannot write to standard output: ${errorMessage(error)}`)
  return 74
}

export class StandardOutput {
  /** True while the reader is slower than the messages. `onDrain` follows. */
  isFull = false
  /** Set when a write has failed. Nothing is written from then on. */
  exitCode: number | undefined
  private waiting: Array<string> = []
  private actions: Array<() => void> = []
  private isDue = false
  /** Resolves when the system has accepted all writes so far, or one has failed. */
  private written: Promise<unknown> = Promise.resolve()
  private readonly onClosed: () => void

  constructor(handlers: { readonly onDrain: () => void; readonly onClosed: () => void }) {
    this.onClosed = handlers.onClosed
    process.stdout.on("error", this.fail)
    process.stdout.on("drain", () => {
      this.isFull = false
      handlers.onDrain()
    })
  }

  /** `text` holds a byte in each character (latin1). */
  write(text: string): void {
    this.waiting.push(text)
    this.sendSoon()
  }

  /** Runs the action when the system has all text up to the end of this turn. After a failure it never runs. */
  whenWritten(action: () => void): void {
    this.actions.push(action)
    this.sendSoon()
  }

  async flush(): Promise<void> {
    this.send()
    await this.written
  }

  private sendSoon(): void {
    if (!this.isDue) queueMicrotask(() => this.send())
    this.isDue = true
  }

  private send(): void {
    const { actions, waiting, written } = this
    this.waiting = []
    this.actions = []
    this.isDue = false
    const bytes = Buffer.from(waiting.join(""), "latin1")
    // Bun calls the callback of an empty write before earlier writes are done.
    const write = bytes.length === 0 || this.exitCode !== undefined
      ? undefined
      : new Promise<void>((resolve, reject) => {
        if (!process.stdout.write(bytes, (error) => error ? reject(error) : resolve())) this.isFull = true
      }).catch(this.fail)
    this.written = Promise.all([written, write]).then(() => {
      if (this.exitCode === undefined) { for (const action of actions) action() }
    })
  }

  private readonly fail = (error: unknown): void => {
    if (this.exitCode !== undefined) return
    this.exitCode = outputFailed(error)
    this.onClosed()
  }
}
