// Tells the log, the events of the client and the counters how a session ended and what was lost with it. The session
// calls this when it ends.
import { ReasonCode } from "../mqtt/ReasonCode.ts"
import type { SessionServices } from "./SessionServices.ts"

interface EndingSession {
  readonly clientId: string
  readonly expiryMillis: number
  readonly expiresAt: number
  readonly services: SessionServices
}

/** Sessions that end with their connection have no event of their own. */
export const recordEnd = (
  { clientId, expiresAt, expiryMillis, services }: EndingSession,
  reasonCode: number,
  detail: string
): void => {
  if (expiryMillis === 0) return
  const reason = expiresAt <= services.scheduler.now
    ? `it expired ${expiryMillis / 1000} seconds after the client had left`
    : reasonCode === ReasonCode.SessionTakenOver
    ? `${detail} and began a new session`
    : detail
  services.log.history.record(clientId, { event: "session_ended", reason })
}

/** Counts the messages that are dropped with the session. If the session has expired, the log says so. */
export const countDropped = (
  { clientId, expiresAt, expiryMillis, services: { counters, log, scheduler, settings } }: EndingSession,
  messages: number
): void => {
  counters.deliveries_dropped_session_ended_total += messages
  if (messages === 0 || expiresAt > scheduler.now) return
  log.history.record(clientId, { event: "messages_dropped", reason: "the session expired" }, messages)
  log.about(clientId, "warning", "session expired with messages", {
    client_id: clientId,
    messages,
    expiry_seconds: expiryMillis / 1000,
    limit: expiryMillis === settings.session.persistentExpiryMillis ? "session.persistent_expiry" : undefined
  })
}
