// Converts the consumer sources of EMQX for Kafka. A source of emqttd publishes by itself, so it takes the place of a
// rule that only republishes. Plain code without I/O.
import { InputError } from "../../../../base/std/InputError.ts"
import type { Expression, Statement } from "../../../messageRules/sql/index.ts"
import type { Conversion, ForeignLine } from "../Conversion.ts"
import { type Action, isEnabled, payloadChange } from "./Action.ts"
import { connectorTuning, kafkaConnectionOf, loginChange, takeKeys } from "./convertKafka.ts"

export const isKafkaSource = (source: Action | undefined): source is Action =>
  source?.type === "kafka_consumer" && source.connector.exists

/** The message that EMQX publishes for a record. Its texts have placeholders for the fields of the rule's result. */
export interface Publishing {
  readonly line: ForeignLine
  readonly enabled: boolean
  readonly topic: string
  readonly payload: string
  readonly qos: number | string
  readonly retain: boolean | string
}

const ourFields = new Map([
  ...["key", "value", "headers", "topic", "partition", "offset"].map((name) => [name, name] as const),
  ["ts", "timestamp"]
])

/** Returns the placeholder's path for a part of the record. Undefined: the expression computes something. */
const pathOf = (expression: Expression): string | undefined => {
  if (expression.kind === "name") return ourFields.get(expression.name)
  if (expression.kind === "call" && expression.name === "json_decode") return expression.operands.map(pathOf)[0]
  if (expression.kind !== "part" || expression.step.kind !== "constant") return undefined
  const [from, step] = [pathOf(expression.from), expression.step.value]
  return from !== undefined && typeof step === "string" && /^[\w-]+$/.test(step) ? `${from}.${step}` : undefined
}

/** Maps each field of the result to a part of the record. Undefined: the rule filters or computes. */
export const fieldsOfRule = ({ each, selections, sources, where }: Statement): Map<string, string> | undefined => {
  if (each !== undefined || where !== undefined || sources.length > 1) return undefined
  const fields = new Map<string, string>()
  for (const one of selections) {
    if (one === "*") {
      for (const [theirs, ours] of [...ourFields, ["", "."] as const]) fields.set(theirs, ours)
      continue
    }
    const path = pathOf(one.expression)
    if (path === undefined) return undefined
    fields.set(one.path.join("."), path)
  }
  return fields
}

/** Throws InputError. "" among the fields stands for the whole record. */
const translated = (template: string, fields: ReadonlyMap<string, string>): string =>
  template.replace(/\$\{\.?([^{}]*)\}/g, (placeholder, path: string) => {
    if (path === "" && !fields.has("")) {
      return `{${Array.from(fields, ([name, ours]) => `${JSON.stringify(name)}: \${${ours}}`).join(", ")}}`
    }
    const name = [...fields.keys()].find((one) =>
      path === one || path.startsWith(`${one}.`) || path.startsWith(`${one}[`)
    )
    if (name === undefined) throw new InputError(`a record of Kafka has no ${placeholder}`)
    return `\${${fields.get(name)}${path.slice(name.length)}}`
  })

const consumerTuning = "max_batch_bytes max_wait_time max_rejoin_attempts offset_commit_interval_seconds"

export class KafkaSources {
  readonly #to: Conversion
  /** Each is a group and a topic. Two sources must not commit the same offsets. */
  readonly #groups = new Set<string>()

  constructor(to: Conversion) {
    this.#to = to
  }

  /** Converts the older `topic_mapping`, which publishes without a rule. Returns false if the source has none. */
  addMappings(source: Action): boolean {
    const mappings = [source.own, source.parameters].flatMap((one) => one.at("topic_mapping").parts)
    const fields = new Map([...ourFields, ["", "."]])
    for (const one of mappings) {
      const [topic = "", payload = "${.}", qos = "0"] = ["mqtt_topic", "payload_template", "qos"].map((key) =>
        one.get(key)
      )
      const publishing = { line: one, enabled: true, topic, payload, qos: Number(qos), retain: false }
      this.add(source, publishing, fields, one.get("kafka_topic"))
    }
    return mappings.length > 0
  }

  add(source: Action, publishing: Publishing, fields: ReadonlyMap<string, string>, kafkaTopic?: string): void {
    try {
      this.#write(source, publishing, fields, kafkaTopic ?? source.parameters.get("topic") ?? "")
    } catch (error) {
      if (!(error instanceof InputError)) throw error
      this.#to.note(publishing.line, `the source is left out: ${error.reason}`)
      for (const section of [source.own, source.connector]) section.skip()
    }
  }

  #write(source: Action, publishing: Publishing, fields: ReadonlyMap<string, string>, topic: string): void {
    const { connector, name, own, parameters } = source
    const { line, payload, qos, retain } = publishing
    const connection = kafkaConnectionOf(source)
    if (connection instanceof InputError) throw connection
    const encodings = [own, parameters].flatMap((one) =>
      ["key", "value"].map((part) => one.get(`${part}_encoding_mode`))
    )
    if (encodings.includes("base64")) throw new InputError("it cannot encode keys or values in base64")
    const ours = <A>(value: A) => typeof value === "string" ? translated(value, fields) : value
    const templates = {
      publish_topic: ours(publishing.topic),
      publish_payload: ours(payload || "${.}"),
      publish_qos: ours(qos),
      publish_retain: ours(retain)
    }
    const group = parameters.get("group_id") || `emqx-kafka-consumer-${name}`
    const keepsGroup = !this.#groups.has(`${group} ${topic}`)
    this.#groups.add(`${group} ${topic}`)
    this.#to.set(`kafka_sources.${this.#to.tableName("kafka_sources", name)}`, {
      ...isEnabled(source) && publishing.enabled ? {} : { enabled: false },
      ...connection,
      topic,
      ...keepsGroup ? { group } : {},
      ...parameters.get("offset_reset_policy") === "earliest" ? { start: "beginning" } : {},
      ...templates
    }, line)
    const tuning = [...takeKeys(connector, connectorTuning), ...takeKeys(parameters, consumerTuning)]
    const changes = [
      keepsGroup
        ? `the source goes on at the offsets of the group ${group}. Stop EMQX first`
        : "another source has the group of EMQX, so this one begins with a new group",
      loginChange(connection),
      "the headers of a record become user properties",
      templates.publish_payload.includes("${.}") && "the record as JSON has timestamp instead of ts, and no ts_type",
      tuning.length > 0 && `emqttd has its own batches and time limits, without ${tuning.join(", ")}`,
      payloadChange(payload)
    ]
    for (const change of changes) if (typeof change === "string") this.#to.note(line, change)
  }
}
