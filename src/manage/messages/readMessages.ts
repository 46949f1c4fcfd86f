// Reads the messages of a request from JSON. It uses no schema, because a schema would block the event loop for a list
// of thousands of messages. The schema NewMessage in api.ts describes the same form.
// An error names the field and the values that it accepts.
import { Buffer } from "node:buffer"
import { writeJson } from "../../base/platform/json/writeJson.ts"
import type { PublishProperties, QoS, UserProperties } from "../../mqtt/Packet.ts"
import { isObject } from "../server/readJsonBody.ts"

/** A message as the request has it. Its topic and properties are not checked yet. */
export interface RequestedMessage {
  readonly topic: string
  readonly payload: Uint8Array
  readonly qos: QoS
  readonly retain: boolean
  readonly properties: PublishProperties | null
}

/** A field is missing or has a wrong type. */
export class FieldInvalid extends Error {
  override readonly name = "FieldInvalid"
}

const fields: ReadonlySet<string> = new Set(["topic", "payload", "payload_encoding", "qos", "retain", "properties"])

/** `name` is the location of the message in the request, such as "messages[3]". Throws FieldInvalid. */
export const readMessage = (json: unknown, name = "the message", defaultQoS: QoS = 0): RequestedMessage => {
  const invalid = (field: string, expected: string) => new FieldInvalid(`${field} of ${name} has to be ${expected}`)
  if (!isObject(json)) throw new FieldInvalid(`${name} has to be an object with topic and payload`)
  for (const field of Object.keys(json)) {
    if (fields.has(field)) continue
    throw new FieldInvalid(`${name} has the unknown field ${JSON.stringify(field.slice(0, 100))}`)
  }
  const { payload, payload_encoding: encoding = "text", properties, qos = defaultQoS, retain = false, topic } = json
  if (typeof topic !== "string" || !topic.isWellFormed()) throw invalid("topic", "a text in Unicode")
  // The subscribers get an object or a list as JSON, with all digits of its numbers.
  const text = encoding === "text" && (isObject(payload) || Array.isArray(payload)) ? writeJson(payload) : payload
  if (typeof text !== "string") throw invalid("payload", "a text, an object or a list")
  if (encoding !== "text" && encoding !== "base64") throw invalid("payload_encoding", `"text" or "base64"`)
  if (qos !== 0 && qos !== 1 && qos !== 2) throw invalid("qos", "0, 1 or 2")
  if (typeof retain !== "boolean") throw invalid("retain", "true or false")
  const bytes = encoding === "text" ? utf8Of(text) : bytesOf(text)
  if (bytes === undefined) throw invalid("payload", encoding === "text" ? "a text in Unicode" : "valid base64")
  return { topic, payload: bytes, qos, retain, properties: propertiesOf(properties, invalid) }
}

/** Returns undefined if the text has half of a surrogate pair, which UTF-8 cannot hold. */
export const utf8Of = (text: string): Buffer | undefined => text.isWellFormed() ? Buffer.from(text) : undefined

const base64 = /^([\w+/-]*)={0,2}$/

/** Returns undefined if the text is not base64. Accepts the form for URLs too. */
export const bytesOf = (text: string): Buffer | undefined => {
  const digits = base64.exec(text)?.[1]
  // A single digit at the end is less than a byte, so the text has been cut.
  return digits === undefined || digits.length % 4 === 1 ? undefined : Buffer.from(digits, "base64")
}

export const propertiesOf = (
  json: unknown,
  invalid: (field: string, expected: string) => FieldInvalid
): PublishProperties | null => {
  if (json === undefined || json === null) return null
  if (!isObject(json)) throw invalid("properties", "an object")
  const found: { -readonly [K in keyof PublishProperties]: PublishProperties[K] } = {}
  const text = (field: string, value: unknown): string => {
    if (typeof value !== "string") throw invalid(field, "a text")
    return value
  }
  for (const [field, value] of Object.entries(json)) {
    if (value === undefined || value === null) continue
    switch (field) {
      case "content_type":
        found.contentType = text(field, value)
        break
      case "response_topic":
        found.responseTopic = text(field, value)
        break
      case "correlation_data":
        found.correlationData = bytesOf(text(field, value))
        if (found.correlationData === undefined) throw invalid(field, "valid base64")
        break
      case "message_expiry_interval":
        if (typeof value !== "number" || !Number.isInteger(value) || value < 0 || value > 0xffff_ffff) {
          throw invalid(field, "a whole number of seconds")
        }
        found.messageExpiryInterval = value
        break
      case "payload_format_indicator":
        if (value !== 0 && value !== 1) throw invalid(field, "0 or 1")
        found.payloadFormatIndicator = value
        break
      case "user_properties":
        found.userProperties = pairsOf(value, () => invalid(field, "pairs of texts, or an object with texts"))
        break
      default:
        throw invalid("properties", `without ${JSON.stringify(field.slice(0, 100))}, which is no property of a message`)
    }
  }
  return found
}

const pairsOf = (json: unknown, invalid: () => FieldInvalid): UserProperties => {
  const pairs: ReadonlyArray<unknown> = Array.isArray(json) ? json : isObject(json) ? Object.entries(json) : [null]
  return pairs.map((pair) => {
    if (!Array.isArray(pair) || pair.length !== 2) throw invalid()
    const [name, value]: ReadonlyArray<unknown> = pair
    if (typeof name !== "string" || typeof value !== "string") throw invalid()
    return [name, value]
  })
}
