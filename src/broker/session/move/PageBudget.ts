// A counting semaphore for the memory of the pages that moving sessions have on their way. Plain state.
// Invariant: requests are granted in their order, and the granted ones take at most the budget together.

interface Request {
  readonly bytes: number
  readonly onGranted: () => void
}

/** Gives the bytes back, or withdraws a request that still waits. A second call does nothing. */
export type Release = () => void

export class PageBudget {
  private readonly limit: number
  private used = 0
  private readonly waiting = new Set<Request>()
  private readonly granted = new Set<Request>()

  constructor(limit: number) {
    this.limit = limit
  }

  /** `onGranted` may run at once. A request for no bytes never waits, and one above the budget gets all of it. */
  request(bytes: number, onGranted: () => void): Release {
    const request = { bytes: Math.min(bytes, this.limit), onGranted }
    if (bytes === 0) onGranted()
    else this.waiting.add(request)
    this.grant()
    return () => {
      this.waiting.delete(request)
      if (this.granted.delete(request)) this.used -= request.bytes
      this.grant()
    }
  }

  private grant(): void {
    for (const request of this.waiting) {
      if (this.used + request.bytes > this.limit) return
      this.waiting.delete(request)
      this.granted.add(request)
      this.used += request.bytes
      request.onGranted()
    }
  }
}
