// Thousands of waiting requests can end at once. So each caller ends only a few in one round of the event loop.
import { setImmediate } from "node:timers"

/** A response takes about 0.2 ms. */
const endsAtOnce = 16

export class Turns {
  private readonly waiting = new Map<string, Array<() => void>>()

  /** Returns undefined if the caller may go on at once. */
  of(caller: string): Promise<void> | undefined {
    const waiting = this.waiting.get(caller)
    if (waiting !== undefined) return new Promise((resolve) => waiting.push(resolve))
    const next: Array<() => void> = []
    const run = (): void => {
      for (const resolve of next.splice(0, endsAtOnce)) resolve()
      if (next.length > 0) setImmediate(run)
      else this.waiting.delete(caller)
    }
    this.waiting.set(caller, next)
    setImmediate(run)
    return undefined
  }
}
