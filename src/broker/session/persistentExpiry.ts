// Applies a changed `session.persistent_expiry` to the sessions that exist, after a reload and at each start.
// A session stores the value that it has seen last. So a lower value counts from the change, and a restart does not
// begin that count again. A higher value counts from the disconnect, so it also undoes a mistaken change.
// Invariant: a session ends earlier only if the setting is lower than a value that this session has seen.
import type { Work } from "../../base/otp/inSlices.ts"
import { formatDuration } from "../../base/std/Quantity.ts"
import { coreDefaults, type Settings } from "../../config/Settings.ts"
import { setTimer } from "./life/deadlines.ts"
import type { Session } from "./Session.ts"
import type { Sessions } from "./Sessions.ts"

/** The cost of one step (otp/inSlices.ts). */
const cost = { look: 1, change: 20 }

export function* applyPersistentExpiry(sessions: Sessions): Work<void> {
  const { log, scheduler } = sessions.services
  const ending = { sessions: 0, messages: 0, expiryMillis: 0 }
  for (const session of sessions.ofClients()) {
    if (!isOutOfDate(session)) {
      yield cost.look
      continue
    }
    const { expiryMillis, expiresAt } = termsOf(session, scheduler.now)
    if (expiresAt < session.expiresAt) {
      ending.sessions++
      ending.messages += session.pending
      ending.expiryMillis = Math.max(ending.expiryMillis, expiryMillis)
    }
    session.command({ _tag: "Step", run: () => update(session) })
    yield cost.change
  }
  if (ending.sessions === 0) return
  log.always("warning", "session expiry lowered: offline sessions end unless their clients return", {
    sessions: ending.sessions,
    messages: ending.messages,
    ends_in: formatDuration(ending.expiryMillis),
    limit: "session.persistent_expiry"
  })
}

const isOutOfDate = (
  { expiryMillis, expirySetting, isFinished, isLeaving, services }: Session,
  settings = services.settings
): boolean =>
  expirySetting !== null && expirySetting !== settings.session.persistentExpiryMillis && expiryMillis > 0 &&
  !isFinished && !isLeaving

const update = (session: Session): void => {
  if (!isOutOfDate(session)) return
  Object.assign(session, termsOf(session, session.services.scheduler.now))
  session.save()
  setTimer(session)
}

type Terms = Pick<Session, "expiresAt" | "expiryMillis" | "expirySetting">

/** True if these settings would bring the end of an offline session forward. */
export const endsSoonerWith = (session: Session, settings: Settings, now: number): boolean =>
  isOutOfDate(session, settings) && termsOf(session, now, settings).expiresAt < session.expiresAt

const termsOf = (session: Session, now: number, settings = session.services.settings): Terms => {
  const { connected, expiresAt, expiryMillis, expirySetting, leftAt } = session
  const { maxExpiryMillis, persistentExpiryMillis: setting } = settings.session
  if (typeof expirySetting !== "number") {
    // The row does not say who has chosen the expiry. Only its interval hints at it, unless that is "never".
    const isOfSetting = expiryMillis < Infinity &&
      (expiryMillis === setting || expiryMillis === coreDefaults.session.persistentExpiryMillis)
    return { expiresAt, expiryMillis, expirySetting: isOfSetting ? setting : null }
  }
  if (setting < expirySetting) {
    return {
      expiresAt: connected ? expiresAt : Math.min(expiresAt, now + setting),
      expiryMillis: Math.min(expiryMillis, setting),
      expirySetting: setting
    }
  }
  const longer = Math.max(expiryMillis, Math.min(setting, maxExpiryMillis))
  return { expiresAt: Math.max(expiresAt, leftAt + longer), expiryMillis: longer, expirySetting: setting }
}
