// Decodes the packets that a client sends, except PUBLISH and its acknowledgements. It checks the bytes against the
// specifications while it reads them.
import { ByteReader } from "./ByteReader.ts"
import type { FrameReader } from "./FrameReader.ts"
import {
  type Auth,
  type Connect,
  type ControlPacket,
  type Disconnect,
  noMaximumPacketSize,
  PacketType,
  type Pingreq,
  type ProtocolVersion,
  type QoS,
  type Will
} from "./Packet.ts"
import { nothingFound, PacketKind, readProperties } from "./Properties.ts"
import { malformed, ProtocolError, protocolError } from "./ProtocolError.ts"
import { ReasonCode } from "./ReasonCode.ts"
import { RequestDecoder } from "./RequestDecoder.ts"
import { hasWildcard } from "./Topic.ts"

/**
 * Ignores `version` for CONNECT, which has its own. Throws ProtocolError, also for packet types that no client may
 * send.
 */
export const decodeControl = (reader: FrameReader, version: ProtocolVersion): ControlPacket => {
  const type = reader.header >> 4
  const flags = reader.header & 0x0f
  switch (type) {
    case PacketType.Connect:
      expectNoFlags(flags, "MQTT-2.2.2-2")
      return decodeConnect(reader)
    case PacketType.Subscribe:
      return decodeRequest(reader, version, "Subscribe")
    case PacketType.Unsubscribe:
      return decodeRequest(reader, version, "Unsubscribe")
    case PacketType.Pingreq:
      expectNoFlags(flags, "MQTT-2.2.2-2")
      if (reader.end !== reader.bodyStart) throw malformed("MQTT5-3.12.1", "a PINGREQ with a body")
      return pingreq
    case PacketType.Disconnect:
      // [MQTT-3.14.1-1]
      expectNoFlags(flags, "MQTT-3.14.1-1")
      return decodeDisconnect(reader, version)
    case PacketType.Auth:
      if (version !== 5) throw malformed("MQTT-4.8.0-1", "packet type 15 before MQTT 5")
      // [MQTT-3.15.1-1]
      expectNoFlags(flags, "MQTT-3.15.1-1")
      return decodeAuth(reader)
    default:
      throw type === 0
        ? malformed("MQTT5-2.1.2", "packet type 0")
        : protocolError("MQTT5-2.1.2", `packet type ${type}, which a client does not send`)
  }
}

const pingreq: Pingreq = { _tag: "Pingreq" }

/** Decodes all filters at once. A connection decodes large packets in portions instead. */
const decodeRequest = (reader: FrameReader, version: ProtocolVersion, tag: "Subscribe" | "Unsubscribe") => {
  const decoder = new RequestDecoder(reader, version, tag)
  decoder.read(Infinity)
  return decoder.packet
}

const decodeDisconnect = (reader: FrameReader, version: ProtocolVersion): Disconnect => {
  const bytes = new ByteReader(reader.buffer, reader.bodyStart, reader.end)
  if (version !== 5) bytes.expectEnd()
  const reasonCode = bytes.left === 0 ? ReasonCode.NormalDisconnection : bytes.byte()
  // [MQTT-3.14.2-1]
  if (!disconnectReasons.includes(reasonCode)) {
    throw protocolError("MQTT-3.14.2-1", `reason code ${reasonCode} in a DISCONNECT from a client`)
  }
  const found = bytes.left === 0 ? nothingFound : readProperties(bytes, PacketKind.Disconnect)
  bytes.expectEnd()
  return {
    _tag: "Disconnect",
    reasonCode,
    sessionExpiryInterval: found.sessionExpiryInterval,
    reasonString: found.reasonString,
    serverReference: found.serverReference,
    userProperties: found.userProperties
  }
}

/** The reason codes of section 3.14.2.1 that a client may send. Only a server may send the others. */
export const disconnectReasons: ReadonlyArray<number> = [
  ReasonCode.NormalDisconnection,
  ReasonCode.DisconnectWithWillMessage,
  ReasonCode.UnspecifiedError,
  ReasonCode.MalformedPacket,
  ReasonCode.ProtocolError,
  ReasonCode.ImplementationSpecificError,
  ReasonCode.TopicNameInvalid,
  ReasonCode.ReceiveMaximumExceeded,
  ReasonCode.TopicAliasInvalid,
  ReasonCode.PacketTooLarge,
  ReasonCode.MessageRateTooHigh,
  ReasonCode.QuotaExceeded,
  ReasonCode.AdministrativeAction,
  ReasonCode.PayloadFormatInvalid
]

const decodeAuth = (reader: FrameReader): Auth => {
  const bytes = new ByteReader(reader.buffer, reader.bodyStart, reader.end)
  const reasonCode = bytes.left === 0 ? ReasonCode.Success : bytes.byte()
  // [MQTT-3.15.2-1] Only the server may send Success.
  if (reasonCode !== ReasonCode.ContinueAuthentication && reasonCode !== ReasonCode.ReAuthenticate) {
    throw protocolError("MQTT-3.15.2-1", `reason code ${reasonCode} in an AUTH from a client`)
  }
  const found = bytes.left === 0 ? nothingFound : readProperties(bytes, PacketKind.Auth)
  bytes.expectEnd()
  if (found.authenticationMethod === undefined) {
    throw protocolError("MQTT5-3.15.2.2.2", "an AUTH without an authentication method")
  }
  return {
    _tag: "Auth",
    reasonCode,
    authenticationMethod: found.authenticationMethod,
    authenticationData: found.authenticationData,
    reasonString: found.reasonString,
    userProperties: found.userProperties
  }
}

const expectNoFlags = (flags: number, clause: string): void => {
  // [MQTT-2.2.2-1] [MQTT-2.2.2-2] [MQTT-2.1.3-1]
  if (flags !== 0) throw malformed(clause, `fixed header flags ${flags} where they must be 0`)
}

// --- CONNECT ---------------------------------------------------------------------------------------------------------
// Decodes CONNECT of all versions in one pass, with all checks of section 3.1. The decoder only decides whether the
// packet is valid. The connection validates its content: an empty client id, a wrong password, a version that the
// listener does not accept.

const Flag = {
  Reserved: 1,
  CleanStart: 2,
  Will: 4,
  WillQoS: 0x18,
  WillRetain: 0x20,
  Password: 0x40,
  Username: 0x80
} as const

// [MQTT-3.1.4-1] [MQTT5-3.1.4-1] An invalid CONNECT is rejected here.
export const decodeConnect = (reader: FrameReader): Connect => {
  const bytes = new ByteReader(reader.buffer, reader.bodyStart, reader.end)
  const protocolName = bytes.string()
  // [MQTT-3.1.2-1]
  if (protocolName !== "MQTT" && protocolName !== "MQIsdp") {
    throw new ProtocolError(ReasonCode.UnsupportedProtocolVersion, "MQTT-3.1.2-1", "a CONNECT of another protocol")
  }
  const level = bytes.byte()
  const version = versionOf(protocolName, level & 0x7f)
  const flags = bytes.byte()
  checkConnectFlags(flags, version)
  const keepAliveSeconds = bytes.uint16()
  const properties = version === 5 ? readProperties(bytes, PacketKind.Connect) : nothingFound
  // [MQTT-3.1.3-3] [MQTT-3.1.3-4]
  const clientId = bytes.string()
  const will = (flags & Flag.Will) === 0 ? undefined : readWill(bytes, version, flags)
  // [MQTT-3.1.2-19] [MQTT-3.1.3-11] [MQTT5-3.1.2-17] [MQTT5-3.1.3-12]
  const username = follows(flags & Flag.Username, version, bytes) ? bytes.string() : undefined
  // [MQTT-3.1.2-21] [MQTT5-3.1.2-19]
  const password = follows(flags & Flag.Password, version, bytes) ? bytes.binary() : undefined
  // [MQTT-3.1.3-1] [MQTT-3.1.2-18] [MQTT-3.1.2-20] [MQTT5-3.1.2-16] [MQTT5-3.1.2-18] The fields were read in this
  // order. No bytes may follow them.
  bytes.expectEnd()
  return {
    _tag: "Connect",
    protocolVersion: version,
    cleanStart: (flags & Flag.CleanStart) !== 0,
    keepAliveSeconds,
    clientId,
    username,
    password,
    will,
    sessionExpiryInterval: properties.sessionExpiryInterval,
    receiveMaximum: properties.receiveMaximum ?? 65_535,
    maximumPacketSize: properties.maximumPacketSize ?? noMaximumPacketSize,
    topicAliasMaximum: properties.topicAliasMaximum ?? 0,
    requestResponseInformation: properties.requestResponseInformation === 1,
    requestProblemInformation: properties.requestProblemInformation !== 0,
    userProperties: properties.userProperties,
    authenticationMethod: properties.authenticationMethod,
    authenticationData: properties.authenticationData,
    bridge: level > 0x7f
  }
}

/**
 * The version of a CONNECT, even if the rest of the packet is invalid. The broker needs it to write a CONNACK that the
 * client understands. Undefined if the packet is not a CONNECT or its version is unknown.
 */
export const connectVersion = (reader: FrameReader): ProtocolVersion | undefined => {
  if (reader.header >> 4 !== 1) return undefined
  const { buffer, bodyStart, end } = reader
  if (bodyStart + 2 > end) return undefined
  const nameEnd = bodyStart + 2 + buffer.readUInt16BE(bodyStart)
  if (nameEnd >= end) return undefined
  const level = (buffer[nameEnd] as number) & 0x7f
  return level === 3 || level === 4 || level === 5 ? level : undefined
}

/** [MQTT31-5] In MQTT 3.1 the packet may end before the user name or the password in spite of the flags. */
const follows = (flag: number, version: ProtocolVersion, bytes: ByteReader): boolean =>
  flag !== 0 && (version !== 3 || bytes.left > 0)

const versionOf = (protocolName: string, level: number): ProtocolVersion => {
  // [MQTT31-1] [MQTT31-2] Each protocol name has its own levels.
  if (protocolName === "MQIsdp" ? level === 3 : level === 4 || level === 5) return level as ProtocolVersion
  // [MQTT-3.1.2-2]
  throw new ProtocolError(
    ReasonCode.UnsupportedProtocolVersion,
    "MQTT-3.1.2-2",
    `protocol level ${level} of ${protocolName}`
  )
}

const checkConnectFlags = (flags: number, version: ProtocolVersion): void => {
  const v5 = version === 5
  // [MQTT-3.1.2-3]
  if ((flags & Flag.Reserved) !== 0) throw malformed("MQTT-3.1.2-3", "a CONNECT with the reserved flag")
  if ((flags & Flag.Will) === 0) {
    // [MQTT-3.1.2-11] [MQTT-3.1.2-13] [MQTT5-3.1.2-11]
    if ((flags & Flag.WillQoS) !== 0) {
      throw malformed(v5 ? "MQTT5-3.1.2-11" : "MQTT-3.1.2-13", "a will QoS without a will")
    }
    // [MQTT-3.1.2-15] [MQTT5-3.1.2-13]
    if ((flags & Flag.WillRetain) !== 0) {
      throw malformed(v5 ? "MQTT5-3.1.2-13" : "MQTT-3.1.2-15", "a will retain flag without a will")
    }
  }
  // [MQTT-3.1.2-14] [MQTT5-3.1.2-12]
  if ((flags & Flag.WillQoS) === Flag.WillQoS) {
    throw malformed(v5 ? "MQTT5-3.1.2-12" : "MQTT-3.1.2-14", "a will with QoS 3")
  }
  // [MQTT-3.1.2-22] MQTT 5 allows a password without a user name.
  if (!v5 && (flags & (Flag.Username | Flag.Password)) === Flag.Password) {
    throw malformed("MQTT-3.1.2-22", "a password without a user name")
  }
}

const readWill = (bytes: ByteReader, version: ProtocolVersion, flags: number): Will => {
  // [MQTT-3.1.2-9]
  const found = version === 5 ? readProperties(bytes, PacketKind.Will) : nothingFound
  // [MQTT-3.1.3-10] [MQTT5-3.1.3-11]
  const topic = bytes.string()
  // [MQTT-3.3.2-2] [MQTT-4.7.3-1]
  if (topic === "" || hasWildcard(topic)) {
    throw new ProtocolError(ReasonCode.TopicNameInvalid, "MQTT-3.3.2-2", "an invalid will topic")
  }
  const { userProperties, willDelayInterval = 0, ...others } = found
  // [MQTT5-3.1.3-10] The user properties keep their order.
  const properties = userProperties.length > 0 ? { ...others, userProperties } : others
  return {
    topic,
    payload: bytes.binary(),
    qos: (flags & Flag.WillQoS) >> 3 as QoS,
    retain: (flags & Flag.WillRetain) !== 0,
    delayIntervalSeconds: willDelayInterval,
    properties: Object.keys(properties).length === 0 ? null : properties
  }
}
