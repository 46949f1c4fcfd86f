// The form in which calls go to the thread of a plugin. Copying an object with bytes to another thread is expensive, so
// the usual messages become one text and one block of bytes. Pure.
import { type MessageInput, ownBytes, type Question } from "./calls.ts"

export interface Call {
  readonly id: number
  readonly question: Question
}

export interface Batch {
  /** Messages without properties, as JSON. The payloads are missing there. */
  readonly messages: string
  /** All their payloads, one after the other. */
  readonly payloads: Uint8Array
  /** All other calls. */
  readonly others: ReadonlyArray<Call>
}

interface Packed extends Omit<MessageInput, "payload" | "properties"> {
  readonly id: number
  readonly length: number
}

type MessageQuestion = Extract<Question, { readonly hook: "onMessage" }>

/** The payload of a message points into the bytes that the broker has received. */
export const withOwnBytes = ({ hook, input }: MessageQuestion): MessageQuestion => ({
  hook,
  input: { ...input, payload: ownBytes(input.payload) }
})

export const packCalls = (calls: ReadonlyArray<Call>): Batch => {
  const packed: Array<Packed> = []
  const payloads: Array<Uint8Array> = []
  const others: Array<Call> = []
  let size = 0
  for (const call of calls) {
    const { id, question } = call
    if (question.hook !== "onMessage") {
      others.push(call)
      continue
    }
    if (question.input.properties !== null) {
      others.push({ id, question: withOwnBytes(question) })
      continue
    }
    const { clientId, payload, qos, receivedAt, retain, topic, userName } = question.input
    packed.push({ id, topic, qos, retain, clientId, userName, receivedAt, length: payload.length })
    payloads.push(payload)
    size += payload.length
  }
  const bytes = new Uint8Array(size)
  let at = 0
  for (const payload of payloads) {
    bytes.set(payload, at)
    at += payload.length
  }
  return { messages: packed.length === 0 ? "" : JSON.stringify(packed), payloads: bytes, others }
}

export const unpackCalls = ({ messages, others, payloads }: Batch): ReadonlyArray<Call> => {
  if (messages === "") return others
  const packed: ReadonlyArray<Packed> = JSON.parse(messages)
  let at = 0
  const calls = packed.map(({ clientId, id, length, qos, receivedAt, retain, topic, userName }): Call => {
    // A plugin may keep or change its payload, so the plugin gets a copy.
    const payload = payloads.slice(at, at += length)
    const input = { topic, payload, qos, retain, clientId, userName, receivedAt, properties: null }
    return { id, question: { hook: "onMessage", input } }
  })
  return others.length === 0 ? calls : [...calls, ...others]
}
