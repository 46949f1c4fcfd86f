// Reads payloads by their topic: those of Sparkplug B are decoded, and all others are shown as what they seem to be.
import { decodeSparkplug, valuesByName } from "../../mqtt/sparkplug/decodeSparkplug.ts"
import type { MetricNames } from "../../mqtt/sparkplug/MetricNames.ts"
import { ProtobufFault } from "../../mqtt/sparkplug/readProtobuf.ts"
import { sparkplugTopic } from "../../mqtt/sparkplug/sparkplugTopic.ts"
import { type Content, contentOf, jsonText } from "../format/payload.ts"

export type ReadPayload = (bytes: Uint8Array, isCut: boolean) => Content

/** `names` are those of the topic's birth. */
export const readerOf = (topic: string, names?: MetricNames): ReadPayload => (bytes, isCut) => {
  if (isCut || bytes.length === 0 || sparkplugTopic(topic) === undefined) return contentOf(bytes, isCut)
  const payload = decodeSparkplug(bytes, names)
  if (payload instanceof ProtobufFault) return { ...contentOf(bytes), notSparkplug: payload.message }
  const value = valuesByName(payload.metrics)
  return { kind: "sparkplug", text: jsonText(value), value, payload }
}
