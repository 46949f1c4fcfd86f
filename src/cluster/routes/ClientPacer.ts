// Lets new clients go on in batches while many of them connect to a large cluster. One pacer holds CONNECT packets, and
// one holds first SUBSCRIBE packets. All claims and routes of a batch reach each peer in one write, and all nodes begin
// their batches on the same beat. The SUBACK is delayed too, so the client never relies on a route that was not sent.
// Invariants: nobody waits on a quiet node or in a small cluster. Nobody waits for longer than one beat.
import { untilBeat } from "../../otp/beats.ts"

/** A node that has been quiet serves this many clients without a pause. */
export const burstClients = 100
/** A batch of this size does not wait for its beat, because a larger one would save almost nothing. */
export const fullBatch = 500
/** A node that needs more frames than this in a millisecond, for all peers together, is under load. */
const framesPerMilli = 0.25
/** With fewer peers, the frames cost less than the connection itself. */
const fewestPeers = 4
const longestBeatMillis = 200

/** Each node writes to each peer, so the beat grows with the square of their number. */
const beatMillis = (peers: number): number => Math.min(longestBeatMillis, Math.ceil(peers * peers / 2))

export class ClientPacer {
  private waiting: Array<() => void> = []
  private timer: ReturnType<typeof setTimeout> | undefined = undefined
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
    if (this.waiting.length === fullBatch) this.release()
    if (this.waiting.push(goOn) === 1) this.timer = setTimeout(this.release, untilBeat(now, beatMillis(peers)))
    return true
  }

  private readonly release = (): void => {
    const { waiting } = this
    this.waiting = []
    clearTimeout(this.timer)
    for (const goOn of waiting) goOn()
  }
}
