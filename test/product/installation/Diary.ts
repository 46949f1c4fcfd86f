// The events of a run, and its waits. A wait ends only a run that hangs, so its limit suits a very busy machine.
import { setTimeout as delay } from "node:timers/promises"

export class Diary {
  readonly lines: Array<string> = []
  /** Returns the reason why waiting is useless, if there is one. */
  private readonly trouble: () => string | undefined

  constructor(trouble: () => string | undefined) {
    this.trouble = trouble
  }

  note(event: string): void {
    this.lines.push(`ts=${new Date().toISOString()} ${event}`)
  }

  /** Also prints the event. */
  step(event: string): void {
    this.note(`STEP ${event}`)
    process.stdout.write(`${new Date().toISOString().slice(11, 19)} ${event}\n`)
  }

  /** `missing` returns what still has to happen. The limit counts from the last time that this has become less. */
  async until(
    what: string,
    missing: () => ReadonlyArray<string> | Promise<ReadonlyArray<string>>,
    { minutes = 4, pauseMillis = 1_000 } = {}
  ): Promise<void> {
    for (let least = Infinity, progressAt = 0;; await delay(pauseMillis)) {
      const trouble = this.trouble()
      if (trouble !== undefined) throw new Error(`${trouble}\nwhile waiting until ${what}`)
      const askedAt = performance.now()
      const left = await missing()
      if (left.length === 0) return
      if (left.length < least) [least, progressAt] = [left.length, performance.now()]
      if (askedAt - progressAt > minutes * 60_000) {
        throw new Error([`never happened: ${what}`, ...left.slice(0, 10)].join("\n"))
      }
    }
  }
}
