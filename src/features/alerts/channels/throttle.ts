// The rate limit of one channel: a token bucket in the form of one time (GCRA), so that it can be stored and shared.
// Lesser notifications leave a reserve of tokens for the more urgent ones.
// Invariant: a day has at most 226 notifications. The lowest limit of a known service is 250, that of ntfy.sh.

export type Urgency = "critical" | "alert" | "routine"

export const refillMillis = 7 * 60_000
export const burst = 20
const reserves: Readonly<Record<Urgency, number>> = { critical: 0, alert: 5, routine: 10 }

/** The time from which a notification may leave. `fullAt` is the time at which the bucket is full again. */
export const allowedAt = (fullAt: number, urgency: Urgency): number =>
  fullAt - (burst - reserves[urgency] - 1) * refillMillis

/** A tenant leaves this many more tokens than the reserve, so that its failures delay nobody else's notification. */
const reserveForOthers = 5

/** Like `allowedAt`, for a bucket that counts only the notifications about one tenant. */
export const allowedForTenantAt = (fullAt: number, urgency: Urgency): number =>
  allowedAt(fullAt, urgency) + reserveForOthers * refillMillis

/** Returns the new `fullAt`. */
export const afterSending = (fullAt: number, now: number): number => Math.max(fullAt, now) + refillMillis
