// A rate limiter with fixed windows: the output to a remote broker that accepts a limited number of PUBLISH packets and
// bytes a second. Above that, the session keeps its messages as if the socket were full (backpressure). The remote
// broker never gets more than its rate, measured over a tenth of a second. After a large packet, the pause is its size
// divided by the byte rate.
import { Outlet, type OutletSocket } from "../../broker/session/outgoing/Outlet.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import { PacketType } from "../../mqtt/Packet.ts"
import type { RemoteLimits } from "./settings/remoteLimits.ts"

const sliceMillis = 100

export class PacedOutlet extends Outlet {
  private readonly perSlice: number
  private readonly bytesPerMilli: number
  private readonly clock: { readonly now: number }
  private readonly pausing: (until: number) => void
  private sliceEndsAt = 0
  private left: number
  /** The time that the bytes of this slice need, in ms. */
  private usedMillis = 0

  /**
   * `pausing` gets the time at which the next message may be sent. The owner of the outlet calls `resume` at that time.
   */
  constructor(
    socket: OutletSocket,
    { arena, counters, memory, scheduler }: Parts<"arena" | "counters" | "memory" | "scheduler">,
    highWatermark: number,
    { maxByteRate, maxPublishRate }: RemoteLimits,
    pausing: (until: number) => void
  ) {
    super(socket, scheduler, arena, counters, highWatermark, memory)
    this.perSlice = Math.max(1, Math.floor(maxPublishRate * sliceMillis / 1000))
    this.bytesPerMilli = maxByteRate / 1000
    this.left = this.perSlice
    this.clock = scheduler
    this.pausing = pausing
  }

  override append(buffer: Buffer, start: number, end: number): void {
    super.append(buffer, start, end)
    if ((buffer[start] ?? 0) >> 4 !== PacketType.Publish) return
    const { now } = this.clock
    if (now >= this.sliceEndsAt) {
      this.sliceEndsAt = now + sliceMillis
      this.left = this.perSlice
      this.usedMillis = 0
    }
    this.usedMillis += (end - start) / this.bytesPerMilli
    if (--this.left > 0 && this.usedMillis < sliceMillis) return
    this.left = 0
    this.sliceEndsAt += Math.max(0, this.usedMillis - sliceMillis)
    this.usedMillis = Math.min(this.usedMillis, sliceMillis)
    this.congested = true
    this.pausing(this.sliceEndsAt)
  }

  override flush(): void {
    super.flush()
    if (this.isPaused) this.congested = true
  }

  override drained(): void {
    super.drained()
    if (this.isPaused) this.congested = true
  }

  get isPaused(): boolean {
    return this.left <= 0 && this.clock.now < this.sliceEndsAt
  }

  /** The pause is over. */
  resume(): void {
    if (!this.isPaused) this.remeasure()
  }
}
