// Rate limits for publishers, with token buckets: those of one client, and the quotas of one owner.
import type { Timed, Timer, TimerWheel } from "../../../base/otp/TimerWheel.ts"
import { TokenBucket } from "../../../base/std/TokenBucket.ts"
import type { LimitsSettings } from "../../../config/Settings.ts"
import { limitAlertOf } from "../../../metrics/ledger/limitAlertOf.ts"
import { type Owner, shownOwner } from "../../../metrics/ledger/Owner.ts"
import type { SessionServices } from "../../session/SessionServices.ts"

/** Says what to do with a PUBLISH. "read" means that the client is within its rate, or will be slowed down. */
export type Verdict = "read" | "refuse"

export const sameRates = (a: LimitsSettings, b: LimitsSettings): boolean =>
  a.messageRate === b.messageRate && a.messageBurst === b.messageBurst && a.byteRate === b.byteRate &&
  a.byteBurst === b.byteBurst && a.whenExceeded === b.whenExceeded

export interface RateOwner {
  wake(): void
  /** The client exceeds this setting. The next call comes only after the client has been within its rate again. */
  onExceeded(setting: string): void
}

const messageRate = "limits.message_rate"
const byteRate = "limits.byte_rate"

/**
 * The limits for messages and bytes that one client may publish in a second. One Incoming owns this object, which
 * exists only if a limit is set. If the rate pauses a connection, the connection is woken when the pause ends.
 */
export class PublishRate implements Timed {
  private readonly owner: RateOwner
  private readonly wheel: TimerWheel<Timed>
  private readonly messages: TokenBucket | undefined
  private readonly bytes: TokenBucket | undefined
  private readonly slows: boolean
  private timer: Timer<Timed> | undefined = undefined
  /** The setting that the client exceeds; "" if it exceeds none. */
  private reached = ""

  private constructor(owner: RateOwner, wheel: TimerWheel<Timed>, limits: LimitsSettings, now: number) {
    const { byteBurst, byteRate, messageBurst, messageRate, whenExceeded } = limits
    this.owner = owner
    this.wheel = wheel
    this.messages = messageRate === 0 ? undefined : new TokenBucket(messageRate, messageBurst, now)
    this.bytes = byteRate === 0 ? undefined : new TokenBucket(byteRate, byteBurst, now)
    this.slows = whenExceeded === "slow"
  }

  /** Returns null if no limit is set. */
  static of(owner: RateOwner, wheel: TimerWheel<Timed>, limits: LimitsSettings, now: number): PublishRate | null {
    return limits.messageRate === 0 && limits.byteRate === 0 ? null : new PublishRate(owner, wheel, limits, now)
  }

  /** Counts a PUBLISH of `size` bytes. */
  charge(size: number, now: number): Verdict {
    const { bytes, messages } = this
    if (this.slows) {
      messages?.owe(1, now)
      bytes?.owe(size, now)
      return "read"
    }
    // Both limits are checked first: a refused message counts for neither of them.
    const fast = messages !== undefined && messages.waitMillis(now) > 0
    if (fast || (bytes !== undefined && bytes.waitMillis(now) > 0)) {
      this.exceeded(fast ? messageRate : byteRate)
      return "refuse"
    }
    messages?.take(1, now)
    bytes?.take(size, now)
    this.reached = ""
    return "read"
  }

  /** True if the client has to wait. The connection is woken when the broker may read again. */
  slowed(now: number): boolean {
    if (!this.slows) return false
    const messages = this.messages?.waitMillis(now) ?? 0
    const wait = Math.max(messages, this.bytes?.waitMillis(now) ?? 0)
    if (wait === 0) {
      this.reached = ""
      return false
    }
    this.exceeded(wait === messages ? messageRate : byteRate)
    if (this.timer?.active !== true) this.timer = this.wheel.schedule(now + wait, this)
    return true
  }

  onTimer(): void {
    this.owner.wake()
  }

  /** The connection has ended, or gets other limits. */
  close(): void {
    if (this.timer !== undefined) this.wheel.cancel(this.timer)
    this.timer = undefined
  }

  private exceeded(setting: string): void {
    if (this.reached === "") this.owner.onExceeded(setting)
    this.reached = setting
  }
}

export type RateQuota = "message_rate" | "byte_rate"

export interface RateExcess {
  readonly quota: RateQuota
  /** Says where the quota is set. */
  readonly setting: string
  readonly waitMillis: number
}

/** A token bucket that also knows how much it gave in the last full second. */
class MeteredBucket extends TokenBucket {
  private second = 0
  private inThisSecond = 0
  private inLastSecond = 0

  charge(amount: number, now: number): void {
    this.owe(amount, now)
    this.advance(now)
    this.inThisSecond += amount
  }

  rateAt(now: number): number {
    this.advance(now)
    return this.inLastSecond
  }

  private advance(now: number): void {
    const second = Math.floor(now / 1_000)
    if (second === this.second) return
    this.inLastSecond = second === this.second + 1 ? this.inThisSecond : 0
    this.inThisSecond = 0
    this.second = second
  }
}

const fewBuckets = 1_024

const noBuckets = () => ({ byOwner: new Map<Owner, MeteredBucket>(), sweepAtSize: fewBuckets })

type Parts = Pick<SessionServices, "counters" | "ledger" | "log">

/**
 * Applies the quotas `message_rate` and `byte_rate`. All connections and HTTP requests of an owner share one bucket for
 * each. The number of buckets follows the number of owners that have published lately. A full bucket equals a new
 * one, so deleting it changes no limit.
 */
export class OwnerRates {
  private readonly parts: Parts
  private readonly buckets = { message_rate: noBuckets(), byte_rate: noBuckets() }

  constructor(parts: Parts) {
    this.parts = parts
  }

  /**
   * Returns undefined if the owner may publish these messages. Refused ones count for neither quota.
   * It is on the packet path, so its arguments are no record.
   */
  take(owner: Owner, clientId: string, messages: number, bytes: number, now: number): RateExcess | undefined {
    const ofMessages = this.bucketOf("message_rate", owner, now)
    const ofBytes = this.bucketOf("byte_rate", owner, now)
    const messagesWait = ofMessages?.waitMillis(now) ?? 0
    const waitMillis = Math.max(messagesWait, ofBytes?.waitMillis(now) ?? 0)
    if (waitMillis === 0) {
      ofMessages?.charge(messages, now)
      ofBytes?.charge(bytes, now)
      return undefined
    }
    const { counters, ledger, log } = this.parts
    counters.messages_rate_refused_total += messages
    counters.messages_refused_total += messages
    counters.quota_exceeded_total += messages
    const quota = waitMillis === messagesWait ? "message_rate" : "byte_rate"
    const limit = ledger.nameOf(quota, owner)
    log.about(
      owner,
      "warning",
      "message refused: quota exceeded",
      { client_id: clientId, limit, owner: shownOwner(owner) },
      limitAlertOf(owner, limit)
    )
    return { quota, setting: limit, waitMillis }
  }

  /** True if the owner has to wait for one of its quotas. Nothing is refused or counted. */
  isUsedUp(owner: Owner, now: number): boolean {
    const waitFor = (quota: RateQuota) => this.bucketOf(quota, owner, now)?.waitMillis(now) ?? 0
    return waitFor("message_rate") > 0 || waitFor("byte_rate") > 0
  }

  /** Counts messages that the broker publishes for the owner, even if its quotas are used up. */
  charge(owner: Owner, messages: number, bytes: number, now: number): void {
    this.bucketOf("message_rate", owner, now)?.charge(messages, now)
    this.bucketOf("byte_rate", owner, now)?.charge(bytes, now)
  }

  /** The amount of the last full second. It is measured only while the owner has this quota. */
  rateOf(quota: RateQuota, owner: Owner, now: number): number | undefined {
    return this.bucketOf(quota, owner, now)?.rateAt(now)
  }

  private bucketOf(quota: RateQuota, owner: Owner, now: number): MeteredBucket | undefined {
    const rate = this.parts.ledger.quotaOf(quota, owner)
    if (rate === Infinity) return undefined
    const buckets = this.buckets[quota]
    const { byOwner } = buckets
    const known = byOwner.get(owner)
    if (known?.perSecond === rate) return known
    if (byOwner.size >= buckets.sweepAtSize) {
      for (const [other, bucket] of byOwner) if (bucket.isFull(now)) byOwner.delete(other)
      buckets.sweepAtSize = Math.max(fewBuckets, 2 * byOwner.size)
    }
    const bucket = new MeteredBucket(rate, 0, now)
    byOwner.set(owner, bucket)
    return bucket
  }
}
