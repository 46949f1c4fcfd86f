// Reads payloads by their topic: those of Sparkplug B are decoded, and all others are shown as what they seem to be.
import { bodyDamaged, bodyTooLarge, type CompressedBody, compressedBody } from "../../mqtt/sparkplug/compressedBody.ts"
import { decodeSparkplug, valuesByName } from "../../mqtt/sparkplug/decodeSparkplug.ts"
import type { MetricNames } from "../../mqtt/sparkplug/MetricNames.ts"
import { ProtobufError } from "../../mqtt/sparkplug/readProtobuf.ts"
import { sparkplugTopic } from "../../mqtt/sparkplug/sparkplugTopic.ts"
import { type Content, contentOf, jsonText } from "../format/payload.ts"

export type ReadPayload = (bytes: Uint8Array, isCut: boolean) => Content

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
export const readerOf = (topic: string, names?: MetricNames): ReadPayload => (bytes, isCut) => {
  if (isCut || bytes.length === 0 || sparkplugTopic(topic) === undefined) return contentOf(bytes, isCut)
  const payload = decodeSparkplug(unpacked.get(bytes) ?? bytes, names)
  if (payload instanceof ProtobufError) return { ...contentOf(bytes), notSparkplug: payload.message }
  const value = valuesByName(payload.metrics)
  return { kind: "sparkplug", text: jsonText(value), value, payload }
}
