// The responses to a client: CONNACK, SUBACK, UNSUBACK and DISCONNECT. CONNACK and DISCONNECT lose their texts if they
// would exceed the client's Maximum Packet Size. Plain functions.
import { announcedReceiveMaximum, offeredTopicAliases } from "../../config/sections/connection.ts"
import type { Settings } from "../../config/Settings.ts"
import { connectVersion } from "../../mqtt/decodeControl.ts"
import { type Connack, encodeConnack, encodeDisconnect } from "../../mqtt/encodeControl.ts"
import type { FrameReader } from "../../mqtt/FrameReader.ts"
import { type Connect, PacketType, type ProtocolVersion } from "../../mqtt/Packet.ts"
import type { ProtocolError } from "../../mqtt/ProtocolError.ts"
import { type MqttRefusal, ReasonCode } from "../../mqtt/ReasonCode.ts"
import type { ConnectAttempt } from "./connect/ConnectAttempt.ts"

/** The CONNACK that accepts a client. It has only values that differ from the client's request or from the defaults. */
export const acceptance = (
  { connection }: Settings,
  { clientId, connect, enhanced, expiryMillis, keepAliveSeconds }: ConnectAttempt,
  sessionPresent: boolean
): Connack => ({
  version: connect.protocolVersion,
  sessionPresent,
  reasonCode: ReasonCode.Success,
  sessionExpiryInterval: expiryMillis < expiryAsked(connect) ? Math.ceil(expiryMillis / 1000) : undefined,
  receiveMaximum: connection.receiveMaximum < 65_535 ? announcedReceiveMaximum(connection) : undefined,
  // [MQTT5-3.2.2-9]
  maximumQoS: connection.maximumQoS < 2 ? connection.maximumQoS : undefined,
  retainAvailable: connection.retainAvailable ? undefined : false,
  maximumPacketSize: connection.maxPacketSize,
  // [MQTT5-3.2.2-16] only where the server has chosen it
  assignedClientIdentifier: connect.clientId === "" ? clientId : undefined,
  // Without Clean Start a client repeats its messages, even if its session has ended with the connection.
  topicAliasMaximum: offeredTopicAliases(connection, expiryMillis > 0 || !connect.cleanStart) || undefined,
  wildcardSubscriptionAvailable: connection.wildcardAvailable ? undefined : false,
  sharedSubscriptionAvailable: connection.sharedAvailable ? undefined : false,
  // [MQTT5-3.2.2-21]
  serverKeepAlive: keepAliveSeconds === connect.keepAliveSeconds ? undefined : keepAliveSeconds,
  // [MQTT5-3.1.2-28] only for clients that ask for it
  responseInformation: connect.requestResponseInformation && connection.responseInformation !== ""
    ? connection.responseInformation
    : undefined,
  // [MQTT5-4.12.0-5] [MQTT5-4.12.0-6] the method of CONNECT, if there is one
  authenticationMethod: enhanced?.method,
  authenticationData: enhanced?.lastData
})

export const refusalConnack = (
  version: ProtocolVersion,
  { reason, reasonCode, reasonForClient }: MqttRefusal,
  /** With these reason codes, the broker may redirect the client to another server. */
  settings?: Settings
): Connack => ({
  version,
  sessionPresent: false, // [MQTT-3.2.2-4] [MQTT5-3.2.2-6]
  // [MQTT5-3.2.2-8] one of section 3.2.2.2
  reasonCode,
  reasonString: reasonForClient ?? reason,
  serverReference: settings === undefined ? undefined : serverReferenceOf(settings, reasonCode)
})

/**
 * Leaves the reason text out if it makes the packet too large [MQTT5-3.2.2-19] [MQTT5-3.2.2-20]. Returns undefined if
 * it is still too large [MQTT5-3.1.2-24].
 */
export const fittingConnack = (connack: Connack, maximumPacketSize: number): Uint8Array | undefined => {
  const full = encodeConnack(connack)
  if (full.length <= maximumPacketSize) return full
  const bare = encodeConnack({ ...connack, reasonString: undefined })
  return bare.length <= maximumPacketSize ? bare : undefined
}

/**
 * Leaves the texts out if they make the packet too large [MQTT5-3.14.2-3] [MQTT5-3.14.2-4]. Returns undefined if it is
 * still too large.
 */
export const fittingDisconnect = (
  settings: Settings,
  { reason, reasonCode }: MqttRefusal,
  maximumPacketSize: number
): Uint8Array | undefined => {
  const full = encodeDisconnect(reasonCode, {
    reasonString: reason === "" ? undefined : reason,
    serverReference: serverReferenceOf(settings, reasonCode)
  })
  if (full.length <= maximumPacketSize) return full
  const bare = encodeDisconnect(reasonCode)
  return bare.length <= maximumPacketSize ? bare : undefined
}

/**
 * Returns `connection.server_reference` if this server is busy, unavailable or stopping. Undefined: the client is not
 * redirected.
 */
export const serverReferenceOf = ({ connection }: Settings, reasonCode: number): string | undefined =>
  sentElsewhere.has(reasonCode) && connection.serverReference !== "" ? connection.serverReference : undefined

const sentElsewhere: ReadonlySet<number> = new Set([
  ReasonCode.ServerUnavailable,
  ReasonCode.ServerBusy,
  ReasonCode.UseAnotherServer,
  ReasonCode.ServerMoved,
  ReasonCode.ServerShuttingDown
])

/**
 * The protocol version of the CONNACK that refuses a malformed CONNECT. Undefined: the client gets no response. MQTT
 * 3.1.1 has a response only for a protocol level that is not supported [MQTT-3.1.2-2]. A client that names another
 * protocol gets none.
 */
export const connackVersion = (reader: FrameReader, error: ProtocolError): ProtocolVersion | undefined => {
  if (reader.header >> 4 !== PacketType.Connect || error.clause === "MQTT-3.1.2-1") return undefined
  if (connectVersion(reader) === 5) return 5
  return error.reasonCode === ReasonCode.UnsupportedProtocolVersion ? 4 : undefined
}

// --- the session expiry ----------------------------------------------------------------------------------------------
// The Session Expiry Interval of MQTT 5 in ms: how long a session outlives its connection. CONNECT and DISCONNECT ask
// for it.

const neverExpires = 0xffff_ffff

const millisOf = (seconds: number): number => seconds === neverExpires ? Infinity : seconds * 1000

/** Returns at most `session.max_expiry`. 0xFFFFFFFF seconds mean that the session never expires. */
export const expiryOfInterval = (settings: Settings, seconds: number): number =>
  Math.min(millisOf(seconds), settings.session.maxExpiryMillis)

/**
 * Returns the session expiry that an MQTT 5 client has asked for, in ms. CONNACK tells the client when it gets less.
 */
const expiryAsked = ({ protocolVersion, sessionExpiryInterval }: Connect): number =>
  protocolVersion !== 5 || sessionExpiryInterval === undefined ? 0 : millisOf(sessionExpiryInterval)
