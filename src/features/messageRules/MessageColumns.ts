// The fields of a message for the SQL of message rules, with the names that EMQX gives them. A field is computed when
// a rule reads it, and all rules share the decoded payload.
import { type Decoded, decodePayload, type FormatSources } from "../../broker/publish/decodePayload.ts"
import { isOfTenant, kindOf, shownId, shownTenant } from "../../config/sessionIds.ts"
import { messageOwner } from "../../metrics/ledger/Owner.ts"
import type { Message } from "../../mqtt/Message.ts"
import type { Connect, UserProperties } from "../../mqtt/Packet.ts"
import type { MetricNames } from "../../mqtt/sparkplug/MetricNames.ts"
import type { Columns } from "./sql/Scope.ts"
import { newMap, textOrBytes, type Value, type ValueMap } from "./sql/Value.ts"

export interface MessageInfo {
  /** All rules see the same id for a message. No other message has this id. */
  readonly id: string
  readonly node: string
  /** In ms since 1970. */
  readonly timestamp: number
  readonly formats?: FormatSources
}

/** The fields that `*` selects. */
const names: ReadonlyArray<string> = [
  "id",
  "clientid",
  "username",
  "payload",
  "topic",
  "qos",
  "flags",
  "peerhost",
  "timestamp",
  "publish_received_at",
  "pub_props",
  "node",
  "event"
]
const namesOfBridge = [...names, "retain", "dup", "message_received_at"]
const namesOfTenant = [...names, "tenant"]

/** DUP in the first byte of a PUBLISH. */
const dupFlag = 8

const isDuplicate = ({ buffer, start }: Message): boolean => (buffer.readUInt8(start) & dupFlag) !== 0

/** The map has the last value of a repeated name, and the pairs have all. */
const userPropertyFields = (pairs: UserProperties | undefined): ValueMap =>
  pairs === undefined || pairs.length === 0 ? { "User-Property": {} } : {
    "User-Property": newMap(Object.fromEntries(pairs)),
    "User-Property-Pairs": pairs.map(([key, value]) => ({ key, value }))
  }

/** The properties of a CONNECT, for `conn_props`. */
export const connectFields = ({ sessionExpiryInterval: expiry, userProperties }: Connect): ValueMap => ({
  ...(expiry === undefined ? {} : { "Session-Expiry-Interval": expiry }),
  ...userPropertyFields(userProperties)
})

const propertiesOf = ({ properties }: Message): Value => {
  if (properties === null) return userPropertyFields(undefined)
  const { contentType, correlationData, messageExpiryInterval, payloadFormatIndicator, responseTopic, userProperties } =
    properties
  const found: Readonly<Record<string, Value | undefined>> = {
    "Payload-Format-Indicator": payloadFormatIndicator,
    "Message-Expiry-Interval": messageExpiryInterval,
    "Content-Type": contentType,
    "Response-Topic": responseTopic,
    "Correlation-Data": correlationData === undefined ? undefined : textOrBytes(correlationData),
    ...userPropertyFields(userProperties)
  }
  return newMap(
    Object.fromEntries(Object.entries(found).flatMap(([name, value]) => value === undefined ? [] : [[name, value]]))
  )
}

export class MessageColumns implements Columns {
  private readonly message: Message
  private readonly info: MessageInfo
  /** The fields that take work to make. Most rules read none of them, or only the payload. */
  private payload: Value | undefined = undefined
  private flags: Value | undefined = undefined
  private properties: Value | undefined = undefined

  constructor(message: Message, info: MessageInfo) {
    this.message = message
    this.info = info
  }

  get names(): ReadonlyArray<string> {
    const publisher = this.message.publisher
    return kindOf(publisher) === "bridge" ? namesOfBridge : isOfTenant(publisher) ? namesOfTenant : names
  }

  get owner(): string | undefined {
    return messageOwner(this.message) || undefined
  }

  get crossed(): ReadonlyArray<string> | undefined {
    const { origin } = this.message
    return typeof origin === "string" ? undefined : origin.crossed
  }

  get size(): number {
    const { end, publisher, start } = this.message
    return end - start + publisher.length
  }

  metricNames(): MetricNames | undefined {
    return this.info.formats?.births?.of(this.message.topic)?.names
  }

  decode(): Decoded | undefined {
    return this.info.formats && decodePayload(this.info.formats, this.message)
  }

  get(name: string): Value | undefined {
    const { info, message } = this
    switch (name) {
      case "id":
        return info.id
      case "clientid":
        return shownId(message.publisher)
      case "tenant":
        return shownTenant(message.publisher).tenant
      case "username":
        return message.userName ?? null
      case "payload":
        return this.payload ??= textOrBytes(message.payload)
      case "topic":
        return message.topic
      case "qos":
        return message.qos
      case "flags":
        return this.flags ??= newMap({ retain: message.retain, dup: isDuplicate(message) })
      case "retain":
        return message.retain
      case "dup":
        return isDuplicate(message)
      case "event":
        return "message.publish"
      case "peerhost":
        return message.address ?? null
      case "timestamp":
      case "publish_received_at":
      case "message_received_at":
        return info.timestamp
      case "pub_props":
        return this.properties ??= propertiesOf(message)
      case "node":
        return info.node
      default:
        return undefined
    }
  }
}
