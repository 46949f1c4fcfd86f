// Leads a client from its CONNECT to the request for its session. Every CONNECT passes these checks, from top to
// bottom. A check returns the refusal that the client gets, or nothing. It may also store results in the attempt, for
// later checks and for the session. The decoder has refused wrong protocol names, levels and flags before
// (mqtt/decodeControl.ts).
import { randomUUID } from "node:crypto"
import type { Awaited } from "../../../access/authentication/Authentication.ts"
import { checkedUserName } from "../../../access/authentication/Authenticator.ts"
import { distrustOf } from "../../../access/certificates/distrustOf.ts"
import type { Subject } from "../../../access/rules/Rule.ts"
import { isMisplaced, misplaced } from "../../../access/tenants/isMisplaced.ts"
import { revoked } from "../../../base/platform/ClientTrust.ts"
import { isReservedClientId, sessionIdOf } from "../../../config/sessionIds.ts"
import { ownBridgeAdvice } from "../../../config/settingsWarnings.ts"
import { TopicTemplate } from "../../../config/TopicTemplate.ts"
import { markName } from "../../../mqtt/bridgeMark.ts"
import { controlCharacter, hasControl, haveControl } from "../../../mqtt/controlCharacters.ts"
import { PacketType } from "../../../mqtt/Packet.ts"
import { ProtocolError } from "../../../mqtt/ProtocolError.ts"
import { type MqttRefusal, ReasonCode, reasonName } from "../../../mqtt/ReasonCode.ts"
import { hasMoreBytes, hasMoreLevels } from "../../../mqtt/Topic.ts"
import type { ClientConnection } from "../../session/ClientConnection.ts"
import {
  fitsMount,
  listenerMount,
  mountedConnect,
  mountpointFor,
  MountTranslation,
  tenantMount
} from "../../session/mountpoint.ts"
import { OutgoingAliases } from "../../session/outgoing/OutgoingAliases.ts"
import type { Sessions } from "../../session/Sessions.ts"
import type { Translation } from "../../session/Translation.ts"
import { connectionLog } from "../connectionLog.ts"
import type { ConnectionServices } from "../ConnectionServices.ts"
import { Phase } from "../Phase.ts"
import { acceptance, expiryOfInterval, fittingConnack } from "../responses.ts"
import type { ConnectAttempt } from "./ConnectAttempt.ts"
import type { AuthToSend } from "./EnhancedAuth.ts"

/** `Awaited` and `Send` stop the list until authentication has a result. Then the same check runs again. */
export type CheckResult = MqttRefusal | Awaited | AuthToSend | undefined

type Check = (attempt: ConnectAttempt) => CheckResult

export const connectChecks: ReadonlyArray<Check> = [
  checkListener,
  checkAddress,
  checkTrust,
  noteCertificate,
  takeCertificateName,
  checkClientIdLength,
  assignClientId,
  checkWillQoS,
  checkWillRetain,
  checkWillTopic,
  checkControlCharacters,
  checkBans, // checks the client id and the address
  authenticate,
  checkGivenClientId,
  checkOwnBridge,
  checkBans, // again: the names are now authenticated, and a ban may have come in the meantime
  checkUser,
  askPlugins,
  checkUser, // again: the user may have been disabled in the meantime
  checkStillAllowed,
  checkTrust, // again, after the last check that waits. From here on app/access/recheckClients.ts finds the client
  chooseMountpoint,
  checkTenant,
  checkWillDestination,
  mountWill,
  limitSessionExpiry,
  limitKeepAlive,
  checkConnackSize
]

/** Runs the checks that are left. Returns undefined when all have passed: then the client may have its session. */
export const checkConnect = (attempt: ConnectAttempt): CheckResult => {
  for (; attempt.passed < connectChecks.length; attempt.passed++) {
    const result = connectChecks[attempt.passed]?.(attempt)
    if (result !== undefined) return result
  }
  return undefined
}

/**
 * The listener has checked limits, overload and shutdown when it accepted the socket. If it refused the client, the
 * client gets the reason now.
 */
function checkListener({ connection }: ConnectAttempt): CheckResult {
  return connection.refusal
}

/**
 * The address is unknown if the client disconnected at once. Such a client is refused, because the rules about
 * addresses cannot be checked.
 */
function checkAddress({ connection: { socket } }: ConnectAttempt): CheckResult {
  return socket.remoteAddress === "" ? refuse(ReasonCode.NotAuthorized, "its address is not known any more") : undefined
}

/** The handshake does not know the certificates that the broker has revoked itself, and may be long ago. */
function checkTrust({ connection: { services, socket, trust } }: ConnectAttempt): CheckResult {
  const distrust = distrustOf(socket.peerCertificate, trust, services.clientCertificates, false)
  if (distrust === undefined) return undefined
  const refusal = refuse(ReasonCode.NotAuthorized, distrust.reason)
  return distrust === revoked ? { ...refusal, blame: "nobody" } : refusal
}

/** The handshake has shown that a device has this certificate, even if a later check refuses it. */
function noteCertificate({ connection: { services, socket: { peerCertificate } } }: ConnectAttempt): CheckResult {
  if (peerCertificate !== undefined) services.clientCertificates.noteUse(peerCertificate)
  return undefined
}

/** `listeners.*.certificate_as`: the name in the certificate replaces the one in CONNECT. */
function takeCertificateName(attempt: ConnectAttempt): CheckResult {
  const { connect, connection: { socket: { peerCertificate } }, listener: { certificateAs, clientCertificate } } =
    attempt
  if (certificateAs === "none") return undefined
  if (peerCertificate === undefined) {
    return clientCertificate === "required"
      ? refuse(ReasonCode.NotAuthorized, "the client certificate is not known any more")
      : undefined
  }
  const [kind, name] = certificateAs.endsWith("_cn")
    ? ["common name", peerCertificate.commonName]
    : certificateAs.endsWith("_dn")
    ? ["usable subject", peerCertificate.distinguishedName]
    : ["usable alternative name (URI, DNS or e-mail)", peerCertificate.alternativeName]
  if (name === undefined || name === "") {
    return refuse(
      ReasonCode.NotAuthorized,
      `the client certificate has no ${kind}, which certificate_as = ${certificateAs} needs`
    )
  }
  attempt.isNameCertified = certificateAs.startsWith("user_name")
  attempt.connect = attempt.isNameCertified ? { ...connect, username: name } : { ...connect, clientId: name }
  return undefined
}

/**
 * A client id may have more than 23 bytes and any characters [MQTT-3.1.3-5] [MQTT5-3.1.3-5]. Above the limit it is
 * refused [MQTT-3.1.3-9] [MQTT5-3.1.3-8].
 */
function checkClientIdLength({ connect, connection }: ConnectAttempt): CheckResult {
  return hasMoreBytes(connect.clientId, connection.services.settings.connection.maxClientIdLength)
    ? refuse(ReasonCode.ClientIdentifierNotValid, "client id longer than connection.max_client_id_length")
    : undefined
}

/** A client without a client id gets one from the server [MQTT-3.1.3-6] [MQTT5-3.1.3-6] [MQTT5-3.1.3-7]. */
function assignClientId(attempt: ConnectAttempt): CheckResult {
  const { cleanStart, clientId, protocolVersion } = attempt.connect
  // [MQTT-3.1.3-7] [MQTT-3.1.3-8] [MQTT-3.1.3-9] [MQTT31-4] A session that outlives its connection needs a client id.
  // MQTT 3.1 always needs one.
  if (clientId === "" && (protocolVersion === 3 || (protocolVersion === 4 && !cleanStart))) {
    return refuse(ReasonCode.ClientIdentifierNotValid, "empty client id")
  }
  attempt.clientId = clientId === "" ? `emqttd-${randomUUID()}` : clientId
  return undefined
}

/** [MQTT5-3.2.2-12] */
function checkWillQoS({ connect: { will }, connection: { services: { settings } } }: ConnectAttempt): CheckResult {
  return will !== undefined && will.qos > settings.connection.maximumQoS
    ? refuse(ReasonCode.QoSNotSupported, "QoS of the will above connection.maximum_qos")
    : undefined
}

/** [MQTT5-3.2.2-13] */
function checkWillRetain({ connect: { will }, connection: { services: { settings } } }: ConnectAttempt): CheckResult {
  return will?.retain === true && !settings.connection.retainAvailable
    ? refuse(ReasonCode.RetainNotSupported, "a retained will, and connection.retain_available is false")
    : undefined
}

function checkWillTopic({ connect: { will }, connection: { services: { settings } } }: ConnectAttempt): CheckResult {
  const { maxTopicLength, maxTopicLevels } = settings.connection
  if (will === undefined) return undefined
  return hasMoreLevels(will.topic, maxTopicLevels) || hasMoreBytes(will.topic, maxTopicLength)
    ? refuse(
      ReasonCode.TopicNameInvalid,
      "the will topic is above connection.max_topic_levels or connection.max_topic_length"
    )
    : undefined
}

/** The client id becomes a part of topics and properties. */
function checkControlCharacters({ clientId, connect: { will }, connection }: ConnectAttempt): CheckResult {
  if (!connection.services.settings.connection.refusesControl) return undefined
  if (hasControl(clientId)) return refuse(ReasonCode.ClientIdentifierNotValid, `the client id has ${controlCharacter}`)
  if (will === undefined) return undefined
  if (hasControl(will.topic)) return refuse(ReasonCode.TopicNameInvalid, `the will topic has ${controlCharacter}`)
  return haveControl(will.properties)
    ? refuse(ReasonCode.MalformedPacket, `a property of the will has ${controlCharacter}`)
    : undefined
}

/** If there are tenants, nobody knows whose names these are before the login, or before the plugin that names one. */
function checkBans(
  { allowed, clientId, connection: { services, socket }, listener, tenant, userName }: ConnectAttempt
): CheckResult {
  const { tenantGate } = services.authentication
  const isKnown = tenantGate?.isInUse !== true ||
    (allowed !== undefined && !tenantGate.needsPlugin({ listener: listener.name, tenant }))
  const address = socket.remoteAddress
  return services.bans.refusal(
    isKnown ? { clientId, userName, tenant, address } : { clientId: undefined, userName: undefined, address }
  )
}

/** [MQTT-3.1.4-2] [MQTT5-3.1.4-2] The client gets only the reason code and its name. The log has the details. */
function authenticate(attempt: ConnectAttempt): CheckResult {
  const result = attempt.authenticate()
  if (result._tag === "Deny") return { ...result, reasonForClient: reasonName(result.reasonCode) }
  if (result._tag !== "Allow") return result
  attempt.allowed = result
  attempt.clientId = result.clientId ?? attempt.clientId
  const userName = checkedUserName(
    { userName: attempt.connect.username, isNameCertified: attempt.isNameCertified },
    result
  )
  const { connection: { services, socket: { peerCertificate: certificate } }, listener: { name: listener } } = attempt
  const { by, source, tenant, tenantKey, tenantSource } = result
  const login = { by, source, userName, tenant, tenantKey, tenantSource, listener, certificate }
  const refusal = attempt.identify(services.authentication.tenantGate?.identify(login) ?? { userName })
  const { onlyTenant = attempt.tenant } = attempt.connection.socket
  return onlyTenant === attempt.tenant
    ? refusal
    : refuse(ReasonCode.BadUserNameOrPassword, "the test client of a tenant needs a login of that tenant")
}

function checkUser({ clientId, connection: { services, socket }, tenant, userName }: ConnectAttempt): CheckResult {
  const certificateName = socket.peerCertificate?.commonName
  return services.authentication.refusalOfUser?.({ clientId, userName, tenant, certificateName })
}

/** `onConnect` of the plugins. It may name the tenant, whose bans hold then. */
function askPlugins(attempt: ConnectAttempt): CheckResult {
  return attempt.askPlugins() ?? attempt.takePluginsTenant() ?? (attempt.tenant && checkBans(attempt))
}

function checkStillAllowed(attempt: ConnectAttempt): CheckResult {
  const refusal = attempt.recheck()
  return refusal && { ...refusal, reasonForClient: reasonName(refusal.reasonCode) }
}

function checkGivenClientId({ allowed, clientId, connection }: ConnectAttempt): CheckResult {
  if (isReservedClientId(clientId)) {
    return refuse(
      ReasonCode.ClientIdentifierNotValid,
      "the client id has U+001F after its first word: bridge, rule or tenant"
    )
  }
  return clientId === "" || hasMoreBytes(clientId, connection.services.settings.connection.maxClientIdLength)
    ? refuse(
      ReasonCode.ClientIdentifierNotValid,
      `${allowed?.by} gives it a client id that is empty or longer than connection.max_client_id_length`
    )
    : undefined
}

/** The mount point of a tenant replaces `listeners.*.mountpoint`, which may have the client's names in it. */
function chooseMountpoint(attempt: ConnectAttempt): CheckResult {
  const { clientId, listener, tenant, userName } = attempt
  if (tenant !== undefined) {
    attempt.mount = tenantMount(tenant)
    return hasMoreBytes(sessionIdOf(clientId, tenant), 65_535)
      ? refuse(ReasonCode.ClientIdentifierNotValid, "the client id is too long for the name of its tenant")
      : undefined
  }
  const mounted = mountpointFor(listener.mountpoint, clientId, userName)
  if (mounted !== undefined && attempt.connection.services.settings.connection.refusesControl && hasControl(mounted)) {
    return refuse(ReasonCode.BadUserNameOrPassword, `its mount point would have ${controlCharacter}`)
  }
  if (mounted !== undefined) {
    attempt.mount = listenerMount(mounted, listener.mountResponseTopic)
    return undefined
  }
  const setting = `listeners.${listener.name}.mountpoint`
  if (!new TopicTemplate(listener.mountpoint, "anywhere").has("userName")) {
    return refuse(ReasonCode.ClientIdentifierNotValid, `no name for ${setting}: ${badName}`)
  }
  return refuse(
    ReasonCode.BadUserNameOrPassword,
    userName === undefined ? `no checked user name for ${setting}` : `no name for ${setting}: ${badName}`
  )
}

/** The tenant or the settings that name it may have changed while the client waited. */
function checkTenant(attempt: ConnectAttempt): CheckResult {
  const { connection: { services: { authentication }, socket }, mount: { mountpoint } } = attempt
  const { tenantGate } = authentication
  if (tenantGate?.isInUse !== true) return undefined
  const { subject } = attempt
  return tenantGate.refusalAt(subject, mountpoint) ??
    (isMisplaced(authentication, subject, socket.peerCertificate)
      ? refuse(ReasonCode.ServerBusy, misplaced)
      : undefined)
}

const badName = "empty, with /, + or #, or with $ in front"

/** A will may be rewritten or delayed. Only now can its client be told that this will not work. */
function checkWillDestination(attempt: ConnectAttempt): CheckResult {
  const { connect, connect: { will }, connection: { services: { rewriter, scheduler } } } = attempt
  if (will === undefined) return undefined
  const destination = rewriter.destinationOf(will.topic, attempt.subject, scheduler.now)
  if ("error" in destination) return refuse(ReasonCode.TopicNameInvalid, `the will topic: ${destination.error}`)
  const { replaced, topic } = destination
  if (topic === will.topic) return undefined
  attempt.connect = {
    ...connect,
    will: { ...will, aclTopics: replaced === undefined ? [topic] : [replaced, topic] }
  }
  return undefined
}

function mountWill(attempt: ConnectAttempt): CheckResult {
  const { connect, mount, userName } = attempt
  if (connect.will !== undefined && !fitsMount(mount, connect.will)) {
    return refuse(ReasonCode.TopicNameInvalid, "the will topic is too long for the mount point")
  }
  attempt.connect = mountedConnect(
    mount,
    userName === connect.username ? connect : { ...connect, username: userName }
  )
  return undefined
}

/** MQTT 5 gives an interval. MQTT 3 only says whether the session ends with its connection. */
function limitSessionExpiry(attempt: ConnectAttempt): CheckResult {
  const { connect, connection: { services: { settings } } } = attempt
  if (connect.protocolVersion === 5) {
    attempt.expiryMillis = expiryOfInterval(settings, connect.sessionExpiryInterval ?? 0)
  } else if (!connect.cleanStart) {
    attempt.expiryMillis = Math.min(settings.session.persistentExpiryMillis, settings.session.maxExpiryMillis)
  }
  return undefined
}

/** [MQTT5-3.1.2-21] [MQTT5-3.2.2-22] The client's own Keep Alive applies, unless CONNACK gives it another one. */
function limitKeepAlive(attempt: ConnectAttempt): CheckResult {
  const asked = attempt.connect.keepAliveSeconds
  const most = attempt.connection.services.settings.connection.maxKeepAliveSeconds
  attempt.keepAliveSeconds = most > 0 && (asked === 0 || asked > most) ? most : asked
  return undefined
}

/** A client that cannot take its CONNACK [MQTT5-3.1.2-24] must not take over a session first. */
function checkConnackSize(attempt: ConnectAttempt): CheckResult {
  const { connect: { maximumPacketSize }, connection: { services: { settings } } } = attempt
  if (maximumPacketSize >= roomForAnyConnack) return undefined
  return fittingConnack(acceptance(settings, attempt, false), maximumPacketSize) === undefined
    ? refuse(ReasonCode.PacketTooLarge, "CONNACK is larger than the client's Maximum Packet Size")
    : undefined
}

/** In bytes. Only `connection.response_information` can be long. */
const roomForAnyConnack = 128 * 1024

function refuse(reasonCode: number, reason: string): MqttRefusal {
  return { reasonCode, reason }
}

/**
 * Refuses a bridge of this broker or cluster that has connected to it with MQTT 5. Each of its messages would carry the
 * mark of this broker and be dropped, while the bridge looked connected. A client that only claims to be such a bridge
 * is refused too, and gains nothing.
 */
function checkOwnBridge({ connect, connection }: ConnectAttempt): CheckResult {
  const claimed = connect.userProperties.find(([name]) => name === markName)?.[1]
  if (claimed === undefined || !connection.services.router.marks.isOwnName(claimed)) return undefined
  const reason = `the bridge has reached its own broker or cluster, and ${ownBridgeAdvice}`
  return { reasonCode: ReasonCode.UseAnotherServer, reason }
}

// --- from the checks to the session ----------------------------------------------------------------------------------
// The connection calls `resumeConnecting` with the CONNECT, and again when a result is there. It sends AUTH packets if
// the client has to prove its identity.
// The session is requested once, and only after all checks have passed.

/** The connection of the client. It holds these fields itself, because its session reads them for each message. */
export interface ConnectingClient extends ClientConnection {
  readonly services: ConnectionServices
  readonly clientId: string
  readonly listenerAddress: string
  phase: Phase
  subject: Subject
  mountpoint: string
  translation: Translation | undefined
  receiveMaximum: number
  aliases: OutgoingAliases | undefined
  refuse(refusal: MqttRefusal): void
  sendAuth(bytes: Uint8Array): void
}

/** Runs the checks until one refuses the client, one has to wait, or all have passed. */
export const resumeConnecting = (connection: ConnectingClient, attempt: ConnectAttempt, sessions: Sessions): void => {
  const isFirstCall = attempt.passed === 0 && attempt.connection.refusal === undefined
  const result = (isFirstCall ? sessions.admission.refusalBeforeLogin(attempt.connect) : undefined) ??
    checkConnect(attempt)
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

/** True if its token, its certificate or its user names the client id. */
const isBoundToClientId = ({ allowed, connection: { services, socket }, listener }: ConnectAttempt, subject: Subject) =>
  allowed?.clientId !== undefined ||
  (socket.peerCertificate !== undefined && listener.certificateAs.startsWith("client_id")) ||
  services.authentication.isBound?.(subject) === true

const requestSession = (connection: ConnectingClient, attempt: ConnectAttempt, sessions: Sessions): void => {
  const { connect, expiryMillis, mount, mount: { mountpoint }, names, subject } = attempt
  const { services } = connection
  connection.phase = Phase.Opening
  connection.mountpoint = mountpoint
  if (mountpoint !== "") connection.translation = new MountTranslation(mount, services.topics)
  const login: Subject = isBoundToClientId(attempt, subject) ? { ...subject, isBoundToClientId: true } : subject
  connection.subject = services.ledger.withExemption(services.leaks.withEpoch(login), attempt.listener.name)
  connection.receiveMaximum = connect.receiveMaximum
  connection.aliases = OutgoingAliases.within(connect.topicAliasMaximum, services.settings.connection)
  connectionLog.authenticated(connection, names.userName)
  attempt.names = subject
  const [clientId, { arrivalToken }] = [connection.sessionId, attempt]
  if (sessions.request({ _tag: "Open", clientId, connection, connect, expiryMillis, arrivalToken })) return
  connection.refuse({ reasonCode: ReasonCode.ServerBusy, reason: "the registry of sessions is overloaded" })
}

/**
 * Closes a connection whose first byte cannot begin a CONNECT. Otherwise an HTTP request, a TLS handshake or a port
 * scanner would keep its slot until connection.connect_timeout. Throws ProtocolError [MQTT-3.1.0-1] [MQTT5-3.1.0-1].
 */
export const validateFirstByte = (chunk: Buffer): void => {
  const first = chunk[0]
  if (first === connectHeader || first === undefined) return
  const spoken = otherProtocol(chunk)
  // The decoder validates the flags of a CONNECT, as it does for every packet [MQTT-2.2.2-2]. The first byte of a TLS
  // record also has the packet type CONNECT, but its flags are invalid for a CONNECT.
  if (first >> 4 === PacketType.Connect && spoken === undefined) return
  const what = spoken === undefined
    ? "the first packet is not a CONNECT"
    : `the first packet is not a CONNECT: ${spoken}`
  throw new ProtocolError(ReasonCode.ProtocolError, "MQTT-3.1.0-1", what)
}

const connectHeader = PacketType.Connect << 4
const httpRequest = /^(?:GET|POST|HEAD|PUT|OPTIONS) /

/** Names the two protocols whose clients most often use the wrong port, as a hint in the operator's log. */
const otherProtocol = (chunk: Buffer): string | undefined => {
  if (chunk[0] === 0x16 && (chunk[1] === undefined || chunk[1] === 3)) {
    return "a TLS handshake; this listener has no TLS, so use one of type tls or wss"
  }
  if (httpRequest.test(chunk.toString("latin1", 0, 8))) {
    return "an HTTP request; WebSocket needs a listener of type ws or wss"
  }
  return undefined
}
