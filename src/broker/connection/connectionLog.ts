// The log lines and counters of one connection. A line's fields are made only if its level is on.
// No password and no token gets into the log.
import { clientsLockedOut } from "../../access/alerts.ts"
import type { Subject } from "../../access/rules/Rule.ts"
import { hasToken } from "../../access/tokens/hasToken.ts"
import { withoutPort } from "../../base/platform/hostPort.ts"
import { sessionIdOfClaim, tenantOfSession } from "../../config/sessionIds.ts"
import type { FollowedClientInfo } from "../../metrics/Observers.ts"
import { setupProblem, strangersCauseIt } from "../../metrics/generalAlerts.ts"
import { isTenant, type Owner, ownerOf } from "../../metrics/ledger/Owner.ts"
import type { ProtocolError } from "../../mqtt/ProtocolError.ts"
import { type Blame, type MqttRefusal, ReasonCode } from "../../mqtt/ReasonCode.ts"
import type { ClientConnection } from "../session/ClientConnection.ts"
import type { ConnectAttempt } from "./connect/ConnectAttempt.ts"
import type { ConnectionServices, PresentClient } from "./ConnectionServices.ts"
import { afterHttpCheck, endedFor, type Ending, Phase, withoutDisconnect } from "./Phase.ts"

interface Logged
  extends Pick<ClientConnection, "accepting" | "mountpoint" | "remoteAddress" | "sessionId" | "subject" | "version"> {
  readonly services: ConnectionServices
  readonly clientId: string
  readonly listenerAddress: string
  /** A time of the broker's clock. 0: the connection has not written its CONNACK yet. */
  readonly connectedAt: number
}

const blameOf = ({ services: { journal } }: Logged, { blame, cause, reasonCode }: MqttRefusal): Blame => {
  if (blame !== undefined) return blame
  switch (reasonCode) {
    case ReasonCode.ServerBusy:
    case ReasonCode.ServerUnavailable:
      return "broker"
    case ReasonCode.QuotaExceeded:
      return journal.admission.takesReserveWrites ? "client" : "broker"
    case ReasonCode.Banned:
    case ReasonCode.ServerMoved:
    case ReasonCode.SessionTakenOver:
    case ReasonCode.UseAnotherServer:
      return "nobody"
    default:
      return cause === "authenticator_failed" ? "broker" : "client"
  }
}

/** The names are those that the client claims, until authentication has checked them. */
const refused = (
  connection: Logged,
  refusal: MqttRefusal,
  { clientId, userName }: Pick<Subject, "clientId" | "userName">
): Blame => {
  const { cause, reason, reasonCode } = refusal
  const { counters, log } = connection.services
  counters.connections_refused_total++
  log.warning("connection refused", () => ({
    client_id: sessionIdOfClaim(clientId, tenantOfSession(connection.sessionId)),
    user_name: shownName(userName),
    peer: connection.remoteAddress,
    reason_code: reasonCode,
    ...cause && { cause },
    reason
  }), clientsLockedOut)
  return blameOf(connection, refusal)
}

/** Some clients send a token as their user name. It must not get into a log or a trace, whether it is valid or not. */
export const shownName = (userName: string | undefined): string | undefined =>
  userName !== undefined && hasToken(userName) ? "(a token)" : userName

/** `claimed` is the user name that the client or its certificate gives. */
const authenticated = (connection: Logged, claimed: string | undefined): void => {
  const { by, superuser, userName } = connection.subject
  if (claimed !== undefined && userName === undefined) {
    connection.services.log.about(claimed, "info", "user name ignored: nothing has checked it", () => ({
      client_id: connection.sessionId,
      claimed_user_name: shownName(claimed),
      peer: connection.remoteAddress,
      by
    }))
  }
  if (claimed !== undefined && connection.services.ledger.hasUser(claimed)) warnIfUnverified(connection, claimed)
  connection.services.log.debug("client authenticated", () => ({
    client_id: connection.sessionId,
    user_name: userName,
    peer: connection.remoteAddress,
    by,
    superuser: superuser ? true : undefined
  }))
}

const hasLogin = (owner: Owner): boolean => owner.startsWith("user ") || isTenant(owner)

const warnIfUnverified = ({ services: { log }, sessionId, subject }: Logged, claimed: string): void => {
  const owner = ownerOf(subject)
  if (hasLogin(owner)) return
  log.about(claimed, "warning", "quotas of a user not applied: no authenticator has verified its name", {
    client_id: sessionId,
    user_name: claimed,
    limit: "quotas.users",
    owner
  }, setupProblem)
}

const connected = (
  connection: Logged,
  sessionPresent: boolean,
  { connect, expiryMillis, keepAliveSeconds }: Pick<ConnectAttempt, "connect" | "expiryMillis" | "keepAliveSeconds">
): void => {
  const { counters, log, observers, presence } = connection.services
  counters.clients_connected_total++
  const { tenant } = connection.subject
  if (tenant !== undefined) connection.services.ledger.traffic.connected(tenant)
  connection.services.observers.connectionAccepted?.(connection)
  log.history.record(connection.sessionId, {
    event: "connected",
    peer: connection.remoteAddress,
    address: connection.subject.address,
    listener: connection.subject.listener,
    protocol: connection.version,
    sessionPresent
  })
  log.debug("client connected", () => {
    const { remoteAddress: peer, sessionId, version } = connection
    return { client_id: sessionId, peer, version, session_present: sessionPresent }
  })
  const terms = { cleanStart: connect.cleanStart, keepAliveSeconds, expiryMillis }
  observers.connected?.(followedClient(connection), { ...terms, connect, mountpoint: connection.mountpoint })
  if (presence === null || (!presence.isWanted && connection.subject.tenant === undefined)) return
  presence.connected(presentClient(connection), terms)
}

const followedClient = (connection: Logged): FollowedClientInfo => {
  const { connectedAt, listenerAddress, services: { scheduler: { clock, now } } } = connection
  const systemTime = (at: number) => Math.round(clock.toSystemTime(at))
  return {
    ...presentClient(connection),
    listenerAddress,
    at: systemTime(now),
    connectedAt: systemTime(connectedAt || now)
  }
}

const presentClient = ({ clientId, remoteAddress, subject, version }: Logged): PresentClient => ({
  clientId,
  tenant: subject.tenant,
  userName: shownName(subject.userName),
  remoteAddress,
  version
})

/**
 * Returns the reason, with the name of the setting if a limit was reached. After CONNACK `disconnected` writes the
 * reason into its line.
 */
const protocolError = (connection: Logged, { clause, message, reasonCode }: ProtocolError): string => {
  const { counters, log } = connection.services
  counters.protocol_errors_total++
  // The codec cannot name the setting, because it does not know where its limit comes from.
  const isTooLarge = reasonCode === ReasonCode.PacketTooLarge && clause === "MQTT5-3.2.2.3.6"
  const setting = connection.accepting ? "connection.max_packet_size" : "connection.max_connect_size"
  const reason = isTooLarge && !message.includes(setting) ? `${message}: ${setting}` : message
  if (!connection.accepting) {
    log.warning("protocol error", () => {
      const { remoteAddress: peer, sessionId } = connection
      return { client_id: sessionId, peer, reason_code: reasonCode, clause, reason }
    }, strangersCauseIt)
  }
  return reason
}

/** Returns the reason. After CONNACK `disconnected` writes it into its line. */
const timedOut = (connection: Logged, phase: Phase, idleMillis: number): string => {
  const { counters, log } = connection.services
  counters.connections_timed_out_total++
  const seconds = idleMillis / 1000
  if (connection.accepting) return `keep alive timeout: no packet for ${seconds} s`
  const what = phase === Phase.AwaitingConnect ? "no CONNECT in time" : "CONNECT not acknowledged in time"
  log.about(
    withoutPort(connection.remoteAddress),
    "info",
    what,
    () => ({
      client_id: connection.sessionId,
      peer: connection.remoteAddress,
      seconds,
      limit: "connection.connect_timeout"
    })
  )
  return what
}

const longestRecordedName = 256

/** Records the end of a connection without CONNACK. `attempt` is null if no CONNECT was read. */
const notAccepted = (
  { remoteAddress: peer, services: { log: { history }, tenants }, subject }: Logged,
  ending: Ending,
  attempt: ConnectAttempt | null
): void => {
  const { claimedId: claimed = "", login, names } = attempt ?? {}
  // A wrong password shows no tenant. The event belongs to the device that the user name claims.
  const tenant = attempt?.tenant ?? tenants.keyOf(tenants.claimedBy(names?.userName) ?? "")
  const claimedId = claimed === "" ? "" : sessionIdOfClaim(claimed, tenant)
  const userName = (names?.userName?.length ?? 0) > longestRecordedName ? undefined : shownName(names?.userName)
  const address = withoutPort(peer)
  if (ending === withoutDisconnect) {
    history.recordByAddress(claimedId, address, {
      event: "disconnected",
      peer,
      reason: goneEarly,
      isEarly: true,
      login
    })
  } else if (ending === afterHttpCheck) {
    history.recordByAddress("", address, { event: "refused", peer, reason: ending.reason, mayBeProbe: true })
  } else {
    // A CONNECT that a later one has superseded locks nobody out.
    const isBlameless = attempt === null || ending.because === takenOver
    const { because, blame = isBlameless ? "nobody" : "client", cause, reason } = ending
    const info = { event: "refused", peer, userName, reason, because, cause, blame, login } as const
    const isLoggedIn = because === atQuota && hasLogin(ownerOf(subject))
    history.recordByAddress(claimedId, address, isLoggedIn ? { ...info, isLoggedIn } : info)
  }
}

const { because: atQuota } = endedFor(ReasonCode.QuotaExceeded, "")

const { because: takenOver } = endedFor(ReasonCode.SessionTakenOver, "")

const goneEarly = "the client or the network closed the connection before the broker accepted the client"

/** A client in a bad network needs longer to notice that its connection is dead, and to replace it. In ms. */
const youngMillis = 30_000

/** Tells all observers at one moment, so that they all see the same order of connections. */
const disconnected = (connection: Logged, { because, reason, reasonCode }: Ending, advice?: string): void => {
  const { remoteAddress: peer, services: { counters, log, observers, pendingEnds, presence }, sessionId } = connection
  counters.clients_disconnected_total++
  connection.services.observers.connectionEnded?.(connection, because, reason)
  const info = { event: "disconnected", peer, address: connection.subject.address, reason, reasonCode, advice } as const
  const isConflict = because === "conflict" && connection.services.scheduler.now - connection.connectedAt < youngMillis
  log.history.record(sessionId, isConflict ? { ...info, isConflict } : info)
  if (reason !== undefined && because !== stopping) {
    log.about(sessionId, "info", "client disconnected", () => ({
      client_id: sessionId,
      user_name: shownName(connection.subject.userName),
      peer,
      reason,
      ...advice && { likely_cause: advice }
    }))
  }
  observers.disconnected?.(followedClient(connection), because)
  const isWanted = presence !== null && (presence.isWanted || connection.subject.tenant !== undefined)
  if (isWanted) presence.disconnected(presentClient(connection), because)
  if (isWanted || observers.disconnected !== null) pendingEnds.add(sessionId)
}

/** `wasIn`: the connection had a session. */
const closed = ({ clientId, services: { bans, counters }, subject }: Logged, wasIn: boolean): void => {
  counters.connections_closed_total++
  if (wasIn) bans.disconnected(clientId, subject.tenant)
}

/** When the broker stops, its own log line is enough. Lines for all clients would add nothing. */
const { because: stopping } = endedFor(ReasonCode.ServerShuttingDown, "")

export const connectionLog = {
  closed,
  disconnected,
  notAccepted,
  refused,
  authenticated,
  connected,
  protocolError,
  timedOut
} as const
