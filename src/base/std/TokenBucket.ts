// Limits a rate but allows bursts. The bucket fills evenly up to its capacity, and each action takes tokens from it.
// Plain numbers without a timer.
// Invariant: the tokens taken in a period never exceed this sum: the capacity, the refill, and the debt of one call.

/**
 * The longest clock tick, in seconds. A waiting client is woken at a tick, so the bucket must have room for the tokens
 * of one tick.
 */
const minSeconds = 0.2

export class TokenBucket {
  readonly perSecond: number
  readonly capacity: number
  private readonly burst: number
  private tokens: number
  private at: number

  /**
   * `burst` is the number of tokens that may be taken at once after a pause. 0: the tokens of one second. The capacity
   * is at least the tokens of a fifth of a second.
   */
  constructor(perSecond: number, burst: number, now: number) {
    this.perSecond = perSecond
    this.burst = burst
    this.capacity = Math.max(1, perSecond * minSeconds, burst === 0 ? perSecond : burst)
    this.tokens = this.capacity
    this.at = now
  }

  /**
   * Takes `count` tokens if there is at least one. The balance may become negative. Returns false if there was none,
   * and takes nothing then.
   */
  take(count: number, now: number): boolean {
    this.fill(now)
    // Rounding makes the sum of many short periods a little too small.
    if (this.tokens < 1 - 1e-9) return false
    this.tokens -= count
    return true
  }

  /** Takes the tokens even if there are none. The balance becomes negative. */
  owe(count: number, now: number): void {
    this.fill(now)
    this.tokens -= count
  }

  /** Returns the time until there is a token again, in ms. 0: there is one. */
  waitMillis(now: number): number {
    this.fill(now)
    return this.tokens >= 1 - 1e-9 ? 0 : (1 - this.tokens) / this.perSecond * 1000
  }

  isFull(now: number): boolean {
    this.fill(now)
    return this.tokens >= this.capacity
  }

  /** Returns true if the bucket was made with these numbers. */
  sets(perSecond: number, burst: number): boolean {
    return this.perSecond === perSecond && this.burst === burst
  }

  private fill(now: number): void {
    // If the clock was set back, no tokens are added or removed.
    if (now > this.at) this.tokens = Math.min(this.capacity, this.tokens + (now - this.at) / 1000 * this.perSecond)
    this.at = now
  }
}
