// Makes a Kafka record of a result, and chooses what a rule stores for that. Pure.
import { Result } from "effect"
import { pathHeader, topicHeader } from "../../../mqtt/kafkaPath.ts"
import {
  decodedName,
  type Envelope,
  exactText,
  fieldsJson,
  filledRaw,
  filledText,
  hasBytes,
  invalidTemplate,
  isJsonTemplate,
  isList,
  type Keep,
  labelOf,
  type Parsed,
  parseTemplate,
  partOf,
  type Statement,
  type Template,
  templateFields,
  textOf,
  Unfit,
  type Value,
  valueAt,
  type ValueMap
} from "../../messageRules/index.ts"
import type { SinkSettings } from "../../messageRules/settings/index.ts"
import { isTopicName } from "../client/KafkaClient.ts"
import type { Bytes, NewRecord } from "../client/recordBatch.ts"
import { contentTypeHeader, correlationDataHeader, responseTopicHeader } from "../propertyHeaders.ts"

export interface Outgoing extends NewRecord {
  /** The ID of the result. */
  readonly id: string
  readonly topic: string
  /** Chooses the partition: the key, or the client ID if there is none. */
  readonly route: Bytes
  /** True if the timestamp is from this broker's clock, and not from a field that a client has set. */
  readonly hasOwnTime: boolean
}

export interface RecordTemplates {
  readonly topic: Template
  readonly key: Template | undefined
  readonly headers: ReadonlyArray<readonly [name: string, value: Template]>
  /** "now" is the time of the first attempt. Undefined: the time of the message. */
  readonly timestamp: Template | "now" | undefined
}

export const idHeader = "mqtt-message-id"

const topicRule = "a topic has 1 to 249 of the characters a-z, A-Z, 0-9, dot, _ and -"

/** The message of a failure begins with the key of the setting. */
export const parseTemplates = (settings: SinkSettings): Parsed<RecordTemplates> =>
  Result.gen(function* () {
    const { recordHeaders, recordKey, recordTimestamp } = settings
    const parse = (key: string, text: string): Parsed<Template> => {
      const parsed = parseTemplate(text)
      return Result.isSuccess(parsed) ? parsed : invalidTemplate(`${key}: ${parsed.failure.message}`)
    }
    if (settings.topic === "") {
      return yield* invalidTemplate(`topic is missing. Enter the Kafka topic, as in "readings"`)
    }
    const topic = yield* parse("topic", settings.topic)
    if (!isTopicName(topic.texts.join("a"))) return yield* invalidTemplate(`topic: ${topicRule}`)
    const headers = yield* Result.all(recordHeaders.map((line) => {
      const [, name = "", value = ""] = /^([^:]*):\s*(.*)$/s.exec(line) ?? []
      return Result.map(parse("record_headers", value), (parsed) => [name.trim(), parsed] as const)
    }))
    const timestamp = recordTimestamp === ""
      ? undefined
      : recordTimestamp === "now"
      ? "now" as const
      : yield* parse("record_timestamp", recordTimestamp)
    return { topic, key: recordKey === "" ? undefined : yield* parse("record_key", recordKey), headers, timestamp }
  })

// --- the message behind a result -------------------------------------------------------------------------------------
// A result of `SELECT *` has its message in its fields. Any other has a context, because its fields may lack a name, or
// use it for something else. Results that were stored for another sink have no context either.

const ofMessage = ({ context, fields }: Envelope, name: string): Value | undefined => (context ?? fields)[name]

const textOfMessage = (result: Envelope, name: string, label: string): string => {
  const value = ofMessage(result, name)
  return typeof value === "string" ? value : label
}

const clientIdOf = (result: Envelope): string => textOfMessage(result, "clientid", result.clientId)
const topicOf = (result: Envelope): string => textOfMessage(result, "topic", result.topic)

/** 1971. An earlier time is in seconds, or from a clock that was not set. Kafka's retention would delete its record. */
const earliestMillis = 31_536_000_000

const timeOf = (result: Envelope): number => {
  const time = ofMessage(result, "timestamp")
  return typeof time === "number" && Number.isSafeInteger(time) && time >= earliestMillis ? time : Date.now()
}

const pairsName = "User-Property-Pairs"

/** The header for each of these parts of `pub_props`. */
const propertyHeaders = [
  ["Response-Topic", responseTopicHeader],
  ["Correlation-Data", correlationDataHeader],
  ["Content-Type", contentTypeHeader]
] as const

const namesForHeaders = [pairsName, ...propertyHeaders.map(([name]) => name)]

/** The parts of `pub_props` that become headers. Undefined if it has none. */
const partsForHeaders = (properties: Value | undefined): ValueMap | undefined => {
  let parts: Record<string, Value> | undefined
  for (const name of namesForHeaders) {
    const part = partOf(properties, name)
    if (part !== undefined) (parts ??= {})[name] = part
  }
  return parts
}

const selectsAll = (statement: Statement | undefined): boolean =>
  statement?.each === undefined && statement?.selections.length === 1 && statement.selections[0] === "*"

/** False for an event. */
const isPublished = ({ event = "message.publish", payload }: ValueMap): boolean =>
  event === "message.publish" && payload !== undefined

/** A result with a context has waited since before the rule changed to `SELECT *`. It keeps all its fields. */
const isWholeMessage = ({ context, fields }: Envelope): boolean => context === undefined && isPublished(fields)

const keepingContext: Keep = (fields, message) => {
  const context: Record<string, Value> = { timestamp: message.get("timestamp") ?? null }
  for (const name of ["clientid", "topic"]) {
    const text = textOf(message.get(name) ?? null)
    if (labelOf(text) !== text) context[name] = text
  }
  const properties = partsForHeaders(message.get("pub_props"))
  if (properties !== undefined) context["pub_props"] = properties
  return { fields, context }
}

const decodedPayload = decodedName("payload")

/** Keeps only the fields of the message itself, and those in `named`. */
const keepingMessage = (named: ReadonlyArray<string>): Keep => (all) => {
  if (!isPublished(all)) return { fields: all }
  const { clientid = null, payload = null, pub_props: properties = null, timestamp = null, topic = null } = all
  const fields: Record<string, Value> = { clientid, topic, payload, timestamp }
  if (partsForHeaders(properties) !== undefined) fields["pub_props"] = properties
  for (const name of named) if (Object.hasOwn(all, name)) fields[name] = all[name] ?? null
  if (all[decodedPayload] !== undefined) fields[decodedPayload] = all[decodedPayload]
  return { fields }
}

// --- templates -------------------------------------------------------------------------------------------------------
// Their functions throw Unfit.

/** The templates of the sink can read these even if SELECT does not name them. */
const given = new Map<unknown, (result: Envelope) => Value>([
  ["id", ({ id }) => id],
  ["clientid", clientIdOf],
  ["topic", topicOf],
  ["timestamp", timeOf]
])

const fieldsFor = ({ paths }: Template, result: Envelope): ValueMap => {
  let { fields } = result
  for (const [name] of paths) {
    const read = given.get(name)
    if (read !== undefined && !Object.hasOwn(fields, String(name))) fields = { ...fields, [String(name)]: read(result) }
  }
  return fields
}

const exact = (value: Value): Bytes => value instanceof Uint8Array ? value : exactText(value)

const filledExactly = (template: Template, fields: ValueMap): Bytes =>
  isJsonTemplate(template) ? filledText(template, fields) : filledRaw(template, fields)

/** The function returns null if the template is one placeholder, and its value is missing. */
const filler = (template: Template): (result: Envelope) => Bytes | null => {
  const { paths: [path, second], texts } = template
  const text = texts.join("")
  if (path === undefined) return () => text
  if (second !== undefined || text !== "") return (result) => filledExactly(template, fieldsFor(template, result))
  return (result) => {
    const value = valueAt(fieldsFor(template, result), path)
    return value === null ? null : exact(value)
  }
}

const topicFiller = (template: Template): (result: Envelope) => string => {
  const [start = ""] = template.texts
  if (template.paths.length === 0) return () => start
  return (result) => {
    const fields = fieldsFor(template, result)
    if (template.paths.some((path) => valueAt(fields, path) === null)) throw new Unfit("a part of its topic is missing")
    const topic = filledRaw(template, fields)
    if (typeof topic !== "string" || !isTopicName(topic)) throw new Unfit(`its topic is invalid: ${topicRule}`)
    if (topic.startsWith("_") && start === "") throw new Unfit("a value must not begin the topic with _")
    return topic
  }
}

const millisOf = (filled: Bytes): number => {
  const millis = typeof filled === "string" && /^\d{1,15}$/.test(filled) ? Number(filled) : 0
  if (millis < earliestMillis) throw new Unfit("its timestamp is not a whole number of milliseconds since 1970")
  return millis
}

const valueFiller = (template: Template | undefined, isMessage: boolean): (result: Envelope) => Bytes => {
  if (template === undefined) {
    return (result) =>
      isMessage && isWholeMessage(result) ? exact(result.fields["payload"] ?? null) : fieldsJson(result)
  }
  return (result) => filledExactly(template, templateFields(result))
}

/** `value` is the template of the rule, if it has one. */
export const recordsOf = (
  templates: RecordTemplates,
  value: Template | undefined,
  statement: Statement | undefined
) => {
  const { headers, key, timestamp, topic } = templates
  const isMessage = selectsAll(statement)
  const [topicFor, keyFor, valueFor] = [topicFiller(topic), key && filler(key), valueFiller(value, isMessage)]
  const timeFor = typeof timestamp === "object" ? filler(timestamp) : undefined
  const headersFor = headers.map(([name, template]) => [name, filler(template)] as const)
  const configured = headers.map(([name]) => name)
  const ofProperties = propertyHeaders.filter(([, header]) => !configured.includes(header))
  const ownHeaders = new Set([topicHeader, idHeader, pathHeader, ...configured, ...ofProperties.map(([, one]) => one)])

  const headersOf = (result: Envelope, path: string): NewRecord["headers"] => {
    const mqttTopic = topicOf(result)
    const all: Array<NewRecord["headers"][number]> = [[idHeader, result.id]]
    if (mqttTopic !== "") all.push([topicHeader, mqttTopic])
    all.push([pathHeader, path])
    for (const [name, fill] of headersFor) all.push([name, fill(result)])
    const properties = ofMessage(result, "pub_props")
    for (const [name, header] of ofProperties) {
      const value = partOf(properties, name)
      if (value !== undefined) all.push([header, exact(value)])
    }
    const pairs = partOf(properties, pairsName)
    if (!isList(pairs)) return all
    for (const pair of pairs) {
      const name = exactText(partOf(pair, "key") ?? null)
      // A client must not be able to forge a header of the sink.
      all.push([ownHeaders.has(name) ? `user-${name}` : name, exact(partOf(pair, "value") ?? null)])
    }
    return all
  }

  const recordOf = (result: Envelope, pathOf: (result: Envelope, topic: string) => string): Outgoing => {
    const topic = topicFor(result)
    const filledKey = keyFor?.(result) ?? null
    const ownTime = timestamp === "now" ? Date.now() : timeOf(result)
    const filledTime = timeFor?.(result) ?? null
    const time = filledTime === null || filledTime === String(ownTime) ? ownTime : millisOf(filledTime)
    return {
      id: result.id,
      topic,
      route: filledKey ?? clientIdOf(result),
      key: filledKey,
      value: valueFor(result),
      headers: headersOf(result, pathOf(result, topic)),
      timestamp: time,
      hasOwnTime: time === ownTime
    }
  }

  const encodesBytes = (result: Envelope): boolean =>
    value === undefined ? !(isMessage && isWholeMessage(result)) : value.paths.some((path) => {
      const found = valueAt(result.fields, path)
      return hasBytes(found) && (isJsonTemplate(value) || !(found instanceof Uint8Array))
    })

  const paths = [topic, key, timestamp, value, ...headers.map(([, one]) => one)]
    .flatMap((one) => typeof one === "object" ? one.paths : [])
  const named = [...new Set(paths.map(([name]) => String(name)))].filter((name) => !given.has(name))
  const needsAll = paths.some(({ length }) => length === 0)
  const keep = !isMessage ? keepingContext : needsAll ? undefined : keepingMessage(named)
  return { recordOf, topicFor, encodesBytes, keep }
}
