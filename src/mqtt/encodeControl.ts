import { Buffer } from "node:buffer"
import { generate, writeToStream } from "mqtt-packet"
import type { IConnackPacket, Packet } from "mqtt-packet"
import { sumOf } from "../base/std/collections.ts"
import { headerLength } from "./FrameReader.ts"
import type { ProtocolVersion, QoS, UserProperties } from "./Packet.ts"
import { Property } from "./Properties.ts"
import { lengthPrefixed } from "./propertyList.ts"
import { connackReturnCode, ReasonCode } from "./ReasonCode.ts"
import { variableByteInteger, variableByteIntegerSize, writeVariableByteInteger } from "./variableByteInteger.ts"

/**
 * Encodes the packets that a server sends, except PUBLISH and its acknowledgements, with mqtt-packet. This file adds
 * the user properties, because mqtt-packet loses their order. The caller must respect the client's Maximum Packet Size
 * and Request Problem Information.
 */

// Otherwise mqtt-packet builds a cache of 65,536 buffers (12 MB) on first use.
writeToStream.cacheNumbers = false

/**
 * Absent properties are not sent. MQTT 3.1 and 3.1.1 clients get only `sessionPresent` and a return code for the
 * reason.
 */
export interface Connack {
  readonly version: ProtocolVersion
  readonly sessionPresent: boolean
  readonly reasonCode: number
  readonly sessionExpiryInterval?: number | undefined
  readonly receiveMaximum?: number | undefined
  /** 2 is not sent: an absent Maximum QoS means 2, and the value 2 is not allowed. */
  readonly maximumQoS?: QoS | undefined
  readonly retainAvailable?: boolean | undefined
  readonly maximumPacketSize?: number | undefined
  readonly assignedClientIdentifier?: string | undefined
  readonly topicAliasMaximum?: number | undefined
  readonly reasonString?: string | undefined
  readonly userProperties?: UserProperties | undefined
  readonly wildcardSubscriptionAvailable?: boolean | undefined
  readonly subscriptionIdentifiersAvailable?: boolean | undefined
  readonly sharedSubscriptionAvailable?: boolean | undefined
  /** In seconds. */
  readonly serverKeepAlive?: number | undefined
  readonly responseInformation?: string | undefined
  readonly serverReference?: string | undefined
  readonly authenticationMethod?: string | undefined
  readonly authenticationData?: Uint8Array | undefined
}

export interface ReasonProperties {
  readonly reasonString?: string | undefined
  readonly userProperties?: UserProperties | undefined
}

export interface DisconnectProperties extends ReasonProperties {
  readonly serverReference?: string | undefined
  readonly sessionExpiryInterval?: number | undefined
}

export interface AuthProperties extends ReasonProperties {
  readonly authenticationMethod?: string | undefined
  readonly authenticationData?: Uint8Array | undefined
}

const shortConnacks: Array<Buffer | undefined> = []

/** There are only a few of these packets, so all clients share them. */
const shortConnack = (flags: 0 | 1, returnCode: number): Buffer =>
  shortConnacks[returnCode * 2 + flags] ??= Buffer.from([0x20, 2, flags, returnCode])

/** Nobody may change the bytes. */
export const encodeConnack = (connack: Connack): Uint8Array => {
  const { version, reasonCode } = connack
  // [MQTT-3.2.2-4] [MQTT5-3.2.2-6] A rejected client has no session present.
  const sessionPresent = connack.sessionPresent && reasonCode === ReasonCode.Success
  // [MQTT31-3] MQTT 3.1 has no Session Present flag: the bit is reserved.
  if (version === 3) return shortConnack(0, connackReturnCode(reasonCode))
  // [MQTT5-3.2.2-1] Bits 7 to 1 of the flags are 0.
  if (version === 4) return shortConnack(sessionPresent ? 1 : 0, connackReturnCode(reasonCode))
  const properties = defined<NonNullable<IConnackPacket["properties"]>>({
    sessionExpiryInterval: connack.sessionExpiryInterval,
    receiveMaximum: connack.receiveMaximum,
    maximumQoS: connack.maximumQoS === 2 ? undefined : connack.maximumQoS,
    retainAvailable: connack.retainAvailable,
    maximumPacketSize: connack.maximumPacketSize,
    assignedClientIdentifier: connack.assignedClientIdentifier,
    topicAliasMaximum: connack.topicAliasMaximum,
    reasonString: connack.reasonString,
    wildcardSubscriptionAvailable: connack.wildcardSubscriptionAvailable,
    subscriptionIdentifiersAvailable: connack.subscriptionIdentifiersAvailable,
    sharedSubscriptionAvailable: connack.sharedSubscriptionAvailable,
    serverKeepAlive: connack.serverKeepAlive,
    responseInformation: connack.responseInformation,
    serverReference: connack.serverReference,
    authenticationMethod: connack.authenticationMethod,
    authenticationData: bufferOf(connack.authenticationData)
  })
  return encode({ cmd: "connack", sessionPresent, reasonCode, properties }, 2, connack.userProperties)
}

/** Takes reason codes of MQTT 5. In MQTT 3.1.1 every failure becomes 0x80 [MQTT-3.9.3-2]. */
export const encodeSuback = (
  packetIdentifier: number,
  reasonCodes: ReadonlyArray<number>,
  version: ProtocolVersion,
  properties?: ReasonProperties
): Uint8Array => {
  if (version !== 5 || properties === undefined) return plainSuback(packetIdentifier, reasonCodes, version)
  // [MQTT5-2.2.1-6] [MQTT5-3.9.3-2] [MQTT5-3.9.2-1] [MQTT5-3.9.2-2] There are no texts unless the caller adds some.
  return encodeCodes("suback", packetIdentifier, reasonCodes, properties)
}

/** Only MQTT 5 clients get the reason codes. */
export const encodeUnsuback = (
  packetIdentifier: number,
  reasonCodes: ReadonlyArray<number>,
  version: ProtocolVersion,
  properties?: ReasonProperties
): Uint8Array => {
  // [MQTT-2.3.1-7] [MQTT-3.10.4-4] The packet identifier is the one of the UNSUBSCRIBE.
  if (version !== 5) return Uint8Array.of(0xb0, 2, packetIdentifier >>> 8, packetIdentifier & 0xff)
  // [MQTT5-2.2.1-6] [MQTT5-3.11.3-1] [MQTT5-3.11.3-2] [MQTT5-3.11.2-1] [MQTT5-3.11.2-2]
  return encodeCodes("unsuback", packetIdentifier, reasonCodes, properties)
}

const encodeCodes = (
  cmd: "suback" | "unsuback",
  messageId: number,
  codes: ReadonlyArray<number>,
  more?: ReasonProperties
) => {
  const properties = defined<{ reasonString?: string }>({ reasonString: more?.reasonString })
  return encode({ cmd, messageId, granted: [...codes], properties }, 2, more?.userProperties)
}

/** Only for MQTT 5: in MQTT 3 a server does not send DISCONNECT. */
export const encodeDisconnect = (reasonCode: number, properties: DisconnectProperties = {}): Uint8Array => {
  const packet: Packet = {
    cmd: "disconnect",
    reasonCode,
    properties: defined<{ reasonString?: string; serverReference?: string; sessionExpiryInterval?: number }>({
      reasonString: properties.reasonString,
      serverReference: properties.serverReference,
      sessionExpiryInterval: properties.sessionExpiryInterval
    })
  }
  return encode(packet, 1, properties.userProperties)
}

/** Only for MQTT 5. */
export const encodeAuth = (reasonCode: number, properties: AuthProperties = {}): Uint8Array => {
  const packet: Packet = {
    cmd: "auth",
    reasonCode,
    properties: defined<{ reasonString?: string; authenticationMethod?: string; authenticationData?: Buffer }>({
      reasonString: properties.reasonString,
      authenticationMethod: properties.authenticationMethod,
      authenticationData: bufferOf(properties.authenticationData)
    })
  }
  return encode(packet, 1, properties.userProperties)
}

export const pingresp: Uint8Array = Uint8Array.of(0xd0, 0)

/** `propertiesAt` is the number of bytes in the body before the property length. */
const encode = (packet: Packet, propertiesAt: number, userProperties: UserProperties | undefined): Buffer => {
  const bytes = generate(packet, { protocolVersion: 5 })
  return userProperties === undefined || userProperties.length === 0
    ? bytes
    : withUserProperties(bytes, propertiesAt, userProperties)
}

/** Adds the user properties after the other properties, in their order. */
const withUserProperties = (bytes: Buffer, propertiesAt: number, userProperties: UserProperties): Buffer => {
  const body = headerLength(bytes.length)
  let at = body + propertiesAt
  let length = 0
  for (let shift = 0, more = true; more; shift += 7) {
    const byte = bytes[at++] as number
    length |= (byte & 0x7f) << shift
    more = byte >= 0x80
  }
  const added = Buffer.concat(
    userProperties.flatMap(([name, value]) => [pair, lengthPrefixed(name), lengthPrefixed(value)])
  )
  const newLength = length + added.length
  const parts = [
    bytes.subarray(body, body + propertiesAt),
    variableByteInteger(newLength),
    bytes.subarray(at, at + length),
    added,
    bytes.subarray(at + length)
  ]
  const remaining = sumOf(parts, (part) => part.length)
  return Buffer.concat([bytes.subarray(0, 1), variableByteInteger(remaining), ...parts])
}

const pair = Buffer.of(Property.UserProperty)

/** A SUBACK without properties, as nearly every client gets it. */
const plainSuback = (
  packetIdentifier: number,
  reasonCodes: ReadonlyArray<number>,
  version: ProtocolVersion
): Buffer => {
  const remaining = (version === 5 ? 3 : 2) + reasonCodes.length
  const bytes = Buffer.allocUnsafeSlow(1 + variableByteIntegerSize(remaining) + remaining)
  bytes[0] = 0x90
  let at = writeVariableByteInteger(bytes, 1, remaining)
  // [MQTT-3.8.4-2] [MQTT-2.3.1-7] The packet identifier is the one of the SUBSCRIBE.
  bytes[at++] = packetIdentifier >>> 8
  bytes[at++] = packetIdentifier & 0xff
  if (version === 5) bytes[at++] = 0
  // [MQTT-3.9.3-1] [MQTT-3.9.3-2] The codes are in the order of the filters, and before MQTT 5 every failure is 0x80.
  for (const code of reasonCodes) bytes[at++] = version === 5 ? code : Math.min(code, 0x80)
  return bytes
}

const bufferOf = (bytes: Uint8Array | undefined): Buffer | undefined =>
  bytes === undefined ? undefined : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)

/** Removes undefined properties, which mqtt-packet does not accept. */
const defined = <T extends object>(properties: { readonly [K in keyof T]: T[K] | undefined }): T =>
  Object.fromEntries(Object.entries(properties).filter(([, value]) => value !== undefined)) as T
