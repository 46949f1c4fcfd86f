// Counts how often client ids have disconnected lately, to find clients that connect and disconnect all the time.
// Bans.ts asks it at each disconnect. The number of client ids is bounded. The client id with the oldest window is
// forgotten first.
import { evictOldest } from "../../std/BoundedMap.ts"

export interface FlappingLimits {
  /** This number of disconnects within the window counts as flapping. 0 turns the detection off. */
  readonly disconnects: number
  readonly windowMillis: number
  /** The highest number of client ids that are counted. */
  readonly tracked: number
}

export class Flapping {
  private limits: FlappingLimits
  private readonly counts = new Map<string, { since: number; count: number }>()

  constructor(limits: FlappingLimits) {
    this.limits = limits
  }

  change(limits: FlappingLimits): void {
    this.limits = limits
    if (limits.disconnects === 0) this.counts.clear()
    evictOldest(this.counts, this.limits.tracked)
  }

  /** Counts a disconnect. Returns true if there were too many, and starts again from 0. */
  disconnected(clientId: string, now: number): boolean {
    const { disconnects, windowMillis } = this.limits
    if (disconnects === 0) return false
    const known = this.counts.get(clientId)
    if (known === undefined || now - known.since >= windowMillis || now < known.since) {
      // The map is ordered by the beginning of the windows.
      this.counts.delete(clientId)
      if (disconnects === 1) return true
      this.counts.set(clientId, { since: now, count: 1 })
      evictOldest(this.counts, this.limits.tracked)
      return false
    }
    known.count++
    if (known.count < disconnects) return false
    this.counts.delete(clientId)
    return true
  }
}
