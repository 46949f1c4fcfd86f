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
import { bytesOf, isList, isMap, newMap, textOf, type Value, type ValueMap } from "./sql/Value.ts"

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

/**
 * The form in which a result is stored as JSON. Bytes are in base64, and `bytes` has their positions among all texts of
 * the fields. A broker that does not know that key reads them as texts.
 */
export const storedForm = ({ clientId, context, crossed, fields, hops, id, owner, topic }: Envelope): ValueMap => {
  const plain: Record<string, Value> = crossed !== undefined
    ? { id, clientId, topic, hops, fields, crossed, ...context && { context } }
    : owner !== undefined
    ? { id, clientId, topic, hops, fields, owner }
    : context !== undefined
    ? { id, clientId, topic, hops, fields, context }
    : { id, clientId, topic, hops, fields }
  if (!hasBytes(fields)) return plain
  const bytes: Array<number> = []
  let position = 0
  plain["fields"] = withSequences(fields, (one) => {
    const isBinary = typeof one !== "string" && !isUtf8(one)
    if (isBinary) bytes.push(position)
    position++
    return isBinary ? bytesOf(one).toString("base64") : textOf(one)
  })
  plain["bytes"] = bytes
  return plain
}

/** The positions are in ascending order. */
const decoded = (fields: ValueMap, bytes: ReadonlyArray<Value>): ValueMap => {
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

export const sealed = (result: Envelope, now: number, maxAgeMillis: number): Message =>
  Message.make({
    topic: resultTopic,
    payload: storedJson(storedForm(result)),
    qos: 1,
    retain: false,
    publisher: result.clientId,
    properties: maxAgeMillis === Infinity ? null : { messageExpiryInterval: Math.ceil(maxAgeMillis / 1000) },
    now
  })

/** The results that `opened` need not parse. */
const remembered = new WeakMap<WithPayload, Envelope>()

const survivesJson = (value: Value | undefined): boolean =>
  typeof value === "number"
    ? Number.isFinite(value) && !Object.is(value, -0)
    : value === null || typeof value === "string" || typeof value === "boolean"

/**
 * Spares the reader the parsing, if that would give the same values. Only for the result of a small message, because a
 * part of a text keeps the whole text in memory.
 */
export const remember = (message: Message, result: Envelope): void => {
  if (Object.hasOwn(result.fields, "__proto__")) return
  const fields: Record<string, Value> = {}
  let hasBytes = false
  for (const name in result.fields) {
    const value = result.fields[name]
    if (value instanceof Uint8Array && !isUtf8(value)) {
      // A view would keep all that was read from the socket.
      fields[name] = Buffer.from(value)
      hasBytes = true
    } else if (survivesJson(value)) fields[name] = value ?? null
    else return
  }
  const { clientId, context, crossed, hops, id, owner, topic } = result
  remembered.set(message, { id, clientId, topic, hops, owner, crossed, fields, context, hasBytes })
}

/** Returns undefined if the stored result is damaged. */
export const opened = (message: WithPayload): Envelope | undefined => {
  const { buffer, end, payloadLength } = message
  return remembered.get(message) ?? envelopeOf(storedRecord(buffer, end - payloadLength, end) ?? null)
}

export const envelopeOf = (value: Value): Envelope | undefined => {
  if (!isMap(value)) return undefined
  const { bytes, clientId, context, crossed, fields = null, hops, id, owner, topic } = value
  if (!isMap(fields)) return undefined
  const isEncoded = isList(bytes) && bytes.length > 0
  return {
    id: textOf(id ?? null),
    clientId: textOf(clientId ?? null),
    topic: textOf(topic ?? null),
    hops: typeof hops === "number" ? hops : 0,
    owner: typeof owner === "string" ? owner : undefined,
    crossed: isList(crossed) ? crossed.map(textOf) : undefined,
    fields: isEncoded ? decoded(fields, bytes) : fields,
    context: isMap(context) ? context : undefined,
    hasBytes: isEncoded
  }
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

/** Returns a copy in which bytes that are not UTF-8 are in base64. */
export const withBase64 = (fields: ValueMap): ValueMap => withSequences(fields, textOf)

// --- the stored JSON -------------------------------------------------------------------------------------------------
// Most results have only values that the runtime's own JSON keeps, which is fastest. The others begin with a mark. A
// broker that does not know the mark still reads them as JSON.

const mark = `{"exact":true,`

/** A rule can nest a payload more deeply than it came. */
const deepest = 2_000
/** A longer result may have thousands of parts that its sink only writes again. */
const longestEager = 400

export const storedJson = (record: ValueMap): string =>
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
