// The output to a peer that accepts a limited number of PUBLISH packets a second. Above that, the session keeps its
// messages as if the socket were full.
// Invariant: the peer never gets more than its rate, measured over a tenth of a second.
import { type Arena, Outlet, type OutletSocket } from "../session/outgoing/Outlet.ts"
import type { ConnectionServices } from "../connection/ConnectionServices.ts"
import { PacketType } from "../mqtt/Packet.ts"

const sliceMillis = 100

export class PacedOutlet extends Outlet {
  private readonly perSlice: number
  private readonly clock: { readonly now: number }
  private readonly pausing: (until: number) => void
  private sliceEndsAt = 0
  private left: number

  /**
   * `pausing` gets the time at which the next message may be sent. The owner of the outlet calls `goOn` at that time.
   */
  constructor(
    socket: OutletSocket,
    { counters, memory, scheduler, settings }: ConnectionServices,
    arena: Arena,
    packetsPerSecond: number,
    pausing: (until: number) => void
  ) {
    super(socket, scheduler, arena, counters, settings.connection.writeHighWatermarkBytes, memory)
    this.perSlice = Math.max(1, Math.floor(packetsPerSecond * sliceMillis / 1000))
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
    }
    if (--this.left > 0) return
    this.congested = true
    this.pausing(this.sliceEndsAt)
  }

  override flush(): void {
    super.flush()
    if (this.isPaused) this.congested = true
  }

  private get isPaused(): boolean {
    return this.left <= 0 && this.clock.now < this.sliceEndsAt
  }

  /** The pause is over. */
  goOn(): void {
    if (!this.isPaused) this.drained()
  }
}
