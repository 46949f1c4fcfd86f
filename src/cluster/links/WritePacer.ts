// Lets routes and claims leave in batches while many clients connect. Each subscription is a frame for every peer, and
// each write wakes a process, which costs far more than the frame itself. Links.ts owns it.
// Invariants: a node with few such frames writes them at once. No frame waits for longer than `longestPauseMillis`,
// and a link keeps the order of its frames.
import { FrameKind } from "../Bus.ts"

/** A node that has been quiet makes this many writes for each peer without a pause. */
export const burstWrites = 200
/** A node that needs more writes than this in a millisecond, for all peers together, is under load. */
const writesPerMilli = 0.25
/** The pause grows with the number of peers. So more peers do not cause more writes. */
const pauseMillisPerPeer = 1
const longestPauseMillis = 25

/** All other frames leave at the end of their turn, and take the waiting frames of their link along. */
export const mayWait = (kind: number): boolean =>
  kind === FrameKind.RoutesDelta || kind === FrameKind.Claim || kind === FrameKind.ClaimResponse ||
  kind === FrameKind.Release

export class WritePacer<Link> {
  private readonly write: (link: Link) => void
  private readonly waiting = new Set<Link>()
  /** Recent writes. The number falls by `writesPerMilli`. */
  private writes = 0
  private countedAt = 0

  constructor(write: (link: Link) => void) {
    this.write = write
  }

  /** The link has a frame that may wait. Calls `write` at once, or after a pause. */
  request(link: Link, peers: number, now: number): void {
    if (this.waiting.has(link)) return
    const burst = burstWrites * peers
    const left = Math.max(0, this.writes - (now - this.countedAt) * writesPerMilli)
    // The count stops a little above the burst, so the pauses end soon after the load.
    this.writes = Math.min(left + 1, burst + burstWrites / 2)
    this.countedAt = now
    if (this.writes <= burst) return this.write(link)
    if (this.waiting.size === 0) setTimeout(this.release, Math.min(longestPauseMillis, peers * pauseMillisPerPeer))
    this.waiting.add(link)
  }

  private readonly release = (): void => {
    for (const link of this.waiting) this.write(link)
    this.waiting.clear()
  }
}
