// The form in which calls go to the thread of a plugin. Copying an object with bytes to another thread is expensive, so
// the usual messages become one text and one block of bytes. Pure.
import { type HookCall, type MessageInput, ownBytes } from "./calls.ts"

export interface Call {
  readonly id: number
  readonly question: HookCall
}

export interface Batch {
  /** Messages without properties, as JSON. The payloads are missing there. Null marks the position of another call. */
  readonly messages: string
  /** All their payloads, one after the other. */
  readonly payloads: Uint8Array
  readonly others: ReadonlyArray<Call>
}

type Packed = readonly [
  id: number,
  topic: string,
  qos: MessageInput["qos"],
  retain: boolean,
  clientId: string,
  userName: string | null,
  receivedAt: number,
  payloadLength: number,
  tenant: string | null
]

type MessageQuestion = Extract<HookCall, { readonly hook: "onMessage" }>

/** The payload of a message points into the bytes that the broker has received. */
export const withOwnBytes = ({ hook, input }: MessageQuestion): MessageQuestion => ({
  hook,
  input: { ...input, payload: ownBytes(input.payload) }
})

export const packCalls = (calls: ReadonlyArray<Call>): Batch => {
  const packed: Array<Packed | null> = []
  const payloads: Array<Uint8Array> = []
  const others: Array<Call> = []
  let size = 0
  for (const { id, question } of calls) {
    if (question.hook !== "onMessage" || question.input.properties !== null) {
      packed.push(null)
      others.push({ id, question: question.hook === "onMessage" ? withOwnBytes(question) : question })
      continue
    }
    const { clientId, payload, qos, receivedAt, retain, tenant, topic, userName } = question.input
    packed.push([id, topic, qos, retain, clientId, userName ?? null, receivedAt, payload.length, tenant ?? null])
    payloads.push(payload)
    size += payload.length
  }
  const bytes = new Uint8Array(size)
  let at = 0
  for (const payload of payloads) {
    bytes.set(payload, at)
    at += payload.length
  }
  return { messages: JSON.stringify(packed), payloads: bytes, others }
}

/** Returns the calls in the order in which they were packed. */
export const unpackCalls = ({ messages, others, payloads }: Batch): ReadonlyArray<Call> => {
  const packed: ReadonlyArray<Packed | null> = JSON.parse(messages)
  const calls: Array<Call> = []
  let at = 0
  let taken = 0
  for (const one of packed) {
    if (one === null) {
      calls.push(...others.slice(taken, ++taken))
      continue
    }
    const [id, topic, qos, retain, clientId, userName, receivedAt, length, tenant] = one
    // A plugin may keep or change its payload, so the plugin gets a copy.
    const payload = payloads.slice(at, at += length)
    const input = {
      topic,
      payload,
      qos,
      retain,
      clientId,
      ...tenant === null ? {} : { tenant },
      userName: userName ?? undefined,
      receivedAt,
      properties: null
    }
    calls.push({ id, question: { hook: "onMessage", input } })
  }
  return calls
}
