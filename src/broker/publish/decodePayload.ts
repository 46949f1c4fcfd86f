// Gives the value of a binary payload to all that look into one: message rules, watches, charts and lists of messages.
// The operator declares the format of a topic (features/payloads), except that a topic of Sparkplug B names its own.
// No decoder changes a message.
import type { Json } from "../../base/platform/json/Json.ts"
import { decodeSparkplug, valuesByName } from "../../mqtt/sparkplug/decodeSparkplug.ts"
import type { MetricNames } from "../../mqtt/sparkplug/MetricNames.ts"
import { ProtobufError } from "../../mqtt/sparkplug/readProtobuf.ts"
import { sparkplugTopic } from "../../mqtt/sparkplug/sparkplugTopic.ts"
import type { Birth } from "./Births.ts"
import { unpackSparkplug } from "./unpackSparkplug.ts"

export interface TopicPayload {
  readonly topic: string
  readonly payload: Uint8Array
  readonly retain: boolean
}

export interface PayloadValue {
  readonly value: Json
  /** True if the sender has this field, and leaves it out while it does not change (report by exception). */
  readonly mayOmit?: (path: ReadonlyArray<string | number>) => boolean
}

/** `error` may name a field, and quotes no value. */
export interface PayloadError {
  readonly error: string
}

export interface PayloadFormat {
  /** As in "CBOR". */
  readonly label: string
  /** Never throws. `names` are those of the last birth of Sparkplug B. */
  readonly decode: (message: TopicPayload, names?: MetricNames) => PayloadValue | PayloadError
}

export type Decoded = (PayloadValue | PayloadError) & { readonly format: PayloadFormat }

/** Other clients wait while a payload is decoded. */
const largestDecodedBytes = 1024 * 1024
const longestMemberName = 256

/** Lets a reader find a member of a template by the name that charts give it, such as "Motor/rpm". JSON omits these. */
const nameMembers = (all: object, name: string, members: Json): void => {
  if (typeof members !== "object" || members === null || Array.isArray(members)) return
  for (const [key, value] of Object.entries(members)) {
    const path = `${name}/${key}`
    if (path.length > longestMemberName) continue
    if (!Object.hasOwn(all, path)) Object.defineProperty(all, path, { value })
    nameMembers(all, path, value)
  }
}

export const sparkplugFormat: PayloadFormat = {
  label: "Sparkplug B",
  decode: ({ payload }, names) => {
    const decoded = decodeSparkplug(unpackSparkplug(payload), names)
    if (decoded instanceof ProtobufError) return { error: decoded.message }
    const value = valuesByName(decoded.metrics)
    for (const { name, template, value: members } of decoded.metrics) {
      if (template) nameMembers(value, `${name}`, members)
    }
    // A metric without its name could be any.
    const isComplete = decoded.metrics.every(({ name }) => name !== undefined)
    return { value, mayOmit: (path) => isComplete && names?.withName(path.join("/")) !== undefined }
  }
}

/** An empty payload with RETAIN only deletes. Without RETAIN it is a message of Protobuf whose fields are all 0. */
export const isDeletion = ({ payload, retain }: TopicPayload): boolean => retain && payload.length === 0

/** The check of a message, its watches and its message rules run in one turn, and share the result. */
let last: { readonly message: TopicPayload; readonly decoded: Decoded } | undefined

export const decodeAs = (format: PayloadFormat, message: TopicPayload, names?: MetricNames): Decoded => {
  if (last?.message === message && last.decoded.format === format) return last.decoded
  const result = message.payload.length > largestDecodedBytes
    ? { error: "it is larger than 1 MiB" }
    : format.decode(message, names)
  last = { message, decoded: Object.assign(result, { format }) }
  return last.decoded
}

/** Knows the formats that the operator has declared for topics. */
export interface PayloadFormats {
  formatOf(topic: string): PayloadFormat | undefined
}

export interface FormatSources {
  readonly births?: { of(topic: string): Birth | undefined } | null
  readonly payloads: PayloadFormats | null
}

/** Undefined for JSON and for a topic without a format, whose readers take the payload as it is. */
export const formatOf = ({ payloads }: FormatSources, topic: string): PayloadFormat | undefined =>
  payloads?.formatOf(topic) ?? (sparkplugTopic(topic) && sparkplugFormat)

/** `time` is that of a stored message, in ms since 1970. A later birth may give its aliases other meanings. */
export const decodePayload = (sources: FormatSources, message: TopicPayload, time = Infinity): Decoded | undefined => {
  const format = formatOf(sources, message.topic)
  if (format === undefined || isDeletion(message)) return undefined
  const birth = format === sparkplugFormat ? sources.births?.of(message.topic) : undefined
  return decodeAs(format, message, birth !== undefined && birth.at <= Math.ceil(time) ? birth.names : undefined)
}
