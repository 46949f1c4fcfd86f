// How long a bridge waits before it tries again. The pauses grow from `retry_min` to `retry_max` and have a random part,
// so that thousands of bridges do not come back at the same moment.

export class RetryPause {
  private last = 0

  /** Returns the next pause in ms. */
  next(
    { retryMaxMillis, retryMinMillis }: { readonly retryMinMillis: number; readonly retryMaxMillis: number }
  ): number {
    const longest = Math.max(retryMinMillis, this.last * 3)
    this.last = Math.min(retryMaxMillis, retryMinMillis + Math.random() * (longest - retryMinMillis))
    return this.last
  }

  /** A connection has worked for a while. */
  reset(): void {
    this.last = 0
  }
}
