// When a session ends, with the downtimes that are in doubt or refunded (base/otp/Downtimes.ts). Between its expiry and
// its deletion a session is held: it takes messages, but no client resumes it.
import type { Scheduler } from "../../../base/otp/Scheduler.ts"

export interface ExpiringSession {
  readonly expiresAt: number
  readonly expiryMillis: number
  readonly services: { readonly scheduler: Scheduler }
}

export const expiryOf = ({ expiresAt, expiryMillis, services }: ExpiringSession): number =>
  expiresAt === Infinity || expiryMillis === 0
    ? expiresAt
    : expiresAt + services.scheduler.clock.downtimes.refundOf(expiresAt - expiryMillis)

export const deletionOf = (session: ExpiringSession): number => {
  const { expiresAt, expiryMillis, services } = session
  if (expiresAt === Infinity || expiryMillis === 0) return expiresAt
  return services.scheduler.clock.downtimes.keptUntil(expiresAt - expiryMillis, expiryOf(session))
}

export const isHeld = (session: ExpiringSession): boolean => {
  const { now } = session.services.scheduler
  return expiryOf(session) <= now && now < deletionOf(session)
}
