// Without a store, the stop of the broker loses all waiting messages. Only the log and a channel can keep that alert.
import type { ConnectionServices } from "../../broker/connection/ConnectionServices.ts"
import { sessionLost } from "../../broker/session/alerts.ts"
import { reportDrops } from "../../broker/session/reportDrops.ts"
import type { Session } from "../../broker/session/Session.ts"
import { thisNode } from "../../metrics/Alerts.ts"
import { raisedBeside } from "../../metrics/generalAlerts.ts"

export const reportUnstored = (services: ConnectionServices, sessions: Iterable<Session>): void => {
  if (services.journal.enabled) return
  const reason = `the broker stops, and store.durability is "memory"`
  let messages = 0
  for (const session of sessions) {
    const count = session.expiryMillis === 0 ? 0 : session.lazyOutgoing?.countPromised() ?? 0
    reportDrops(session.services, session, { kind: sessionLost, count, reason })
    messages += count
  }
  const others = { of_groups: services.groups.waiting, delayed: services.delayed.size }
  const count = others.of_groups + others.delayed
  if (count > 0) services.log.alerts.report(sessionLost, thisNode, reason, count)
  if (messages + count === 0) return
  services.log.warning("waiting messages are lost", { of_sessions: messages, ...others, reason }, raisedBeside)
}
