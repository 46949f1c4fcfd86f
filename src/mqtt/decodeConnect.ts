import { Buffer } from "node:buffer"
import type { IConnectPacket } from "mqtt-packet"
import { ByteReader } from "./ByteReader.ts"
import type { FrameReader } from "./FrameReader.ts"
import {
  type Connect,
  noMaximumPacketSize,
  type ProtocolVersion,
  type PublishProperties,
  type QoS,
  type UserProperties,
  type Will
} from "./Packet.ts"
import { copied, parsePacket } from "./PacketParser.ts"
import { type FoundProperties, nothingFound, PacketKind, readProperties } from "./Properties.ts"
import { ProtocolError } from "./ProtocolError.ts"
import { ReasonCode } from "./ReasonCode.ts"
import { sawWildcard } from "./scanUtf8.ts"
import { variableByteInteger } from "./variableByteInteger.ts"

/**
 * Decodes CONNECT of all versions: first all checks of section 3.1 on the bytes, then mqtt-packet reads the values.
 * This file only decides whether the packet is valid. The connection judges its content: an empty client id, a wrong
 * password, a version that the listener does not accept.
 */

const Flag = {
  Reserved: 1,
  CleanStart: 2,
  Will: 4,
  WillQoS: 0x18,
  WillRetain: 0x20,
  Password: 0x40,
  Username: 0x80
} as const

export const decodeConnect = (reader: FrameReader): Connect => {
  const found = check(new ByteReader(reader.buffer, reader.bodyStart, reader.end))
  const packet = parsePacket(1, "connect", frameFor(reader, found))
  const { version } = found
  const properties = packet.properties
  return {
    _tag: "Connect",
    protocolVersion: version,
    cleanStart: packet.clean === true,
    keepAliveSeconds: packet.keepalive ?? 0,
    clientId: packet.clientId,
    username: packet.username,
    password: copied(packet.password),
    will: packet.will === undefined ? undefined : willOf(packet.will, found.willProperties.userProperties),
    sessionExpiryInterval: properties?.sessionExpiryInterval,
    receiveMaximum: properties?.receiveMaximum ?? 65_535,
    maximumPacketSize: properties?.maximumPacketSize ?? noMaximumPacketSize,
    topicAliasMaximum: properties?.topicAliasMaximum ?? 0,
    requestResponseInformation: properties?.requestResponseInformation ?? false,
    requestProblemInformation: properties?.requestProblemInformation ?? true,
    userProperties: found.properties.userProperties,
    authenticationMethod: properties?.authenticationMethod,
    authenticationData: copied(properties?.authenticationData),
    bridge: found.bridge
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

interface Found {
  readonly version: ProtocolVersion
  readonly bridge: boolean
  readonly properties: FoundProperties
  readonly willProperties: FoundProperties
  /** The position of the connect flags and their corrected value, see `checkCredentials`. */
  readonly flagsAt: number
  readonly flags: number
}

// [MQTT-3.1.4-1] [MQTT5-3.1.4-1] An invalid CONNECT is rejected here.
const check = (bytes: ByteReader): Found => {
  const protocolName = bytes.string()
  // [MQTT-3.1.2-1]
  if (protocolName !== "MQTT" && protocolName !== "MQIsdp") {
    throw new ProtocolError(ReasonCode.UnsupportedProtocolVersion, "MQTT-3.1.2-1", "a CONNECT of another protocol")
  }
  const level = bytes.byte()
  const version = versionOf(protocolName, level & 0x7f)
  const flagsAt = bytes.position
  const flags = bytes.byte()
  checkFlags(flags, version)
  bytes.uint16()
  const properties = version === 5 ? readProperties(bytes, PacketKind.Connect) : nothingFound
  // [MQTT-3.1.3-3] [MQTT-3.1.3-4]
  bytes.skipString()
  const willProperties = (flags & Flag.Will) === 0 ? nothingFound : checkWill(bytes, version)
  const corrected = checkCredentials(bytes, version, flags)
  // [MQTT-3.1.3-1] [MQTT-3.1.2-18] [MQTT-3.1.2-20] [MQTT5-3.1.2-16] [MQTT5-3.1.2-18] The fields were read in this
  // order. No bytes may follow them.
  bytes.expectEnd()
  return { version, bridge: level > 0x7f, properties, willProperties, flagsAt, flags: corrected }
}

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

const checkFlags = (flags: number, version: ProtocolVersion): void => {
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

const checkWill = (bytes: ByteReader, version: ProtocolVersion): FoundProperties => {
  // [MQTT-3.1.2-9]
  const found = version === 5 ? readProperties(bytes, PacketKind.Will) : nothingFound
  const start = bytes.position
  // [MQTT-3.1.3-10] [MQTT5-3.1.3-11]
  const seen = bytes.skipString()
  // [MQTT-3.3.2-2] [MQTT-4.7.3-1]
  if ((seen & sawWildcard) !== 0 || bytes.position === start + 2) {
    throw new ProtocolError(ReasonCode.TopicNameInvalid, "MQTT-3.3.2-2", "an invalid will topic")
  }
  bytes.skipBinary()
  return found
}

/**
 * Checks that user name and password are present exactly if their flags are set, and returns the flags. In MQTT 3.1 the
 * packet may end before them in spite of the flags. In that case the flags are returned without those bits.
 */
const checkCredentials = (bytes: ByteReader, version: ProtocolVersion, flags: number): number => {
  let corrected = flags
  for (const flag of [Flag.Username, Flag.Password]) {
    if ((flags & flag) === 0) continue
    // [MQTT31-5]
    if (version === 3 && bytes.left === 0) corrected &= ~flag
    // [MQTT-3.1.2-19] [MQTT-3.1.3-11] [MQTT5-3.1.2-17] [MQTT5-3.1.3-12]
    else if (flag === Flag.Username) bytes.skipString()
    // [MQTT-3.1.2-21] [MQTT5-3.1.2-19]
    else bytes.skipBinary()
  }
  return corrected
}

/**
 * The packet for mqtt-packet, with the corrected flags and without user properties. `check` has read the user
 * properties already, in their order, and mqtt-packet would take as long again for them.
 */
const frameFor = (reader: FrameReader, found: Found): Buffer => {
  const { bodyStart, buffer, end } = reader
  const { flags, flagsAt, properties, willProperties } = found
  const sections = [properties, willProperties].filter(({ userProperties }) => userProperties.length > 0)
  if (buffer[flagsAt] === flags && sections.length === 0) return buffer.subarray(reader.start, end)
  const parts: Array<Uint8Array> = []
  let from = bodyStart
  for (const section of sections) {
    const others = Buffer.concat(section.others)
    parts.push(buffer.subarray(from, section.start), variableByteInteger(others.length), others)
    from = section.end
  }
  const body = Buffer.concat([...parts, buffer.subarray(from, end)])
  // The flags stand before the first property section, so their position has not changed.
  body[flagsAt - bodyStart] = flags
  return Buffer.concat([Uint8Array.of(reader.header), variableByteInteger(body.length), body])
}

const willOf = (will: NonNullable<IConnectPacket["will"]>, userProperties: UserProperties): Will => ({
  topic: will.topic,
  payload: copied(will.payload) ?? new Uint8Array(0),
  qos: (will.qos ?? 0) as QoS,
  retain: will.retain === true,
  delayIntervalSeconds: will.properties?.willDelayInterval ?? 0,
  properties: willPropertiesOf(will.properties ?? {}, userProperties)
})

const willPropertiesOf = (
  from: NonNullable<NonNullable<IConnectPacket["will"]>["properties"]>,
  userProperties: UserProperties
): PublishProperties | null => {
  const to: { -readonly [K in keyof PublishProperties]: PublishProperties[K] } = {}
  if (from.payloadFormatIndicator !== undefined) to.payloadFormatIndicator = from.payloadFormatIndicator ? 1 : 0
  if (from.messageExpiryInterval !== undefined) to.messageExpiryInterval = from.messageExpiryInterval
  if (from.contentType !== undefined) to.contentType = from.contentType
  if (from.responseTopic !== undefined) to.responseTopic = from.responseTopic
  if (from.correlationData !== undefined) to.correlationData = copied(from.correlationData)
  // [MQTT5-3.1.3-10] The user properties keep their order.
  if (userProperties.length > 0) to.userProperties = userProperties
  return Object.keys(to).length === 0 ? null : to
}

const malformed = (clause: string, message: string): ProtocolError =>
  new ProtocolError(ReasonCode.MalformedPacket, clause, message)
