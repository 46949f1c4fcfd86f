// A counting semaphore for the memory of the pages that moving sessions have on their way. Plain state.
// Invariant: requests are granted in their order, and the granted ones take at most the budget together.
import { collectAll, heapBytes } from "../../../base/platform/collectGarbage.ts"
import type { Collector } from "../outgoing/QueuedMemory.ts"

const garbageBytes = 8 * 2 ** 20
/** The collection of a larger heap would stop all clients for too long. It runs only near the memory watermark. */
const smallHeapBytes = 96 * 2 ** 20

interface Request {
  readonly bytes: number
  readonly onGranted: () => void
}

/** Gives the bytes back, or withdraws a request that still waits. A second call does nothing. */
export type Release = () => void

export class PageBudget {
  private readonly limit: number
  private readonly collector: Collector | undefined
  private used = 0
  private garbage = 0
  private readonly waiting = new Set<Request>()
  private readonly granted = new Set<Request>()

  constructor(limit: number, collector?: Collector) {
    this.limit = limit
    this.collector = collector
  }

  /** `onGranted` may run at once. A request for no bytes never waits, and one above the budget gets all of it. */
  request(bytes: number, onGranted: () => void): Release {
    const request = { bytes: Math.min(bytes, this.limit), onGranted }
    if (bytes === 0) onGranted()
    else this.waiting.add(request)
    this.grant()
    return () => {
      this.waiting.delete(request)
      if (this.granted.delete(request)) this.onReleased(request.bytes)
      this.grant()
    }
  }

  /** A page that has passed is garbage, which Bun would keep until its heap has grown severalfold. */
  private onReleased(bytes: number): void {
    this.used -= bytes
    this.garbage += bytes
    if (this.garbage < garbageBytes) return
    this.garbage = 0
    if (heapBytes() < smallHeapBytes) collectAll()
    else this.collector?.check()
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
