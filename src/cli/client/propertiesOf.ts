// Reads `-D PACKET NAME VALUE`, which adds an MQTT 5 property to a packet.
import { Property } from "../../mqtt/Properties.ts"
import {
  formOf,
  type PropertyEntry,
  type PropertyForm,
  type PropertyList,
  propertyNames
} from "../../mqtt/propertyList.ts"
import { nearest } from "../../config/suggest.ts"
import { asBytes, asText, UsageError } from "./ClientArguments.ts"

const message = [
  Property.PayloadFormatIndicator,
  Property.MessageExpiryInterval,
  Property.ContentType,
  Property.ResponseTopic,
  Property.CorrelationData,
  Property.UserProperty
]

/** The properties that a client may send in each packet. */
const allowed = {
  connect: [
    Property.SessionExpiryInterval,
    Property.ReceiveMaximum,
    Property.MaximumPacketSize,
    Property.TopicAliasMaximum,
    Property.RequestResponseInformation,
    Property.RequestProblemInformation,
    Property.AuthenticationMethod,
    Property.AuthenticationData,
    Property.UserProperty
  ],
  publish: [...message, Property.TopicAlias],
  subscribe: [Property.SubscriptionIdentifier, Property.UserProperty],
  unsubscribe: [Property.UserProperty],
  disconnect: [Property.SessionExpiryInterval, Property.UserProperty],
  will: [...message, Property.WillDelayInterval]
} satisfies { readonly [packet: string]: ReadonlyArray<number> }

type PacketName = keyof typeof allowed

export type PacketProperties = { readonly [packet in PacketName]: PropertyList }

const largest: { readonly [form in PropertyForm]?: number } = {
  byte: 0xff,
  uint16: 0xffff,
  uint32: 0xffff_ffff,
  variable: 268_435_455
}

const isPacketName = (name: string): name is PacketName => Object.hasOwn(allowed, name)

const entryOf = (identifier: number, name: string, values: ReadonlyArray<string>): PropertyEntry => {
  const [first = "", second = ""] = values
  const option = `-D ${name}`
  const form = formOf(identifier)
  if (form === "pair") return [identifier, [asText(option, first), asText(option, second)]]
  const most = largest[form]
  if (most === undefined) return [identifier, form === "binary" ? asBytes(option, first) : asText(option, first)]
  const value = Number(first)
  if (/^\d{1,10}$/.test(first) && value <= most) return [identifier, value]
  throw new UsageError(`-D: ${name} ${first}: expected a whole number, 0 to ${most}`)
}

/** `groups`: the words after each `-D`. Throws a UsageError. */
export const propertiesOf = (groups: ReadonlyArray<ReadonlyArray<string>>): PacketProperties => {
  const lists: { [packet in PacketName]: Array<PropertyEntry> } = {
    connect: [],
    publish: [],
    subscribe: [],
    unsubscribe: [],
    disconnect: [],
    will: []
  }
  for (const [packet = "", name = "", ...values] of groups) {
    const packetName = packet.toLowerCase()
    if (!isPacketName(packetName)) {
      throw new UsageError(`-D ${packet}: expected one of ${Object.keys(allowed).join(", ")}`)
    }
    const names = new Map(allowed[packetName].map((identifier) => [propertyNames.get(identifier) ?? "", identifier]))
    const identifier = names.get(name)
    if (identifier === undefined) {
      const near = nearest(name, names.keys())
      throw new UsageError(
        `-D: ${packetName} has no property ${name}${
          near === undefined ? `; it can have ${[...names.keys()].join(", ")}` : `; did you mean ${near}?`
        }`
      )
    }
    lists[packetName].push(entryOf(identifier, name, values))
  }
  return lists
}
