// Ends the calls of asynchronous hooks that wait too long. The time in which other calls keep the thread busy hardly
// counts. Otherwise a publisher could make the calls of others late with messages that take long to check.

const tickMillis = 2
/** A longer time between two ticks means that the thread was busy. It counts as one millisecond. */
const longestTickMillis = 5

interface Awaited {
  readonly dueAt: number
  readonly onLate: () => void
}

export class TimeLimit {
  /** Called every few milliseconds while calls wait and the thread is not blocked. */
  onTick: (() => void) | undefined
  private readonly millis: number
  /** The first call is the next one that is due. */
  private readonly calls = new Set<Awaited>()
  private waited = 0
  private tickedAt = 0
  private timer: ReturnType<typeof setInterval> | undefined

  constructor(millis: number) {
    this.millis = millis
  }

  /** Returns a function that stops the wait. */
  start(onLate: () => void): () => void {
    if (this.timer === undefined) {
      this.tickedAt = performance.now()
      this.timer = setInterval(() => this.tick(), tickMillis)
    }
    const call = { dueAt: this.waited + longestTickMillis + this.millis, onLate }
    this.calls.add(call)
    return () => void this.calls.delete(call)
  }

  private tick(): void {
    const now = performance.now()
    const passed = now - this.tickedAt
    this.tickedAt = now
    this.waited += passed <= longestTickMillis ? passed : 1
    this.onTick?.()
    for (const call of this.calls) {
      if (call.dueAt > this.waited) return
      this.calls.delete(call)
      call.onLate()
    }
    clearInterval(this.timer)
    this.timer = undefined
  }
}
