// Time limits that let a slow transfer finish, and still end a silent or trickling one. All times are in ms.
// docs/reference/limits.md lists where they apply.

/** A transfer below this rate counts as stalled, so a peer cannot hold a socket for ever by trickling bytes. */
export const minimumBytesPerSecond = 1_000

export const millisAtMinimumRate = (bytes: number): number => bytes * 1_000 / minimumBytesPerSecond

/**
 * Returns the deadline after these bytes have arrived. Each byte earns its time at the minimum rate, but no more than
 * `silenceMillis` can be saved up.
 */
export const deadlineAfter = (bytes: number, deadline: number, now: number, silenceMillis: number): number =>
  Math.max(deadline, Math.min(deadline + millisAtMinimumRate(bytes), now + silenceMillis))

/** The link may become slower by this factor from one request to the next. */
const slowdown = 4
/** Buffers and the bursts of a traffic shaper let a short request look faster than its link. */
const longestFactor = 4

/**
 * Gives a request the time for its upload. A sender cannot watch that progress, because the kernel and proxies take
 * megabytes at once. So the time follows from the size, at a rate that earlier requests to the same server have reached.
 * The first request, and the one after a time-out, get their time at the minimum rate.
 */
export class UploadTimes {
  private bytes = 0
  private millis = 0

  millisFor(bytes: number): number {
    const slowest = millisAtMinimumRate(bytes)
    if (bytes > this.bytes * longestFactor) return Math.ceil(slowest)
    return Math.ceil(Math.min(slowest, slowdown * this.millis * bytes / Math.max(1, this.bytes)))
  }

  /** Short requests say little about the rate, so the largest recent one counts. */
  completed(bytes: number, millis: number): void {
    if (bytes * 2 < this.bytes) return
    this.bytes = bytes
    this.millis = millis
  }

  timedOut(): void {
    this.bytes = 0
  }
}
