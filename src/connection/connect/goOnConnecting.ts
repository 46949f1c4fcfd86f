// Leads a client from its CONNECT to the request for its session. It runs the checks, and sends AUTH packets if the
// client has to prove its identity. The connection calls this with the CONNECT, and again when a result is there.
// Invariant: the session is requested once, and only after all checks have passed.
import type { Subject } from "../../access/rules/Rule.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import type { ClientConnection } from "../../session/ClientConnection.ts"
import { MountTranslation } from "../../session/mountpoint.ts"
import { OutgoingAliases } from "../../session/outgoing/OutgoingAliases.ts"
import type { Sessions } from "../../session/Sessions.ts"
import type { Translation } from "../../session/Translation.ts"
import { connectionLog } from "../connectionLog.ts"
import type { ConnectionServices } from "../ConnectionServices.ts"
import { Phase } from "../Phase.ts"
import type { Refusal } from "../Refusal.ts"
import { checkConnect } from "./checks.ts"
import type { ConnectAttempt } from "./ConnectAttempt.ts"

/** The connection of the client. It holds these fields itself, because its session reads them for each message. */
export interface ConnectingClient extends ClientConnection {
  readonly services: ConnectionServices
  readonly clientId: string
  phase: Phase
  subject: Subject
  mountpoint: string
  translation: Translation | undefined
  receiveMaximum: number
  aliases: OutgoingAliases | undefined
  refuse(refusal: Refusal): void
  sendAuth(bytes: Uint8Array): void
}

/** Runs the checks until one refuses the client, one has to wait, or all have passed. */
export const goOnConnecting = (
  connection: ConnectingClient,
  attempt: ConnectAttempt,
  sessions: Pick<Sessions, "request">
): void => {
  const result = checkConnect(attempt)
  if (result === undefined) return requestSession(connection, attempt, sessions)
  if ("reasonCode" in result) return connection.refuse(result)
  if (result._tag === "Awaited") {
    // The exchange of AUTH packets is over if a plugin is asked.
    connection.phase = Phase.Opening
    return
  }
  connection.phase = Phase.Authenticating
  connection.sendAuth(result.bytes)
}

const requestSession = (
  connection: ConnectingClient,
  attempt: ConnectAttempt,
  sessions: Pick<Sessions, "request">
): void => {
  const { connect, expiryMillis, mountpoint, names, subject } = attempt
  const { services } = connection
  connection.phase = Phase.Opening
  connection.mountpoint = mountpoint
  if (mountpoint !== "") connection.translation = new MountTranslation(mountpoint, services.topics)
  connection.subject = subject
  connection.receiveMaximum = connect.receiveMaximum
  connection.aliases = OutgoingAliases.within(connect.topicAliasMaximum, services.settings.connection)
  connectionLog.authenticated(connection, names.userName)
  attempt.names = subject
  if (sessions.request({ _tag: "Open", clientId: connection.sessionId, connection, connect, expiryMillis })) return
  connection.refuse({ reasonCode: ReasonCode.ServerBusy, reason: "the registry of sessions is overloaded" })
}
