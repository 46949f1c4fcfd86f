// Turns a record into an MQTT message, by the templates of its source. Pure.
// Invariant: the topic matches the source's filter and does not begin with `$`, whatever the record contains.
import { Result, type Types } from "effect"
import { Buffer } from "node:buffer"
import { InputError } from "../../../base/std/InputError.ts"
import { tenantsRoot } from "../../../config/tenantNames.ts"
import { markName } from "../../../mqtt/bridgeMark.ts"
import { hasControl } from "../../../mqtt/controlCharacters.ts"
import { pathHeader } from "../../../mqtt/kafkaPath.ts"
import type { PublishProperties, QoS } from "../../../mqtt/Packet.ts"
import { hasWildcard, validateTopicName } from "../../../mqtt/Topic.ts"
import { matchesName, overlaps } from "../../../mqtt/topicRelations.ts"
import {
  filled,
  filledBytes,
  isJsonTemplate,
  newMap,
  parseTemplate,
  type Template,
  textOf,
  textOfBytes,
  textOrBytes,
  type Value,
  valueAt,
  type ValueMap
} from "../../messageRules/index.ts"
import { contentTypeHeader, correlationDataHeader, responseTopicHeader } from "../propertyHeaders.ts"
import type { KafkaSourceSettings } from "../settings/kafkaSources.ts"
import type { Header, KafkaRecord } from "./batches.ts"

export interface Mapped {
  readonly topic: string
  readonly payload: Buffer
  readonly qos: QoS
  readonly retain: boolean
  readonly properties: PublishProperties
  /** The number of headers that cannot be properties. */
  readonly leftOut: number
}

export interface Place {
  readonly partition: number
  readonly offset: number
}

/** An error of a setting. `key` is its name within the table. */
export interface MappingError {
  readonly key: string
  readonly message: string
}

const fieldNames = ["key", "value", "headers", "topic", "partition", "offset", "timestamp"]

const qosOfText = new Map<string, QoS>([["", 1], ["0", 0], ["1", 1], ["2", 2]])
const retainOfText = new Map([["", false], ["0", false], ["false", false], ["1", true], ["true", true]])

const empty = Buffer.alloc(0)

const templateOf = (key: string, text: string): Result.Result<Template, MappingError> =>
  parseTemplate(text).pipe(
    Result.mapError(({ message }) => ({ key, message })),
    Result.flatMap((template) => {
      const [unknown] = template.paths.find(([first]) => first !== undefined && !fieldNames.includes(`${first}`)) ?? []
      return unknown === undefined
        ? Result.succeed(template)
        : Result.fail({ key, message: `a record has no \${${unknown}}, only ${fieldNames.join(", ")}` })
    })
  )

/** Stands for a placeholder. A setting cannot contain it. */
const slot = "\0"

const filterOf = ({ texts }: Template, given: string): Result.Result<string, MappingError> => {
  const wrong = (message: string, key = "publish_topic") => Result.fail({ key, message })
  const written = texts.join(slot)
  if (written === "" || hasWildcard(written)) return wrong("expected a topic without + and #")
  if (written.startsWith("$")) return wrong("a source cannot publish to topics that begin with $")
  const levels = written.split("/")
  const widest = written.replace(/[^/]*\0.*/s, "#")
  if (given !== "") {
    return overlaps(given, widest) && !given.startsWith("$")
      ? Result.succeed(given)
      : wrong("no topic of publish_topic matches it", "publish_filter")
  }
  if (widest === "#") {
    return wrong(`a record could choose any topic. Begin with a fixed level, as in "kafka/", or set publish_filter`)
  }
  const rest = levels.at(-1)?.includes(slot) === true ? "/#" : ""
  return Result.succeed(levels.map((level) => level.includes(slot) ? "+" : level).join("/") + rest)
}

/** Subscribers on libmosquitto disconnect at a control character, and would get the message again and again. */
const mqttTextOf = (bytes: Buffer | null): string | undefined => {
  const text = bytes === null || bytes.length > 65_535 ? undefined : textOfBytes(bytes)
  return text === undefined || hasControl(text) ? undefined : text
}

/** The first valid header for a property counts, because a sink writes its own headers first. */
const propertiesOf = (headers: ReadonlyArray<Header>): Pick<Mapped, "leftOut" | "properties"> => {
  const properties: Types.Mutable<PublishProperties> = {}
  const userProperties: Array<[string, string]> = []
  let leftOut = 0
  for (const [nameBytes, bytes] of headers) {
    const [name, text] = [mqttTextOf(nameBytes), mqttTextOf(bytes)]
    if (name === pathHeader) continue
    if (name === correlationDataHeader) {
      if (bytes === null || bytes.length > 65_535 || properties.correlationData !== undefined) leftOut++
      else properties.correlationData = bytes
    } else if (name === responseTopicHeader) {
      if (text === undefined || !validateTopicName(text) || properties.responseTopic !== undefined) leftOut++
      else properties.responseTopic = text
    } else if (name === contentTypeHeader) {
      if (text === undefined || properties.contentType !== undefined) leftOut++
      else properties.contentType = text
    } else {
      // A bridge would take a forged mark for a message that has been here before.
      if (name === undefined || text === undefined || name === markName) leftOut++
      else userProperties.push([name, text])
    }
  }
  if (userProperties.length > 0) properties.userProperties = userProperties
  return { properties, leftOut }
}

/** The last value of a repeated name counts. */
const headersOf = (headers: ReadonlyArray<Header>): ValueMap => {
  const map = newMap()
  for (const [name, value] of headers) map[name.toString()] = value && textOrBytes(value)
  return map
}

/** JSON can hold half of a surrogate pair, as in "\ud800". UTF-8 cannot. */
const isBrokenText = (value: Value): boolean => typeof value === "string" && !value.isWellFormed()

type Templates = Readonly<Record<"payload" | "qos" | "retain" | "topic", Template>>

export class Mapping {
  /** All topics match this. */
  readonly filter: string
  private readonly templates: Templates
  private readonly kafkaTopic: string
  private readonly isValueKept: boolean
  /** The fields that the templates read. */
  private readonly names: ReadonlySet<unknown>

  static of(settings: KafkaSourceSettings): Result.Result<Mapping, MappingError> {
    return Result.flatMap(
      Result.all({
        topic: templateOf("publish_topic", settings.publishTopic),
        payload: templateOf("publish_payload", settings.publishPayload),
        qos: templateOf("publish_qos", String(settings.publishQoS)),
        retain: templateOf("publish_retain", String(settings.publishRetain))
      }),
      (templates) =>
        Result.map(
          filterOf(templates.topic, settings.publishFilter),
          (filter) => new Mapping(settings, templates, filter)
        )
    )
  }

  private constructor({ publishPayload, topic }: KafkaSourceSettings, templates: Templates, filter: string) {
    this.templates = templates
    this.filter = filter
    this.kafkaTopic = topic
    this.isValueKept = publishPayload === "${value}"
    const read = Object.values(templates).filter((one) => one !== templates.payload || !this.isValueKept)
    this.names = new Set(read.flatMap(({ paths }) => paths.flatMap(([first]) => first ?? fieldNames)))
  }

  map(record: KafkaRecord, place: Place): Mapped | InputError {
    const fields = this.fieldsOf(record, place)
    const topic = this.topicOf(fields)
    if (topic instanceof InputError) return topic
    const qos = qosOfText.get(filled(this.templates.qos, fields, textOf))
    if (qos === undefined) return new InputError("its QoS is not 0, 1 or 2")
    const retain = retainOfText.get(filled(this.templates.retain, fields, textOf))
    if (retain === undefined) return new InputError("its RETAIN is not true or false")
    const payload = record.value === null || this.isValueKept ? record.value ?? empty : this.payloadOf(fields)
    if (payload instanceof InputError) return payload
    return { topic, payload, qos, retain, ...propertiesOf(record.headers) }
  }

  private fieldsOf({ headers, key, timestamp, value }: KafkaRecord, { offset, partition }: Place): ValueMap {
    const { names } = this
    return {
      key: names.has("key") ? key && textOrBytes(key) : null,
      value: names.has("value") ? value && textOrBytes(value) : null,
      headers: names.has("headers") ? headersOf(headers) : null,
      topic: this.kafkaTopic,
      partition,
      offset,
      timestamp
    }
  }

  private topicOf(fields: ValueMap): string | InputError {
    const { filter, templates: { topic: template } } = this
    for (const path of template.paths) {
      const value = valueAt(fields, path)
      const error = value === null || value === ""
        ? "is missing or empty"
        : value instanceof Uint8Array || isBrokenText(value)
        ? "is not UTF-8"
        : undefined
      if (error !== undefined) return new InputError(`\${${path.join(".")}} of its topic ${error}`)
    }
    const topic = filled(template, fields, textOf)
    if (!validateTopicName(topic)) return new InputError("its topic has +, # or NUL, or is too long")
    if (!matchesName(filter, topic)) return new InputError(`its topic does not match ${filter}`)
    if (!topic.startsWith(tenantsRoot)) return topic
    if (!filter.startsWith(tenantsRoot)) return new InputError(`only a filter below ${tenantsRoot} allows its topic`)
    // A tenant has its own `$SYS`.
    return topic.split("/", 3)[2]?.startsWith("$") === true
      ? new InputError("its topic begins with $ for its tenant")
      : topic
  }

  private payloadOf(fields: ValueMap): Buffer | InputError {
    const { payload } = this.templates
    if (isJsonTemplate(payload)) return filledBytes(payload, fields)
    const values = payload.paths.map((path) => valueAt(fields, path))
    // An empty payload would clear a retained message.
    if (values.includes(null)) return new InputError("a part of its payload is missing")
    if (values.some(isBrokenText)) return new InputError("a part of its payload is not UTF-8")
    return filledBytes(payload, fields)
  }
}
