// Wraps a result of a message rule for the rule's session. The result is the payload of a message that only this
// session gets. So it is stored, ordered and limited like any other message.
import { Buffer, isUtf8 } from "node:buffer"
import { createHash } from "node:crypto"
import { lazyOf } from "../../base/platform/json/LazyJson.ts"
import { JsonError, readJson, readLazily } from "../../base/platform/json/readJson.ts"
import { isOrdinary, writeJson } from "../../base/platform/json/writeJson.ts"
import type { WithPayload } from "../../mqtt/hashPayload.ts"
import type { Crossed } from "../../mqtt/kafkaPath.ts"
import { Message } from "../../mqtt/Message.ts"
import { TopicName } from "../../mqtt/TopicTable.ts"
import { bytesOf, isList, isMap, jsonOf, newMap, textOf, textOfBytes, type Value, type ValueMap } from "./sql/Value.ts"

/** Do not spread one, because the fields of an opened result are getters. */
export interface Envelope {
  /** Stays the same if the result is written again, so the target can remove duplicates. */
  readonly id: string
  /** The client id of the publisher. The results of one client stay in order. */
  readonly clientId: string
  readonly topic: string
  /** The number of rules that this message has passed. */
  readonly hops: number
  /** The owner, if the result becomes a retained or delayed message. Results for sinks have none. */
  readonly owner?: string | undefined
  /** The Kafka topics that the message has crossed. */
  readonly crossed?: Crossed | undefined
  /** Names the settings that have made the result (Formats.ts). Undefined: the first ones of its rule. */
  readonly format?: string | undefined
  readonly fields: ValueMap
  /** The sink needs these parts of the message beside the fields (`Writer.keep`). They have no bytes. */
  readonly context?: ValueMap | undefined
  /** True if a stored result has bytes that are not UTF-8 among its fields. */
  readonly hasBytes?: boolean
}

const longestLabel = 128

/**
 * Shortens a client id or a topic that each result of a message stores. They only keep results in order and tell the
 * operator where one came from. Different texts stay different.
 */
export const labelOf = (text: string): string =>
  text.length <= longestLabel
    ? text
    : `${text.slice(0, longestLabel - 11).toWellFormed()}...${
      createHash("sha256").update(text).digest("hex").slice(0, 8)
    }`

/** Fields as JSON holds them: bytes are in base64, and `bytes` has their positions among all texts. */
interface TextFields {
  readonly fields: ValueMap
  readonly bytes: ReadonlyArray<number> | undefined
}

const asTexts = (fields: ValueMap): TextFields => {
  if (!hasBytes(fields)) return { fields, bytes: undefined }
  const bytes: Array<number> = []
  let position = 0
  const texts = withSequences(fields, (one) => {
    position++
    if (typeof one === "string") return one
    const text = textOfBytes(one)
    if (text === undefined) bytes.push(position - 1)
    return text ?? bytesOf(one).toString("base64")
  })
  return { fields: texts, bytes: bytes.length === 0 ? undefined : bytes }
}

/** All but the fields. JSON leaves out the keys that are undefined. */
const headOf = (
  { clientId, context, crossed, format, hops, id, owner, topic }: Envelope,
  bytes: TextFields["bytes"]
) => {
  const texts = context && asTexts(context)
  return {
    id,
    clientId,
    topic,
    hops,
    crossed,
    owner,
    format,
    context: texts?.fields,
    contextBytes: texts?.bytes,
    bytes
  }
}

/** The form in which a result is stored as JSON. A broker that does not know the key `bytes` reads them as texts. */
export const storedForm = (result: Envelope): ValueMap => {
  const { bytes, fields } = asTexts(result.fields)
  const head = Object.entries(headOf(result, bytes)).filter(([, value]) => value !== undefined)
  return { ...Object.fromEntries(head), fields }
}

/** The positions are in ascending order. */
const decoded = (fields: ValueMap, bytes: ReadonlyArray<number>): ValueMap => {
  let [position, next] = [0, 0]
  return withSequences(fields, (one) => {
    if (bytes[next] !== position++) return one
    next++
    return Buffer.from(textOf(one), "base64")
  })
}

/**
 * The fields that templates can read. `${id}` is there even if SELECT does not name it, but `${.}` has only what SELECT
 * names.
 */
export const templateFields = ({ fields, id }: Envelope): ValueMap =>
  Object.hasOwn(fields, "id") ? fields : Object.defineProperty({ ...fields }, "id", { value: id })

/** No client can subscribe to it, because the message is never routed. */
const resultTopic = new TopicName("rule/result", 2)

/**
 * Writes the stored form. If the result has at most `rememberBytes`, the message also carries it with its JSON. So the
 * reader need not parse it, and a sink need not write it again. That is only for the result of a small message, because
 * a part of a text keeps the whole text in memory.
 */
export const sealed = (result: Envelope, now: number, maxAgeMillis: number, rememberBytes = 0): Message => {
  const texts = asTexts(result.fields)
  const { fields } = texts
  const head = headOf(result, texts.bytes)
  const isPlain = survivesJson(fields) && (result.context === undefined || survivesJson(result.context))
  const json = isPlain ? JSON.stringify(fields) : undefined
  const message = Message.make({
    topic: resultTopic,
    payload: json === undefined
      ? storedJson({ ...head, fields })
      : `${JSON.stringify(head).slice(0, -1)},"fields":${json}}`,
    qos: 1,
    retain: false,
    publisher: result.clientId,
    properties: maxAgeMillis === Infinity ? null : { messageExpiryInterval: Math.ceil(maxAgeMillis / 1000) },
    now
  })
  if (json !== undefined && message.payloadLength <= rememberBytes) {
    message.parsed = new Opened(result, texts, json)
  }
  return message
}

/** True if JSON.stringify writes the value, and JSON.parse gives it back. */
const survivesJson = (value: Value | undefined): boolean => {
  if (typeof value === "number") return Number.isFinite(value) && !Object.is(value, -0)
  if (typeof value !== "object" || value === null) return typeof value !== "bigint" && value !== undefined
  if (lazyOf(value) !== undefined) return false
  if (isList(value)) return value.every(survivesJson)
  if (!isMap(value)) return false
  for (const name in value) if (!survivesJson(value[name])) return false
  return true
}

/** A result in its stored form. Most sinks take bytes in base64, so they are decoded only when one reads `fields`. */
class Opened implements Envelope {
  readonly id: string
  readonly clientId: string
  readonly topic: string
  readonly hops: number
  readonly owner: string | undefined
  readonly crossed: Crossed | undefined
  readonly format: string | undefined
  readonly context: ValueMap | undefined
  readonly #texts: TextFields
  readonly #json: string | undefined
  #fields: ValueMap | undefined

  constructor(head: Omit<Envelope, "fields">, texts: TextFields, json?: string) {
    this.id = head.id
    this.clientId = head.clientId
    this.topic = head.topic
    this.hops = head.hops
    this.owner = head.owner
    this.crossed = head.crossed
    this.format = head.format
    this.context = head.context
    this.#texts = texts
    this.#json = json
  }

  get hasBytes(): boolean {
    return this.#texts.bytes !== undefined
  }

  get fields(): ValueMap {
    const { bytes, fields } = this.#texts
    return bytes === undefined ? fields : this.#fields ??= decoded(fields, bytes)
  }

  get json(): string {
    return this.#json ?? jsonOf(this.#texts.fields)
  }

  get inBase64(): Opened {
    return new Opened(this, { fields: this.#texts.fields, bytes: undefined }, this.#json)
  }
}

/** The fields as JSON. */
export const fieldsJson = (result: Envelope): string => result instanceof Opened ? result.json : jsonOf(result.fields)

/** Returns a copy in which bytes that are not UTF-8 are in base64. */
export const withBase64 = (result: Envelope): Envelope =>
  (result instanceof Opened ? result : new Opened(result, asTexts(result.fields))).inBase64

export const withFields = (result: Envelope, fields: ValueMap): Envelope => new Opened(result, asTexts(fields))

/** Returns undefined if the stored result is damaged. */
export const opened = (message: WithPayload & { readonly parsed?: unknown }): Envelope | undefined => {
  const { buffer, end, parsed, payloadLength } = message
  return parsed instanceof Opened ? parsed : envelopeOf(storedRecord(buffer, end - payloadLength, end) ?? null)
}

export const envelopeOf = (value: Value): Envelope | undefined => {
  if (!isMap(value)) return undefined
  const { bytes, clientId, context = null, contextBytes, crossed, fields = null, format, hops, id, owner, topic } =
    value
  if (!isMap(fields)) return undefined
  return new Opened({
    id: textOf(id ?? null),
    clientId: textOf(clientId ?? null),
    topic: textOf(topic ?? null),
    hops: typeof hops === "number" ? hops : 0,
    owner: typeof owner === "string" ? owner : undefined,
    crossed: isList(crossed) ? crossed.map(textOf) : undefined,
    format: typeof format === "string" ? format : undefined,
    context: !isMap(context) ? undefined : isList(contextBytes) ? decoded(context, contextBytes.map(Number)) : context
  }, { fields, bytes: isList(bytes) && bytes.length > 0 ? bytes.map(Number) : undefined })
}

// --- bytes within a result -------------------------------------------------------------------------------------------

export const hasBytes = (value: Value | undefined): boolean => {
  if (typeof value !== "object" || value === null || lazyOf(value) !== undefined) return false
  if (isList(value)) return value.some(hasBytes)
  if (!isMap(value)) return value instanceof Uint8Array
  for (const name in value) if (hasBytes(value[name])) return true
  return false
}

type Replace = (sequence: string | Uint8Array) => Value

const replaced = (value: Value, replace: Replace): Value => {
  if (typeof value === "string" || value instanceof Uint8Array) return replace(value)
  if (isList(value)) return value.map((one) => replaced(one, replace))
  return isMap(value) ? withSequences(value, replace) : value
}

/** Returns a copy in which each text and all bytes are replaced, in the order in which JSON writes them. */
const withSequences = (fields: ValueMap, replace: Replace): ValueMap => {
  // An ordinary object is much faster to fill and to write. Only the name "__proto__" would get lost in it.
  const copy: Record<string, Value> = Object.hasOwn(fields, "__proto__") ? newMap() : {}
  for (const name of Object.keys(fields)) copy[name] = replaced(fields[name] ?? null, replace)
  return copy
}

// --- the stored JSON -------------------------------------------------------------------------------------------------
// Most results have only values that the runtime's own JSON keeps, which is fastest. The others begin with a mark.

const mark = `{"exact":true,`

/** A rule can nest a payload more deeply than it came. */
const deepest = 2_000
/** A longer result may have thousands of parts that its sink only writes again. */
const longestEager = 400

export const storedJson = (record: Readonly<Record<string, Value | undefined>>): string =>
  isOrdinary(record) ? JSON.stringify(record) : writeJson({ exact: true, ...record })

const parsed = (text: string): Value | JsonError => {
  if (text.startsWith(mark)) return (text.length > longestEager ? readLazily : readJson)(text, deepest)
  try {
    return JSON.parse(text) as Value
  } catch {
    return null
  }
}

/** Reads bytes[start..end). Returns undefined if they are damaged. */
export const storedRecord = (bytes: Uint8Array, start = 0, end = bytes.length): ValueMap | undefined => {
  const text = bytesOf(bytes).toString("utf8", start, end)
  // A view of a small buffer is expensive, and bytes that are not UTF-8 always leave this character.
  const value = !text.includes("\ufffd") || isUtf8(bytes.subarray(start, end)) ? parsed(text) : null
  return !(value instanceof JsonError) && isMap(value) ? value : undefined
}
