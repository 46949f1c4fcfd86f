// Wraps a result of a message rule for the rule's session. The result is the payload of a message that only this
// session gets. So it is stored, ordered and limited like any other message.
import { Buffer, isUtf8 } from "node:buffer"
import { createHash } from "node:crypto"
import type { WithPayload } from "../mqtt/hashPayload.ts"
import { Message } from "../mqtt/Message.ts"
import { TopicName } from "../mqtt/TopicTable.ts"
import { hasBytes, withSequences } from "./bytesIn.ts"
import { isList, isMap, textOf, type Value, type ValueMap } from "./sql/Value.ts"
import { storedJson, storedRecord } from "./storedJson.ts"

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
  readonly fields: ValueMap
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
export const storedForm = ({ clientId, fields, hops, id, owner, topic }: Envelope): ValueMap => {
  const plain: ValueMap = owner === undefined
    ? { id, clientId, topic, hops, fields }
    : { id, clientId, topic, hops, fields, owner }
  if (!hasBytes(fields)) return plain
  const bytes: Array<number> = []
  let position = 0
  const encoded = withSequences(fields, (one) => {
    if (typeof one !== "string" && !isUtf8(one)) bytes.push(position)
    position++
    return textOf(one)
  })
  return { ...plain, fields: encoded, bytes }
}

const decoded = (fields: ValueMap, bytes: ReadonlyArray<Value>): ValueMap => {
  const positions = new Set(bytes)
  let position = 0
  return withSequences(fields, (one) => positions.has(position++) ? Buffer.from(textOf(one), "base64") : one)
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

/** Returns undefined if the stored result is damaged. */
export const opened = ({ buffer, end, payloadLength }: WithPayload): Envelope | undefined =>
  envelopeOf(storedRecord(buffer, end - payloadLength, end) ?? null)

export const envelopeOf = (value: Value): Envelope | undefined => {
  if (!isMap(value)) return undefined
  const { bytes, clientId, fields = null, hops, id, owner, topic } = value
  if (!isMap(fields)) return undefined
  const isEncoded = isList(bytes) && bytes.length > 0
  return {
    id: textOf(id ?? null),
    clientId: textOf(clientId ?? null),
    topic: textOf(topic ?? null),
    hops: typeof hops === "number" ? hops : 0,
    owner: typeof owner === "string" ? owner : undefined,
    fields: isEncoded ? decoded(fields, bytes) : fields,
    hasBytes: isEncoded
  }
}
