// Applies each event in the life of a session to its will. LastWill.ts has the will itself.
// In a cluster, another node keeps a copy of the will, and `willChanges` keeps that copy current.
import type { Will } from "../../../mqtt/Packet.ts"
import type { SessionRow } from "../../../store/Engine.ts"
import type { ClientConnection } from "../ClientConnection.ts"
import { KeptWill, LastWill } from "../LastWill.ts"
import type { MovingSession, SessionMove } from "../move/SessionMove.ts"

export interface SessionWithWill extends MovingSession {
  /** The row that keeps the will of a session without a row of its own. */
  keptWill: KeptWill | null
  /** True after a crash of the broker, until the client is back. */
  isCutOff: boolean
  readonly inCluster: SessionMove | null
}

/** [MQTT-3.1.2-8] [MQTT-3.1.2-12] [MQTT5-3.1.2-7] The session gets the will of its new connection. */
export const replaceWill = (session: SessionWithWill, connection: ClientConnection, will: Will | undefined): void => {
  const { inCluster } = session
  inCluster?.willChanges()
  session.lastWill = will === undefined
    ? null
    : new LastWill(will, connection.subject, connection.mountpoint, inCluster?.willOrigin)
}

/**
 * A session that ends with its connection is not stored, but its will is. So a crash of the broker does not lose the
 * will.
 */
export const keepWill = (session: SessionWithWill): void => {
  session.isCutOff = false
  session.keptWill?.forget()
  session.keptWill = session.durable === null ? KeptWill.of(session.services, session, session.lastWill) : null
}

/** The will is checked with the new token, also after a crash or on another node. */
export const renewWill = (session: SessionWithWill, { subject }: ClientConnection): void => {
  if (session.lastWill === null) return
  session.lastWill.subject = subject
  session.inCluster?.willChanges()
  session.save()
  keepWill(session)
}

/** True if CONNACK waits for the row of `keepWill`. */
export const awaitsStoredWill = ({ keptWill, services }: SessionWithWill): boolean =>
  keptWill !== null && services.cluster.reconciler?.policy.connackAwaitsWill === true

/** The connection has ended. Returns true if the cluster does not know yet whether the will is still valid. */
export const armWill = (session: SessionWithWill, isWanted: boolean, now: number): boolean => {
  const { clientId, expiryMillis, inCluster, services } = session
  inCluster?.willChanges()
  if (!isWanted) session.lastWill = null // [MQTT-3.1.2-10] [MQTT5-3.1.2-10] DISCONNECT 0x00 removes the will
  const isDeferred = inCluster?.defersDeadlines === true
  if (isDeferred) session.lastWill?.armAt(now, expiryMillis, services)
  else session.lastWill?.arm(services, clientId, now, expiryMillis)
  return isDeferred
}

export const publishWill = (session: SessionWithWill): void => {
  session.inCluster?.willChanges()
  session.lastWill?.publish(session.services, session.clientId)
}

/** `committedAt` is the time of the store's last commit. */
export const restoreWill = (session: SessionWithWill, row: SessionRow, committedAt: number): void => {
  if (row.will === null) return
  session.lastWill = LastWill.restore(row.will, row, session.services)
  // The node has crashed while the client was connected: its connection ended when the last batch was committed.
  if (row.connected) session.lastWill?.armAt(committedAt, session.expiryMillis, session.services)
}

/** The client was connected when the broker crashed. Returns the time until which its will waits for it, or 0. */
export const awaitClient = (session: SessionWithWill): number => {
  session.isCutOff = true
  return session.lastWill?.awaitReturn(session.services.scheduler.now) ?? 0
}

/**
 * The client is back after a crash of the broker, and it gets a new session. The will of this session is not
 * published. The registry calls this in its own turn.
 */
export const clientReturned = (session: SessionWithWill): void => {
  if (session.isCutOff) session.lastWill = null
}
