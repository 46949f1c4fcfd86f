// Applies `quotas.message_rate`. All connections and HTTP requests of an owner share one bucket. Plain state.
// Invariant: the number of buckets follows the number of owners that have published lately. A full bucket equals a new
// one, so deleting it changes nothing.
import type { Owner } from "../../ledger/Owner.ts"
import type { SessionServices } from "../../session/SessionServices.ts"
import { TokenBucket } from "../../std/TokenBucket.ts"

export const rateQuota = "quotas.message_rate"

const fewBuckets = 1_024

type Parts = Pick<SessionServices, "counters" | "ledger" | "log">

export class OwnerRates {
  private readonly parts: Parts
  private readonly buckets = new Map<Owner, TokenBucket>()
  private sweepAtSize = fewBuckets

  constructor(parts: Parts) {
    this.parts = parts
  }

  /** Returns 0 if the owner may publish these messages. Otherwise they are refused, and it has to wait this many ms. */
  take(owner: Owner, clientId: string, messages: number, now: number): number {
    const { counters, ledger, log } = this.parts
    const rate = ledger.quotaOf("message_rate", owner)
    if (rate === Infinity) return 0
    const bucket = this.bucketOf(owner, rate, now)
    if (bucket.take(messages, now)) return 0
    counters.messages_rate_refused_total += messages
    counters.messages_refused_total += messages
    counters.quota_exceeded_total += messages
    log.about(owner, "warning", "message refused: quota exceeded", { client_id: clientId, limit: rateQuota, owner })
    return bucket.waitMillis(now)
  }

  private bucketOf(owner: Owner, rate: number, now: number): TokenBucket {
    const { buckets } = this
    const known = buckets.get(owner)
    if (known?.perSecond === rate) return known
    if (buckets.size >= this.sweepAtSize) {
      for (const [other, bucket] of buckets) if (bucket.isFull(now)) buckets.delete(other)
      this.sweepAtSize = Math.max(fewBuckets, 2 * buckets.size)
    }
    const bucket = new TokenBucket(rate, 0, now)
    buckets.set(owner, bucket)
    return bucket
  }
}
