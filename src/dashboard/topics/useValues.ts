// Follows the values of one topic, and keeps the last hundred. For Sparkplug B it asks the broker for the birth.
// Responses are taken in their order, and a value keeps the names that it was first read with.
import { useMemo, useState } from "preact/hooks"
import type { KnownBirth, TopicValue, TopicValues } from "../../manage/topicTree/api.ts"
import { decodeSparkplug, valuesByName } from "../../mqtt/sparkplug/decodeSparkplug.ts"
import { MetricNames } from "../../mqtt/sparkplug/MetricNames.ts"
import { ProtobufError } from "../../mqtt/sparkplug/readProtobuf.ts"
import { sparkplugTopic } from "../../mqtt/sparkplug/sparkplugTopic.ts"
import { bodyDamaged, bodyTooLarge, type CompressedBody, compressedBody } from "../../mqtt/sparkplug/wirePayload.ts"
import { type Content, contentOf, decodedContent, fromBase64, jsonText } from "../format/payload.ts"
import { ask, messageOf, request, withQuery } from "../state/api.ts"
import { type Fetched, useResponses } from "../state/live.ts"

export interface Value extends TopicValue {
  /** The payload, or its start. */
  readonly start: Uint8Array<ArrayBuffer>
  readonly content: Content
  readonly read: ReadPayload
}

export interface FollowedValues {
  readonly response: Fetched<TopicValues>
  /** The latest value comes first. */
  readonly values: ReadonlyArray<Value>
  readonly birth?: { readonly at: number; readonly names: MetricNames } | undefined
}

const kept = 100
const maxLoadedBytes = 1024 * 1024
/** Nodes get a birth at slightly different times. */
const birthLeewayMillis = 1_000

export const loadPayload = async (topic: string, id: string): Promise<Uint8Array<ArrayBuffer>> =>
  new Uint8Array(await (await request("GET", withQuery("api/v1/topics/payload", { topic, id }))).arrayBuffer())

/** Undefined if the node with the birth has not responded. The next value then asks again. */
const loadBirth = async (topic: string): Promise<FollowedValues["birth"]> => {
  const { at, metrics } = await ask<KnownBirth>(withQuery("topics/birth", { topic }))
  return at === null ? undefined : { at, names: MetricNames.ofList(metrics) }
}

const withResponse = async (
  known: FollowedValues,
  response: Fetched<TopicValues>,
  { topic, wantsWhole }: { readonly topic: string; readonly wantsWhole: boolean }
): Promise<FollowedValues> => {
  const { birth_at: birthAt, values: arrived = [] } = response.value ?? {}
  const birth = birthAt === undefined || birthAt === known.birth?.at ? known.birth : await loadBirth(topic)
  const valueOf = async (value: TopicValue): Promise<Value> => {
    const { at, decoded, id, payload, payload_bytes: size } = value
    const given = fromBase64(payload)
    const loads = wantsWhole && !decoded && value === arrived.at(-1) && given.length < size && size <= maxLoadedBytes
    // The broker has only the latest payload as a whole. If another has come since, this one shows that it is cut.
    const start = loads ? await loadPayload(topic, id).catch(() => given) : given
    await unpack(topic, start)
    const read: ReadPayload = decoded
      ? (bytes, isCut) => decodedContent(decoded, bytes, isCut)
      : readerOf(topic, [birth, known.birth].find((one) => one && one.at - birthLeewayMillis <= at)?.names)
    return { ...value, start, read, content: read(start, start.length < size) }
  }
  const fresh = await Promise.all(arrived.filter(({ id }) => !known.values.some((one) => one.id === id)).map(valueOf))
  const values = [...fresh.reverse(), ...known.values].sort((one, other) => other.at - one.at).slice(0, kept)
  return { response, birth, values }
}

/** `wantsWhole` loads the rest of a payload that the broker has cut. The arguments must stay the same. */
export const useValues = (topic: string, wantsWhole: boolean): FollowedValues => {
  const [followed, setFollowed] = useState<FollowedValues>({ response: {}, values: [] })
  const queue = useMemo(() => ({ last: Promise.resolve(followed) }), [])
  useResponses<TopicValues>(withQuery("topics/values", { topic }), (response) => {
    queue.last = queue.last.then((known) =>
      withResponse(known, response, { topic, wantsWhole })
        .catch((error) => ({ ...known, response: { error: messageOf(error) } }))
    )
    void queue.last.then(setFollowed)
  })
  return followed
}

// --- payloads --------------------------------------------------------------------------------------------------------
// Reads payloads by their topic: those of Sparkplug B are decoded, and all others are shown as what they seem to be.

type ReadPayload = (bytes: Uint8Array, isCut: boolean) => Content

const inflated = async (compressed: CompressedBody): Promise<Uint8Array | ProtobufError> => {
  const { body, format, maxBytes } = compressed
  const reader = new Blob([new Uint8Array(body)]).stream().pipeThrough(new DecompressionStream(format)).getReader()
  const bytes = new Uint8Array(maxBytes)
  let size = 0
  for (let part = await reader.read(); !part.done; part = await reader.read()) {
    if (size + part.value.length > maxBytes) return reader.cancel().then(() => bodyTooLarge(compressed))
    bytes.set(part.value, size)
    size += part.value.length
  }
  return bytes.slice(0, size)
}

const unpacked = new WeakMap<Uint8Array, Uint8Array | ProtobufError>()

/** Call it before a payload is read, because a browser decompresses only asynchronously. */
export const unpack = async (topic: string, bytes: Uint8Array): Promise<void> => {
  const compressed = sparkplugTopic(topic) && compressedBody(bytes)
  if (compressed === undefined) return
  unpacked.set(bytes, compressed instanceof ProtobufError ? compressed : await inflated(compressed).catch(bodyDamaged))
}

/** `names` are those of the topic's birth. */
const readerOf = (topic: string, names?: MetricNames): ReadPayload => (bytes, isCut) => {
  if (isCut || bytes.length === 0 || sparkplugTopic(topic) === undefined) return contentOf(bytes, isCut)
  const payload = decodeSparkplug(unpacked.get(bytes) ?? bytes, names)
  if (payload instanceof ProtobufError) {
    return { ...contentOf(bytes), notAs: { format: "Sparkplug B", error: payload.message } }
  }
  const value = valuesByName(payload.metrics)
  return { kind: "sparkplug", text: jsonText(value), value, payload }
}
