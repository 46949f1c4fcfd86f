// Lets new clients go on in batches while many of them connect to a large cluster. One pacer holds CONNECT packets, and
// one holds first SUBSCRIBE packets. All claims and routes of a batch reach each peer in one write, and all nodes begin
// their batches on the same beat.
// Nobody waits on a quiet node or in a small cluster. Nobody waits for longer than one beat.
import { untilBeat } from "../../base/otp/beats.ts"
import { tickMillisAt } from "../../config/crowding.ts"

/** A node that has been quiet serves this many clients without a pause. */
export const burstClients = 100
/** A batch of this size does not wait for its beat, because a larger one would save almost nothing. */
export const fullBatch = 500
/** A node that needs more frames than this in a millisecond, for all peers together, is under load. */
const framesPerMilli = 0.25
/** With fewer peers, the frames cost less than the connection itself. */
const fewestPeers = 4
const usualBeatMillis = 200

export class ClientPacer {
  private readonly slowdown: number
  private readonly longestBeatMillis: number
  private readonly waiting: Array<() => void> = []
  private timer: ReturnType<typeof setTimeout> | undefined = undefined
  /** Recent clients, each multiplied by the slowdown. The number falls with the time. */
  private clients = 0
  private countedAt = 0

  /** Crowded workers (config/crowding.ts) are under load sooner, and their beat takes this number of their ticks. */
  constructor(slowdown = 1, ticks = 1) {
    this.slowdown = slowdown
    this.longestBeatMillis = Math.max(usualBeatMillis, ticks * tickMillisAt(slowdown))
  }

  /** Returns true if the client has to wait. Then `resume` is called when its batch begins. */
  holds(resume: () => void, peers: number, now: number): boolean {
    if (peers < fewestPeers) return false
    const left = Math.max(0, this.clients - (now - this.countedAt) * framesPerMilli / peers)
    // The count stops a little above the burst, so the pauses end soon after the load.
    this.clients = Math.min(left + this.slowdown, burstClients + 10)
    this.countedAt = now
    if (this.clients <= burstClients) return false
    if (this.waiting.length === fullBatch) this.release()
    if (this.waiting.push(resume) === 1) this.timer = setTimeout(this.release, untilBeat(now, this.beatMillis(peers)))
    return true
  }

  /** Each node writes to each peer, so the beat grows with the square of their number. */
  private beatMillis(peers: number): number {
    const millis = Math.ceil(peers * peers / 2)
    return millis < usualBeatMillis ? millis : this.longestBeatMillis
  }

  private readonly release = (): void => {
    clearTimeout(this.timer)
    for (const resume of this.waiting.splice(0)) resume()
  }
}
