// Names the fields of one MQTT packet for a live trace. Plain functions.
// The result contains no password and no authentication data. It contains payloads and user properties only
// if the trace asks for payloads. Every text has a limit.
import { Buffer } from "node:buffer"
import type { Packet } from "mqtt-packet"
import { tryOr } from "../../base/std/errors.ts"
import { shownName } from "../../broker/connection/connectionLog.ts"
import { packetNames, PacketType, type ProtocolVersion } from "../../mqtt/Packet.ts"
import { parsePacket } from "../../mqtt/PacketParser.ts"
import { reasonName } from "../../mqtt/ReasonCode.ts"
import type { PayloadForm } from "./PayloadForm.ts"

export type Fields = Readonly<Record<string, string | number | boolean>>

/** Longest text of a field in characters. */
const longestText = 300
/** Bytes of a payload that are shown. */
const shownPayload = 1_024
/** Topic filters of one packet that are shown. */
const shownFilters = 20

export const shortened = (text: string): string =>
  text.length <= longestText ? text : `${text.slice(0, longestText)}… (${text.length} characters)`

export interface Described {
  /** The name in the specification, such as PUBLISH or SUBACK. */
  readonly name: string
  readonly fields: Fields
  /** Only a PUBLISH with a topic alias has this field. */
  readonly alias?: number | undefined
}

/** Returns undefined if the bytes are not a packet that the library can read. */
const parsed = (frame: Buffer, version: ProtocolVersion): Packet | undefined => {
  const type = (frame[0] ?? 0) >> 4
  const command = packetNames.get(type)
  if (command === undefined) return undefined
  return tryOr(() => parsePacket(type === PacketType.Connect ? 1 : version, command, frame), undefined)
}

export const describePacket = (frame: Buffer, version: ProtocolVersion, form: PayloadForm): Described => {
  const packet = parsed(frame, version)
  const name = (packetNames.get((frame[0] ?? 0) >> 4) ?? "unknown packet").toUpperCase()
  if (packet === undefined) return { name, fields: { bytes: frame.length, fault: "this is not a valid packet" } }
  const properties = "properties" in packet && packet.properties !== undefined ? packet.properties : {}
  const fields = defined({ ...fieldsOf(packet, form), ...propertyFields(properties, form) })
  const alias = "topicAlias" in properties ? properties.topicAlias : undefined
  return { name, fields, alias: packet.cmd === "publish" && packet.topic === "" ? alias : undefined }
}

type Loose = Record<string, string | number | boolean | undefined>

const defined = (fields: Loose): Fields => {
  const known: Record<string, string | number | boolean> = {}
  for (const [name, value] of Object.entries(fields)) {
    if (value !== undefined) known[name] = typeof value === "string" ? shortened(value) : value
  }
  return known
}

const fieldsOf = (packet: Packet, form: PayloadForm): Loose => {
  const numbered = { packet_identifier: packet.messageId }
  switch (packet.cmd) {
    case "connect":
      return {
        client_id: packet.clientId,
        user_name: shownName(packet.username),
        protocol: packet.protocolVersion,
        clean_start: packet.clean,
        keep_alive_seconds: packet.keepalive,
        will_topic: packet.will?.topic
      }
    case "connack":
      return { session_present: packet.sessionPresent, reason: codeText(packet.reasonCode ?? packet.returnCode) }
    case "publish":
      return {
        topic: packet.topic === "" ? undefined : packet.topic,
        qos: packet.qos,
        retain: packet.retain ? true : undefined,
        dup: packet.dup ? true : undefined,
        ...(packet.qos === 0 ? {} : numbered),
        payload_bytes: packet.payload.length,
        payload: payloadText(packet.payload, form)
      }
    case "subscribe":
      return {
        ...numbered,
        topics: listed(packet.subscriptions, ({ qos, topic }) => `${topic} (QoS ${qos})`)
      }
    case "unsubscribe":
      return { ...numbered, topics: listed(packet.unsubscriptions, (topic) => topic) }
    case "suback":
    case "unsuback": {
      const codes = packet.granted as ReadonlyArray<number | object> | undefined
      return { ...numbered, granted: codes === undefined ? undefined : listed(codes, grantedText) }
    }
    case "pingreq":
    case "pingresp":
      return {}
    case "disconnect":
    case "auth":
      return { reason: codeText(packet.reasonCode) }
    default:
      return { ...numbered, reason: codeText(packet.reasonCode) }
  }
}

const listed = <A>(all: ReadonlyArray<A>, text: (one: A) => string): string =>
  all.slice(0, shownFilters).map((one) => shortened(text(one))).join(", ") +
  (all.length > shownFilters ? ` and ${all.length - shownFilters} more` : "")

const grantedText = (code: number | object): string =>
  typeof code === "number" && code < 0x80 ? `QoS ${code}` : codeText(Number(code)) ?? ""

const codeText = (code: number | undefined): string | undefined =>
  code === undefined ? undefined : `0x${code.toString(16).padStart(2, "0")} ${reasonName(code)}`

const payloadText = (payload: string | Buffer, form: PayloadForm): string | undefined => {
  if (form === "size") return undefined
  const bytes = Buffer.from(payload).subarray(0, shownPayload)
  const text = form === "hex" ? bytes.toString("hex") : bytes.toString()
  return payload.length > shownPayload ? `${text}…` : text
}

/** These properties may contain a secret, or data as private as a payload. */
const hidden: ReadonlySet<string> = new Set(["authenticationData", "correlationData", "userProperties"])

const propertyFields = (properties: object, form: PayloadForm): Loose => {
  const fields: Loose = {}
  for (const [name, value] of Object.entries(properties)) {
    const key = name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`)
    if (name === "userProperties" && form !== "size") fields[key] = JSON.stringify(value)
    else if (hidden.has(name)) continue
    else if (typeof value === "string" || typeof value === "number" || typeof value === "boolean") fields[key] = value
  }
  return fields
}
