// Attaches a connection to its session, and detaches it again. These functions run in the session's turn.
// Invariant: at most one connection is attached.
import { invariant } from "../../../base/std/invariant.ts"
import { ReasonCode } from "../../../mqtt/ReasonCode.ts"
import {
  applyChangedRules,
  type CheckedSession,
  checkResume,
  hasNothingToCheck,
  noteChecked
} from "../access/applyRules.ts"
import { chargeConnection, type ChargedSession } from "../charges.ts"
import type { ClientConnection, ConnectionEvent, SessionCommand, SessionHandle } from "../ClientConnection.ts"
import { DurableState } from "../DurableState.ts"
import { noReplays } from "../HeldAcks.ts"
import { readStreams } from "../subscriptions/subscriptionRequests.ts"
import { type AckingSession, sendAck } from "./acks.ts"
import { onDeadline, setTimer, type TimedSession } from "./deadlines.ts"
import { noteLeaving, sendOwed } from "./lastValues.ts"
import { armWill, keepWill, renewWill, replaceWill } from "./wills.ts"

export type Attach = Extract<SessionCommand, { readonly _tag: "Attach" }>

/** The fields that a connection changes when it comes or goes. */
interface Attachment {
  client: ClientConnection | null
  connected: boolean
  /** The connection that wants to resume the session. It waits until the access rules have checked the subscriptions. */
  resuming: ClientConnection | null
  leftAt: number
  expiryMillis: number
  expiresAt: number
  expirySetting: number | null | undefined
  durable: DurableState | null
}

export type AttachedSession =
  & Attachment
  & AckingSession
  & TimedSession
  & CheckedSession
  & ChargedSession
  & SessionHandle

/** The attached connection gets this event when its client opens a new connection. */
const sentAway = ({ remoteAddress }: ClientConnection): ConnectionEvent => ({
  _tag: "Close",
  reasonCode: ReasonCode.SessionTakenOver,
  reason: "taken over by a new connection",
  detail: sameClientId(remoteAddress)
})

export const sameClientId = (remoteAddress: string): string => `the same client id connected from ${remoteAddress}`

export const attach = (session: AttachedSession, command: Attach): void => {
  const { expiryMillis, connection, sessionPresent } = command
  const takenOver = session.client !== null || command.takenOver === true
  // If two connections wait for the access rules, the later one gets the session.
  if (session.resuming !== null && session.resuming !== connection) session.resuming.post(sentAway(connection))
  session.resuming = connection
  const applyRules = hasNothingToCheck(session) ? null : reauthorize(session, command)
  if (applyRules === undefined) return
  sendAway(session, connection)
  if (applyRules === null) noteChecked(session, connection)
  else applyRules()
  session.resuming = null
  const formerWill = takenOver ? session.lastWill : null
  invariant(session.client === null, "at most one connection is attached to a session")
  session.client = connection
  session.connected = true
  session.expiryMillis = expiryMillis
  session.expiresAt = Infinity
  session.expirySetting = connection.version === 5 ? null : session.services.settings.session.persistentExpiryMillis
  replaceWill(session, connection, command.connect.will)
  const { journal } = session.services
  if (journal.enabled && expiryMillis > 0 && session.durable === null) {
    invariant(session.inbox.messageCount === 0, "a session is durable before it gets its first message")
    session.durable = new DurableState(journal, journal.nextSession(), 0)
  }
  const { inCluster } = session
  inCluster?.attached(sessionPresent, command.connect.cleanStart)
  inCluster?.holdUntilCopied(connection)
  session.save()
  keepWill(session)
  sendAck(
    session,
    { connection, event: { _tag: "Attached", session, sessionPresent }, replays: noReplays },
    command.batch
  )
  // From now on the session reads the messages that were stored before a restart.
  if (session.stored > 0) session.outgoing.attach(connection)
  else session.lazyOutgoing?.attach(connection)
  readStreams(session)
  sendOwed(session)
  setTimer(session)
  // [MQTT5-3.1.3-9] The new connection cancels the will of the old one if the will delay has not ended. A will
  // without a delay is published.
  formerWill?.arm(session.services, session.clientId, session.services.scheduler.now, Infinity)
}

/** [MQTT-3.1.4-2] [MQTT5-3.1.4-3] The client that is connected now is disconnected. */
const sendAway = (session: AttachedSession, next: ClientConnection): void => {
  if (session.client !== null) {
    if (session.isOfClient) session.services.counters.sessions_taken_over_total++
    session.client.post(sentAway(next))
    loseConnection(session)
  }
  chargeConnection(session, true)
}

/**
 * Returns a function that applies the rights of the new client. Undefined: the client is refused, or the access rules
 * need more time, and then the command comes again. A connected client keeps the session until the result is there.
 */
const reauthorize = (session: AttachedSession, command: Attach): (() => void) | undefined => {
  const { connection, takenOver } = command
  const result = checkResume(session, connection, () => {
    if (session.resuming === connection) session.command(command)
  })
  if (result === "changed") {
    // The connected client could otherwise hold the session by subscribing again and again.
    const next = { ...command, takenOver: takenOver === true || session.client !== null }
    sendAway(session, connection)
    return reauthorize(session, next)
  }
  if (result !== "undecided") return result
  session.resuming = null
  command.undo?.()
  const reason = "the access rules or a plugin have no result for a subscription of the session"
  connection.post({ _tag: "Refused", reasonCode: ReasonCode.ServerUnavailable, reason })
  if (takenOver === true) goOffline(session, true)
  else chargeConnection(session, session.client !== null)
  return undefined
}

/** The client has a new token. */
export const renew = (session: AttachedSession, connection: ClientConnection): void => {
  if (session.client !== connection) return
  renewWill(session, connection)
  applyChangedRules(session, "the token was renewed", () => connection.post({ _tag: "Renewed" }))
}

export const detach = (
  session: AttachedSession,
  connection: ClientConnection,
  publishWill: boolean,
  expiryMillis?: number
): void => {
  if (session.client === connection) goOffline(session, publishWill, expiryMillis)
}

const goOffline = (session: AttachedSession, publishWill: boolean, expiryMillis?: number): void => {
  loseConnection(session, !publishWill && session.isOfClient && session.client?.isEndedByBroker !== true)
  if (expiryMillis !== undefined) session.expiryMillis = expiryMillis
  const { now } = session.services.scheduler
  const isDeferred = armWill(session, publishWill, now)
  // [MQTT-4.1.0-1] [MQTT-4.1.0-2] [MQTT5-3.1.2-23] [MQTT5-4.1.0-1] [MQTT5-4.1.0-2] The session lives as long as its
  // connection, and then until it expires.
  if (session.expiryMillis === 0 && !isDeferred) return session.terminate(ReasonCode.Success, "")
  session.expiresAt = now + session.expiryMillis
  session.save()
  if (isDeferred) onDeadline(session)
  else setTimer(session)
}

/** `hasSaidSo`: the client has sent DISCONNECT. */
export const loseConnection = (session: AttachedSession, hasSaidSo = false): void => {
  const { client, services: { groups, scheduler } } = session
  if (client !== null) noteLeaving(session, client, hasSaidSo)
  client?.detached?.()
  session.client = null
  session.connected = false
  session.leftAt = scheduler.now
  chargeConnection(session, false)
  session.lazyOutgoing?.detach()
  const requeueJobs = client === null ? undefined : groups.jobs?.connectionLost(session, client)
  session.giveBack()
  requeueJobs?.()
}
