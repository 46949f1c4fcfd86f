import { Buffer } from "node:buffer"
import { sumOf } from "../base/std/collections.ts"
import type { ProtocolVersion, QoS, Will } from "./Packet.ts"
import { encodePropertyList, lengthPrefixed, type PropertyList } from "./propertyList.ts"
import { variableByteInteger } from "./variableByteInteger.ts"

/**
 * Encodes the packets that only a client sends. Used where this program is the client of a broker. Versions before MQTT
 * 5 get the packets without their properties.
 */

export interface ClientWill extends Pick<Will, "payload" | "qos" | "retain" | "topic"> {
  readonly properties: PropertyList
}

export interface ClientConnect {
  readonly version: ProtocolVersion
  readonly clientId: string
  readonly cleanStart: boolean
  /** 0 = none. */
  readonly keepAliveSeconds: number
  readonly username: string | undefined
  readonly password: string | Uint8Array | undefined
  readonly will: ClientWill | undefined
  readonly properties: PropertyList
  /** Sets bit 7 of the protocol level. Brokers recognise a bridge by this bit. */
  readonly asBridge?: boolean
}

const packet = (firstByte: number, parts: ReadonlyArray<Uint8Array>): Buffer => {
  const length = sumOf(parts, (part) => part.length)
  return Buffer.concat([Buffer.of(firstByte), variableByteInteger(length), ...parts])
}

const uint16 = (value: number): Buffer => Buffer.of(value >>> 8, value & 0xff)

const section = (version: ProtocolVersion, properties: PropertyList): ReadonlyArray<Buffer> =>
  version === 5 ? [encodePropertyList(properties)] : []

export const encodeConnect = (connect: ClientConnect): Buffer => {
  const { password, username, version, will } = connect
  const flags = (connect.cleanStart ? 0x02 : 0) |
    (will === undefined ? 0 : 0x04 | (will.qos << 3) | (will.retain ? 0x20 : 0)) |
    (password === undefined ? 0 : 0x40) | (username === undefined ? 0 : 0x80)
  return packet(0x10, [
    lengthPrefixed(version === 3 ? "MQIsdp" : "MQTT"),
    Buffer.of(connect.asBridge === true ? version | 0x80 : version, flags),
    uint16(connect.keepAliveSeconds),
    ...section(version, connect.properties),
    lengthPrefixed(connect.clientId),
    ...(will === undefined
      ? []
      : [...section(version, will.properties), lengthPrefixed(will.topic), lengthPrefixed(will.payload)]),
    ...(username === undefined ? [] : [lengthPrefixed(username)]),
    ...(password === undefined ? [] : [lengthPrefixed(password)])
  ])
}

/** The options of an MQTT 5 subscription, as bits of their byte. */
export const SubscriptionOption = {
  /** The client does not get its own messages. */
  NoLocal: 0x04,
  /** Messages keep the RETAIN flag of their publisher. Without it, only retained messages have RETAIN. */
  RetainAsPublished: 0x08,
  /** The broker sends retained messages only if the subscription is new. */
  NewRetained: 0x10,
  /** The broker sends no retained messages. */
  NoRetained: 0x20
} as const

export interface ClientSubscribe {
  readonly topicFilters: ReadonlyArray<string>
  readonly qos: QoS
  /** Bits of `SubscriptionOption`. */
  readonly options: number
  readonly properties: PropertyList
}

export const encodeSubscribe = (
  version: ProtocolVersion,
  packetIdentifier: number,
  { options, properties, qos, topicFilters }: ClientSubscribe
): Buffer =>
  packet(0x82, [
    uint16(packetIdentifier),
    ...section(version, properties),
    ...topicFilters.flatMap((filter) => [lengthPrefixed(filter), Buffer.of(version === 5 ? qos | options : qos)])
  ])

export const encodeUnsubscribe = (
  version: ProtocolVersion,
  packetIdentifier: number,
  topicFilters: ReadonlyArray<string>,
  properties: PropertyList
): Buffer =>
  packet(0xa2, [uint16(packetIdentifier), ...section(version, properties), ...topicFilters.map(lengthPrefixed)])

export const encodeDisconnect = (version: ProtocolVersion, reasonCode: number, properties: PropertyList): Buffer =>
  version !== 5 || (reasonCode === 0 && properties.length === 0)
    ? packet(0xe0, [])
    : packet(0xe0, [Buffer.of(reasonCode), encodePropertyList(properties)])

export const pingreq: Buffer = Buffer.of(0xc0, 0)
