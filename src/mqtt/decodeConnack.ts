import { ByteReader } from "./ByteReader.ts"
import type { FrameReader } from "./FrameReader.ts"
import { noMaximumPacketSize, type ProtocolVersion, type QoS } from "./Packet.ts"
import { Property } from "./Properties.ts"
import { type PropertyValue, readPropertyList } from "./propertyList.ts"
import { protocolError } from "./ProtocolError.ts"
import { ReasonCode } from "./ReasonCode.ts"

/** Decodes the CONNACK that this program gets as a client of another broker. */

export interface ReceivedConnack {
  readonly sessionPresent: boolean
  /** The return codes of MQTT 3.1 and 3.1.1 become the reason codes of MQTT 5. */
  readonly reasonCode: number
  /** "" if the broker sends no reason string. */
  readonly reasonString: string
  readonly receiveMaximum: number
  readonly maximumQoS: QoS
  readonly retainAvailable: boolean
  readonly wildcardAvailable: boolean
  readonly sharedAvailable: boolean
  readonly maximumPacketSize: number
  readonly topicAliasMaximum: number
  /** Undefined: the client id from CONNECT applies. */
  readonly assignedClientId: string | undefined
  /** In seconds. Undefined: the keep alive from CONNECT applies. */
  readonly serverKeepAlive: number | undefined
}

const oldReturnCodes: ReadonlyArray<number> = [
  ReasonCode.Success,
  ReasonCode.UnsupportedProtocolVersion,
  ReasonCode.ClientIdentifierNotValid,
  ReasonCode.ServerUnavailable,
  ReasonCode.BadUserNameOrPassword,
  ReasonCode.NotAuthorized
]

/**
 * A broker that knows only MQTT 3 responds to an MQTT 5 client in its own form. That counts as an unsupported version.
 * Throws ProtocolError.
 */
export const decodeConnack = (reader: FrameReader, version: ProtocolVersion): ReceivedConnack => {
  const bytes = new ByteReader(reader.buffer, reader.bodyStart, reader.end)
  const sessionPresent = (bytes.byte() & 1) !== 0
  const code = bytes.byte()
  if (version !== 5) return connack(sessionPresent, oldReturnCodes[code] ?? ReasonCode.UnspecifiedError, new Map())
  if (bytes.left === 0) return connack(false, ReasonCode.UnsupportedProtocolVersion, new Map())
  const length = bytes.variableByteInteger()
  const list = readPropertyList(new ByteReader(reader.buffer, bytes.position, bytes.position + length))
  return connack(sessionPresent, code, new Map(list))
}

const connack = (
  sessionPresent: boolean,
  reasonCode: number,
  properties: ReadonlyMap<number, PropertyValue>
): ReceivedConnack => {
  const numberOf = (identifier: number): number | undefined => {
    const value = properties.get(identifier)
    return typeof value === "number" ? value : undefined
  }
  const textOf = (identifier: number): string | undefined => {
    const value = properties.get(identifier)
    return typeof value === "string" ? value : undefined
  }
  // Sections 3.2.2.3.3 and 3.2.2.3.6. With such a limit the client could never send a message.
  if (numberOf(Property.ReceiveMaximum) === 0 || numberOf(Property.MaximumPacketSize) === 0) {
    const reason = "a CONNACK with 0 as Receive Maximum or Maximum Packet Size"
    throw protocolError("MQTT5-3.2.2.3", reason)
  }
  const maximumQoS = numberOf(Property.MaximumQoS)
  return {
    sessionPresent,
    reasonCode,
    reasonString: textOf(Property.ReasonString) ?? "",
    receiveMaximum: numberOf(Property.ReceiveMaximum) ?? 65_535,
    maximumQoS: maximumQoS === 0 ? 0 : maximumQoS === 1 ? 1 : 2,
    retainAvailable: numberOf(Property.RetainAvailable) !== 0,
    wildcardAvailable: numberOf(Property.WildcardSubscriptionAvailable) !== 0,
    sharedAvailable: numberOf(Property.SharedSubscriptionAvailable) !== 0,
    maximumPacketSize: numberOf(Property.MaximumPacketSize) ?? noMaximumPacketSize,
    topicAliasMaximum: numberOf(Property.TopicAliasMaximum) ?? 0,
    assignedClientId: textOf(Property.AssignedClientIdentifier),
    serverKeepAlive: numberOf(Property.ServerKeepAlive)
  }
}
