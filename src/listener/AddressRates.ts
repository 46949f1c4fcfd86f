// Limits how fast each network opens connections, with a token bucket for each recently seen network. Plain.
// Overload.ts asks it for each new socket.
// Invariant: the number of networks never exceeds the bound. The network that was inactive longest is forgotten first,
// and starts again with a full bucket.
import { TokenBucket } from "../std/TokenBucket.ts"

export class AddressRates {
  private buckets = new Map<string, TokenBucket>()
  private perSecond = 0
  private burst = 0
  private bound = 1

  /** 0 per second = no limit. If the rate changes, all networks start again with a full bucket. */
  change(perSecond: number, burst: number, bound: number): void {
    if (perSecond !== this.perSecond || burst !== this.burst) this.buckets = new Map()
    this.perSecond = perSecond
    this.burst = burst
    this.bound = bound
    this.shrink()
  }

  get isOff(): boolean {
    return this.perSecond === 0
  }

  /** Counts a connection of this network (`networkKey`). Returns false if the network is too fast. */
  admits(network: string, now: number): boolean {
    const known = this.buckets.get(network)
    const bucket = known ?? new TokenBucket(this.perSecond, this.burst, now)
    // The map keeps the networks in the order of their last connection.
    if (known !== undefined) this.buckets.delete(network)
    this.buckets.set(network, bucket)
    this.shrink()
    return bucket.take(1, now)
  }

  private shrink(): void {
    for (const oldest of this.buckets.keys()) {
      if (this.buckets.size <= this.bound) return
      this.buckets.delete(oldest)
    }
  }
}
