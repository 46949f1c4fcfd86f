// Decides which alert dropped messages raise. That depends on whom they were for, and on the QoS at which they were owed.
//
//   the receiver               QoS 1 and 2                  QoS 0
//   is connected               an alert that stays          an alert that ends by itself
//   is away                    an alert that stays          none
//   is away for over a week    one warning for all          none
import { kindOf } from "../../config/sessionIds.ts"
import type { AlertKind } from "../../metrics/AlertKind.ts"
import { thisNode } from "../../metrics/Alerts.ts"
import { qos0Dropped } from "../../metrics/generalAlerts.ts"
import { abandonedSessions } from "./alerts.ts"
import { expiryOf } from "./doubt/sessionEnd.ts"
import type { Addressee } from "./giveUp.ts"
import type { SessionServices } from "./SessionServices.ts"

/** A session counts as abandoned when its client has been away this long. */
export const abandonedMillis = 7 * 86_400_000
/** A stop may disconnect a client this long before its last commit. */
const stoppingMillis = 60_000

/** The members of a shared group, as one client. */
export interface Audience {
  readonly connected: boolean
  /** By the broker's clock. Undefined: not known. */
  readonly leftAt?: number | undefined
  /** True if all members subscribe with QoS 0. */
  readonly isBestEffort?: boolean
}

/** A session, or the queue of a shared group. */
export interface Receiver extends Audience {
  /** The id of the session, or the key of the group. */
  readonly clientId: string
  /** Only a session has it. Unlike `leftAt`, it leaves out the downtime of the broker. */
  readonly awaitedSince?: number
  /** Only a group has it. */
  readonly audience?: Audience
  /** Without it, the receiver has no dead letters. */
  readonly addressee?: Addressee
}

export type DropServices = Pick<SessionServices, "log" | "scheduler" | "zone">

export interface Drops {
  readonly kind: AlertKind
  /** Completes the sentence "The broker has dropped 3 messages, because". */
  readonly reason: string
  /** The QoS at which the messages were owed. By default it is above 0. */
  readonly qos?: number
  readonly count?: number
  /** When they were lost, if that was earlier. */
  readonly at?: number
  /** The client has chosen how long it may stay away, and has not come back. */
  readonly isAbandoned?: true
}

export const reportDrops = (
  { log: { alerts }, scheduler, zone }: DropServices,
  receiver: Receiver,
  { at = scheduler.now, count = 1, isAbandoned, kind, qos = 1, reason }: Drops
): void => {
  const { audience, awaitedSince, clientId } = receiver
  const { connected, isBestEffort, leftAt = at } = audience ?? receiver
  const isOwed = qos > 0 && isBestEffort !== true
  if (count <= 0 || !(isOwed || connected)) return
  const raised = isOwed ? kind : qos0Dropped
  // Nobody abandons a bridge or a message rule. Its zone names it, whatever number of sessions it has.
  if (kindOf(clientId) !== "client") alerts.report(raised, zone, reason, count)
  else if (isAbandoned === true || (!connected && at - (awaitedSince ?? leftAt) >= abandonedMillis)) {
    alerts.report(abandonedSessions, thisNode, reason, count)
  } else if (audience !== undefined) alerts.report(raised, clientId, reason, count)
  else alerts.reportOfClient(raised, clientId, reason, count)
}

// --- the end of a session --------------------------------------------------------------------------------------------

export interface EndedSession {
  readonly clientId: string
  readonly connected: boolean
  readonly leftAt: number
  readonly expiryMillis: number
  readonly expiresAt: number
  readonly expirySetting: number | null | undefined
  readonly hasCrashedOut: boolean
  readonly services: SessionServices
}

/** Returns why the broker has ended the session. Undefined: its client or an operator wanted the end. */
export const unwantedEnd = (session: EndedSession): Pick<Drops, "at" | "isAbandoned" | "reason"> | undefined => {
  const { clientId, expiryMillis, expirySetting, services: { scheduler, settings, startedAt } } = session
  const at = expiryOf(session)
  if (session.hasCrashedOut) return { reason: "the session crashed" }
  if (expiryMillis === 0 || at > scheduler.now) return undefined
  const kind = kindOf(clientId)
  if (kind !== "client") return { at, reason: `the ${kind} was removed from the settings, and its queue expired` }
  // The client had no chance to return. One that had left earlier would make each reboot an alert.
  if (at <= startedAt && at - expiryMillis >= scheduler.clock.stoppedAt - stoppingMillis) {
    return { at, reason: "the session expired while the broker was down" }
  }
  if (expiryMillis >= settings.session.maxExpiryMillis) {
    return { at, reason: "the session expired (session.max_expiry)" }
  }
  if (expirySetting !== null) return { at, reason: "the session expired (session.persistent_expiry)" }
  return { at, isAbandoned: true, reason: "the session expired (the client's Session Expiry Interval)" }
}
