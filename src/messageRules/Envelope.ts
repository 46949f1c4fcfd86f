// Wraps a result of a rule for the rule's session. The result is the payload of a message that only this session gets.
// So it is stored, ordered and limited like any other message.
import { Buffer } from "node:buffer"
import { Message } from "../mqtt/Message.ts"
import { TopicName } from "../mqtt/TopicTable.ts"
import { isMap, jsonOf, newMap, parseOwnJson, textOf, type Value, type ValueMap } from "./sql/Value.ts"

export interface Envelope {
  /** Stays the same if the result is written again, so the target can remove duplicates. */
  readonly id: string
  /** The client id of the publisher. The results of one client stay in order. */
  readonly clientId: string
  readonly topic: string
  /** The number of rules that this message has passed. */
  readonly hops: number
  readonly fields: ValueMap
}

/**
 * The fields that templates can read. `${id}` is there even if SELECT does not name it, but `${.}` has only what SELECT
 * names.
 */
export const templateFields = ({ fields, id }: Envelope): ValueMap =>
  Object.hasOwn(fields, "id") ? fields : Object.defineProperty({ ...fields }, "id", { value: id })

/** No client can subscribe to it, because the message is never routed. */
const resultTopic = new TopicName("rule/result", 2)

export const sealed = ({ clientId, fields, hops, id, topic }: Envelope, now: number, maxAgeMillis: number): Message =>
  Message.make({
    topic: resultTopic,
    payload: Buffer.from(jsonOf({ id, clientId, topic, hops, fields })),
    qos: 1,
    retain: false,
    publisher: clientId,
    properties: maxAgeMillis === Infinity ? null : { messageExpiryInterval: Math.ceil(maxAgeMillis / 1000) },
    now
  })

/** Invalid bytes become an empty result, so that they do not block the other results. */
export const opened = (payload: Buffer): Envelope => envelopeOf(parseOwnJson(payload.toString("utf8")) ?? null)

export const envelopeOf = (value: Value): Envelope => {
  const { clientId, fields = null, hops, id, topic } = isMap(value) ? value : newMap()
  return {
    id: textOf(id ?? null),
    clientId: textOf(clientId ?? null),
    topic: textOf(topic ?? null),
    hops: typeof hops === "number" ? hops : 0,
    fields: isMap(fields) ? fields : newMap()
  }
}
