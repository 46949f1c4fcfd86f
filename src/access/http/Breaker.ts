// A circuit breaker: it stops requests to a back end that does not respond. After `failures` failures in a row, nothing
// is sent for `restMillis`. Then one request is tried, and when it gets a response all others follow. The log gets one
// line when the requests stop and one when they start again.

export interface BreakerOptions {
  /** Failures in a row. 0 turns the breaker off. */
  readonly failures: number
  readonly restMillis: number
  readonly onOpen: (reason: string) => void
  readonly onClose: () => void
}

export class Breaker {
  private readonly options: BreakerOptions
  private failed = 0
  private openUntil = -Infinity
  private isOpen = false
  private probing = false

  constructor(options: BreakerOptions) {
    this.options = options
  }

  /**
   * Says whether a request may be made now. If so, the caller has to call `succeeded`, `failedWith` or `abandoned`
   * afterwards.
   */
  admits(now: number): boolean {
    if (!this.isOpen) return true
    if (now < this.openUntil || this.probing) return false
    this.probing = true
    return true
  }

  succeeded(): void {
    this.probing = false
    this.failed = 0
    if (!this.isOpen) return
    this.isOpen = false
    this.options.onClose()
  }

  /** `reason` is for the operator and contains no secrets. */
  failedWith(reason: string, now: number): void {
    this.probing = false
    this.failed++
    const { failures, onOpen, restMillis } = this.options
    if (failures === 0 || this.failed < failures) return
    this.openUntil = now + restMillis
    if (this.isOpen) return
    this.isOpen = true
    onOpen(reason)
  }

  /** The caller stopped waiting, so there is no response to count. */
  abandoned(): void {
    this.probing = false
  }
}
