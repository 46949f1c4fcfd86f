// The one timer of a session. It fires for the will, for the expiry, or for the next retry of unacknowledged messages.
import type { Timed, Timer } from "../../../base/otp/TimerWheel.ts"
import { ReasonCode } from "../../../mqtt/ReasonCode.ts"
import { deletionOf } from "../doubt/sessionEnd.ts"
import { publishWill, type SessionWithWill } from "./wills.ts"

export interface TimedSession extends SessionWithWill, Timed {
  timer: Timer<Timed> | undefined
  terminate(reasonCode: number, reason: string): void
}

/** The pause between two looks at a copy whose expiry has to wait, in ms. */
const lookMillis = 1_000

const endOf = (session: TimedSession, now: number): number =>
  Math.max(deletionOf(session), session.inCluster?.mayBeNeeded === true ? now + lookMillis : -Infinity)

export const onDeadline = (session: TimedSession): void => {
  if (session.isLeaving) return
  const { inCluster } = session
  if (inCluster?.defersDeadlines === true) return inCluster.defer(() => onDeadline(session))
  const { now } = session.services.scheduler
  if (session.lastWill !== null && session.lastWill.dueAt <= now) {
    publishWill(session)
    session.save()
  }
  if (endOf(session, now) <= now) return session.terminate(ReasonCode.Success, "")
  const retry = session.services.settings.session.retryIntervalMillis
  if (retries(session)) session.outgoing.retry(now - retry)
  setTimer(session)
}

/**
 * Only 3.1 and 3.1.1 clients get a message again on a live connection, and only if that is configured
 * [MQTT5-4.4.0-1].
 */
const retries = ({ client, services }: TimedSession): boolean =>
  services.settings.session.retryIntervalMillis > 0 && client !== null && client.version !== 5

export const setTimer = (session: TimedSession): void => {
  const { scheduler, settings, wheel } = session.services
  const retryAt = retries(session) ? scheduler.now + settings.session.retryIntervalMillis : Infinity
  const next = Math.min(endOf(session, scheduler.now), session.lastWill?.dueAt ?? Infinity, retryAt)
  cancelTimer(session)
  if (next !== Infinity && !session.isLeaving) session.timer = wheel.schedule(next, session)
}

export const cancelTimer = (session: TimedSession): void => {
  if (session.timer !== undefined) session.services.wheel.cancel(session.timer)
  session.timer = undefined
}
