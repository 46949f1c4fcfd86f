// The events of a run, and its waits. A wait ends only a run that hangs, so its limit suits a very busy machine.
import { eventually } from "../../support/eventually.ts"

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

  /** `missing` returns what still has to happen. */
  async until(
    what: string,
    missing: () => ReadonlyArray<string> | Promise<ReadonlyArray<string>>,
    { minutes = 4, pauseMillis = 1_000 } = {}
  ): Promise<void> {
    let left: ReadonlyArray<string> = []
    const holds = async () => {
      const trouble = this.trouble()
      if (trouble !== undefined) throw new Error(trouble)
      left = await missing()
      return left.length === 0
    }
    await eventually(what, holds, { patienceMillis: minutes * 60_000, pauseMillis }).catch((error) => {
      throw new Error(`${error.message}\n${left.slice(0, 10).join("\n")}`, { cause: error })
    })
  }
}
