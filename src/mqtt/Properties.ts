import { ByteReader } from "./ByteReader.ts"
import type { UserProperties } from "./Packet.ts"
import { malformed, protocolError } from "./ProtocolError.ts"
import { hasWildcard } from "./Topic.ts"

/**
 * The properties of MQTT 5 (section 2.2.2.2, table 2-4): their types, the packets in which a client may send them, how
 * often, and the values allowed. This file checks and decodes them.
 */

export const Property = {
  PayloadFormatIndicator: 0x01,
  MessageExpiryInterval: 0x02,
  ContentType: 0x03,
  ResponseTopic: 0x08,
  CorrelationData: 0x09,
  SubscriptionIdentifier: 0x0b,
  SessionExpiryInterval: 0x11,
  AssignedClientIdentifier: 0x12,
  ServerKeepAlive: 0x13,
  AuthenticationMethod: 0x15,
  AuthenticationData: 0x16,
  RequestProblemInformation: 0x17,
  WillDelayInterval: 0x18,
  RequestResponseInformation: 0x19,
  ResponseInformation: 0x1a,
  ServerReference: 0x1c,
  ReasonString: 0x1f,
  ReceiveMaximum: 0x21,
  TopicAliasMaximum: 0x22,
  TopicAlias: 0x23,
  MaximumQoS: 0x24,
  RetainAvailable: 0x25,
  UserProperty: 0x26,
  MaximumPacketSize: 0x27,
  WildcardSubscriptionAvailable: 0x28,
  SubscriptionIdentifierAvailable: 0x29,
  SharedSubscriptionAvailable: 0x2a
} as const

/**
 * Each bit stands for something that can have properties: a packet of a client, or the will in CONNECT. PublishDecoder
 * checks the properties of PUBLISH.
 */
export const PacketKind = {
  Connect: 1,
  Will: 2,
  Acknowledgement: 4,
  Subscribe: 8,
  Unsubscribe: 16,
  Disconnect: 32,
  Auth: 64
} as const

const { Connect, Will, Acknowledgement, Subscribe, Unsubscribe, Disconnect, Auth } = PacketKind

const allowedIn = new Map<number, number>([
  [Property.PayloadFormatIndicator, Will],
  [Property.MessageExpiryInterval, Will],
  [Property.ContentType, Will],
  [Property.ResponseTopic, Will],
  [Property.CorrelationData, Will],
  [Property.SubscriptionIdentifier, Subscribe],
  [Property.SessionExpiryInterval, Connect | Disconnect],
  [Property.AuthenticationMethod, Connect | Auth],
  [Property.AuthenticationData, Connect | Auth],
  [Property.RequestProblemInformation, Connect],
  [Property.WillDelayInterval, Will],
  [Property.RequestResponseInformation, Connect],
  [Property.ServerReference, Disconnect],
  [Property.ReasonString, Acknowledgement | Disconnect | Auth],
  [Property.ReceiveMaximum, Connect],
  [Property.TopicAliasMaximum, Connect],
  [Property.UserProperty, Connect | Will | Acknowledgement | Subscribe | Unsubscribe | Disconnect | Auth],
  [Property.MaximumPacketSize, Connect]
])

export const noUserProperties: UserProperties = []

/** The result of `readProperties`. Absent properties are undefined. */
export interface FoundProperties {
  /** In their order. */
  userProperties: UserProperties
  payloadFormatIndicator?: 0 | 1
  messageExpiryInterval?: number
  contentType?: string
  responseTopic?: string
  correlationData?: Uint8Array
  subscriptionIdentifier?: number
  sessionExpiryInterval?: number
  authenticationMethod?: string
  authenticationData?: Uint8Array
  requestProblemInformation?: 0 | 1
  willDelayInterval?: number
  requestResponseInformation?: 0 | 1
  serverReference?: string
  reasonString?: string
  receiveMaximum?: number
  topicAliasMaximum?: number
  maximumPacketSize?: number
}

export const nothingFound: Readonly<FoundProperties> = { userProperties: noUserProperties }

/** Reads the property length and the properties that follow. Throws ProtocolError. */
export const readProperties = (bytes: ByteReader, kind: number): Readonly<FoundProperties> => {
  const length = bytes.variableByteInteger()
  if (length === 0) return nothingFound
  if (length > bytes.left) throw malformed("MQTT5-2.2.2.1", "a property length beyond the end of the packet")
  const section = new ByteReader(bytes.buffer, bytes.position, bytes.position + length)
  bytes.position += length
  const present: Array<number> = []
  const userProperties: Array<readonly [string, string]> = []
  const found: FoundProperties = { userProperties }
  while (section.left > 0) {
    // An identifier is a variable byte integer, but all defined identifiers fit into one byte.
    const identifier = section.byte()
    const allowed = allowedIn.get(identifier)
    if (allowed === undefined || (allowed & kind) === 0) {
      throw malformed("MQTT5-2.2.2.2", `property ${identifier} where it is not allowed`)
    }
    if (identifier === Property.UserProperty) {
      userProperties.push([section.string(), section.string()])
      continue
    }
    if (present.includes(identifier)) throw protocolError("MQTT5-2.2.2.2", `property ${identifier} twice`)
    present.push(identifier)
    readValue(section, identifier, found)
  }
  // Section 3.1.2.11.10: authentication data needs an authentication method.
  if (found.authenticationData !== undefined && found.authenticationMethod === undefined) {
    throw protocolError("MQTT5-3.1.2.11.10", "authentication data without an authentication method")
  }
  return found
}

const readValue = (section: ByteReader, identifier: number, found: FoundProperties): void => {
  switch (identifier) {
    case Property.PayloadFormatIndicator:
      found.payloadFormatIndicator = readFlag(section, identifier)
      return
    case Property.MessageExpiryInterval:
      found.messageExpiryInterval = section.uint32()
      return
    case Property.ContentType:
      found.contentType = section.string()
      return
    case Property.ResponseTopic:
      found.responseTopic = section.string()
      // [MQTT-3.3.2-14]
      if (hasWildcard(found.responseTopic)) throw protocolError("MQTT-3.3.2-14", "a response topic with a wildcard")
      if (found.responseTopic === "") throw protocolError("MQTT-4.7.3-1", "an empty response topic")
      return
    case Property.CorrelationData:
      found.correlationData = section.binary()
      return
    case Property.SubscriptionIdentifier:
      found.subscriptionIdentifier = section.variableByteInteger()
      if (found.subscriptionIdentifier === 0) throw protocolError("MQTT5-3.8.2.1.2", "Subscription Identifier 0")
      return
    case Property.SessionExpiryInterval:
      found.sessionExpiryInterval = section.uint32()
      return
    case Property.AuthenticationMethod:
      found.authenticationMethod = section.string()
      return
    case Property.AuthenticationData:
      found.authenticationData = section.binary()
      return
    case Property.RequestProblemInformation:
      found.requestProblemInformation = readFlag(section, identifier)
      return
    case Property.WillDelayInterval:
      found.willDelayInterval = section.uint32()
      return
    case Property.RequestResponseInformation:
      found.requestResponseInformation = readFlag(section, identifier)
      return
    case Property.ServerReference:
      found.serverReference = section.string()
      return
    case Property.ReasonString:
      found.reasonString = section.string()
      return
    case Property.ReceiveMaximum:
      found.receiveMaximum = section.uint16()
      if (found.receiveMaximum === 0) throw protocolError("MQTT5-3.1.2.11.3", "Receive Maximum 0")
      return
    case Property.TopicAliasMaximum:
      found.topicAliasMaximum = section.uint16()
      return
    case Property.MaximumPacketSize:
      found.maximumPacketSize = section.uint32()
      if (found.maximumPacketSize === 0) throw protocolError("MQTT5-3.1.2.11.4", "Maximum Packet Size 0")
      return
  }
}

const readFlag = (section: ByteReader, identifier: number): 0 | 1 => {
  const value = section.byte()
  if (value === 0 || value === 1) return value
  throw protocolError("MQTT5-3.1.2.11", `property ${identifier} is neither 0 nor 1`)
}
