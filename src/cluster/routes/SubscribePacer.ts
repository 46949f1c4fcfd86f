// Lets new clients subscribe in batches while many of them connect to a large cluster. All routes of a batch reach each
// peer in one frame. The SUBACK is delayed too, so the client never relies on a route that was not sent.
// Invariants: nobody waits on a quiet node or in a small cluster. Nobody waits for longer than `longestPauseMillis`.

/** A node that has been quiet serves this many clients without a pause. */
export const burstClients = 100
/** A node that needs more frames than this in a millisecond, for all peers together, is under load. */
const framesPerMilli = 0.25
/** With fewer peers, the frames cost less than the connection itself. */
const fewestPeers = 4
const longestPauseMillis = 250

/** Each node writes to each peer, so the pause grows with the square of their number. */
const pauseMillis = (peers: number): number => Math.min(longestPauseMillis, peers * peers / 2)

export class SubscribePacer {
  private waiting: Array<() => void> = []
  /** Recent clients. The number falls with the time. */
  private clients = 0
  private countedAt = 0

  /** Returns true if the client has to wait. Then `goOn` is called when its batch begins. */
  holds(goOn: () => void, peers: number, now: number): boolean {
    if (peers < fewestPeers) return false
    const left = Math.max(0, this.clients - (now - this.countedAt) * framesPerMilli / peers)
    // The count stops a little above the burst, so the pauses end soon after the load.
    this.clients = Math.min(left + 1, burstClients + 10)
    this.countedAt = now
    if (this.clients <= burstClients) return false
    if (this.waiting.push(goOn) === 1) setTimeout(this.release, pauseMillis(peers))
    return true
  }

  private readonly release = (): void => {
    const { waiting } = this
    this.waiting = []
    for (const goOn of waiting) goOn()
  }
}
