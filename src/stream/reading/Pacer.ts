// Lets many readers go on a few at a time, with a look at the sockets in between. One message may wake thousands of them.
import { setImmediate } from "node:timers"
import { Effect } from "effect"

const stepsAtOnce = 64

export class Pacer {
  private readonly waiting = new Set<() => void>()

  /** Never runs `step` within this call. */
  soon(step: () => void): void {
    if (this.waiting.size === 0) setImmediate(() => this.run())
    this.waiting.add(step)
  }

  readonly turn = Effect.callback<void>((resume) => this.soon(() => resume(Effect.void)))

  private run(): void {
    const steps: Array<() => void> = []
    for (const step of this.waiting) if (this.waiting.delete(step) && steps.push(step) === stepsAtOnce) break
    if (this.waiting.size > 0) setImmediate(() => this.run())
    for (const step of steps) step()
  }
}
