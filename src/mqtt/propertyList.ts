import { Buffer } from "node:buffer"
import type { ByteReader } from "./ByteReader.ts"
import type { PublishProperties } from "./Packet.ts"
import { Property } from "./Properties.ts"
import { malformed } from "./ProtocolError.ts"
import { variableByteInteger } from "./variableByteInteger.ts"

/**
 * Reads and writes the properties of any MQTT 5 packet as a list, in their order. Clients and rare packets use it;
 * the packet path has stricter and faster code in Properties.ts and publishProperties.ts.
 */

export type PropertyForm = "byte" | "uint16" | "uint32" | "variable" | "string" | "binary" | "pair"

export type PropertyValue = number | string | Uint8Array | readonly [name: string, value: string]

export type PropertyEntry = readonly [identifier: number, value: PropertyValue]

export type PropertyList = ReadonlyArray<PropertyEntry>

const forms: ReadonlyMap<number, PropertyForm> = new Map<number, PropertyForm>([
  [Property.PayloadFormatIndicator, "byte"],
  [Property.MessageExpiryInterval, "uint32"],
  [Property.ContentType, "string"],
  [Property.ResponseTopic, "string"],
  [Property.CorrelationData, "binary"],
  [Property.SubscriptionIdentifier, "variable"],
  [Property.SessionExpiryInterval, "uint32"],
  [Property.AssignedClientIdentifier, "string"],
  [Property.ServerKeepAlive, "uint16"],
  [Property.AuthenticationMethod, "string"],
  [Property.AuthenticationData, "binary"],
  [Property.RequestProblemInformation, "byte"],
  [Property.WillDelayInterval, "uint32"],
  [Property.RequestResponseInformation, "byte"],
  [Property.ResponseInformation, "string"],
  [Property.ServerReference, "string"],
  [Property.ReasonString, "string"],
  [Property.ReceiveMaximum, "uint16"],
  [Property.TopicAliasMaximum, "uint16"],
  [Property.TopicAlias, "uint16"],
  [Property.MaximumQoS, "byte"],
  [Property.RetainAvailable, "byte"],
  [Property.UserProperty, "pair"],
  [Property.MaximumPacketSize, "uint32"],
  [Property.WildcardSubscriptionAvailable, "byte"],
  [Property.SubscriptionIdentifierAvailable, "byte"],
  [Property.SharedSubscriptionAvailable, "byte"]
])

export const formOf = (identifier: number): PropertyForm => {
  const form = forms.get(identifier)
  if (form !== undefined) return form
  throw malformed("MQTT5-2.2.2.2", `unknown property ${identifier}`)
}

/** "content-type" for `Property.ContentType`. */
export const propertyNames: ReadonlyMap<number, string> = new Map(
  Object.entries(Property).map(([name, identifier]) => [
    identifier,
    name.replace("QoS", "Qos").replace(/(?<=[a-z])(?=[A-Z])/g, "-").toLowerCase()
  ])
)

/** Reads the properties in the whole range of `bytes`, without their length. Throws ProtocolError. */
export const readPropertyList = (bytes: ByteReader): PropertyList => {
  const list: Array<PropertyEntry> = []
  while (bytes.left > 0) {
    const identifier = bytes.byte()
    list.push([identifier, readValue(bytes, formOf(identifier))])
  }
  return list
}

const readValue = (bytes: ByteReader, form: PropertyForm): PropertyValue => {
  switch (form) {
    case "byte":
      return bytes.byte()
    case "uint16":
      return bytes.uint16()
    case "uint32":
      return bytes.uint32()
    case "variable":
      return bytes.variableByteInteger()
    case "string":
      return bytes.string()
    case "binary": {
      const start = bytes.skipBinary()
      return Buffer.from(bytes.buffer.subarray(start, bytes.position))
    }
    case "pair":
      return [bytes.string(), bytes.string()]
  }
}

/** The properties in the list that travel with a message from its publisher to its subscribers. */
export const publishPropertiesOf = (list: PropertyList): PublishProperties | null => {
  const found: { -readonly [K in keyof PublishProperties]: PublishProperties[K] } = {}
  const userProperties: Array<readonly [string, string]> = []
  for (const [identifier, value] of list) {
    if (typeof value === "number") {
      if (identifier === Property.PayloadFormatIndicator) found.payloadFormatIndicator = value === 1 ? 1 : 0
      else if (identifier === Property.MessageExpiryInterval) found.messageExpiryInterval = value
    } else if (typeof value === "string") {
      if (identifier === Property.ContentType) found.contentType = value
      else if (identifier === Property.ResponseTopic) found.responseTopic = value
    } else if (value instanceof Uint8Array) found.correlationData = value
    else userProperties.push(value)
  }
  if (userProperties.length > 0) found.userProperties = userProperties
  return Object.keys(found).length === 0 ? null : found
}

/** The property section of a packet, its length included. */
export const encodePropertyList = (list: PropertyList): Buffer => {
  const body = Buffer.concat(
    list.flatMap(([identifier, value]) => [Buffer.of(identifier), encodeValue(formOf(identifier), value)])
  )
  return Buffer.concat([variableByteInteger(body.length), body])
}

const encodeValue = (form: PropertyForm, value: PropertyValue): Buffer => {
  if (typeof value === "string" || value instanceof Uint8Array) return lengthPrefixed(value)
  if (typeof value !== "number") return Buffer.concat([lengthPrefixed(value[0]), lengthPrefixed(value[1])])
  if (form === "variable") return variableByteInteger(value)
  const bytes = Buffer.alloc(form === "byte" ? 1 : form === "uint16" ? 2 : 4)
  bytes.writeUIntBE(value, 0, bytes.length)
  return bytes
}

/** Two bytes of length, then the text in UTF-8 or the bytes. */
export const lengthPrefixed = (value: string | Uint8Array): Buffer => {
  const bytes = typeof value === "string" ? Buffer.from(value) : value
  const length = Buffer.alloc(2)
  length.writeUInt16BE(bytes.length)
  return Buffer.concat([length, bytes])
}
