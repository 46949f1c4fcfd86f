// Unpacks a compressed payload of Sparkplug B, for the broker and its commands.
import { ProtobufError } from "../../mqtt/sparkplug/readProtobuf.ts"
import { bodyDamaged, bodyTooLarge, compressedBody, compressedUuid } from "../../mqtt/sparkplug/wirePayload.ts"

/** Returns other payloads as they are. `onWork` gets the number of bytes that may have been unpacked. */
export const unpackSparkplug = (payload: Uint8Array, onWork?: (bytes: number) => void): Uint8Array | ProtobufError => {
  if (!Buffer.from(payload.buffer, payload.byteOffset, payload.length).includes(compressedUuid)) return payload
  const compressed = compressedBody(payload)
  if (compressed === undefined || compressed instanceof ProtobufError) return compressed ?? payload
  const { body, format, maxBytes } = compressed
  // An import would slow the start of each broker.
  const { gunzipSync, inflateSync } = process.getBuiltinModule("node:zlib")
  let result: Uint8Array | ProtobufError
  try {
    result = (format === "gzip" ? gunzipSync : inflateSync)(body, { maxOutputLength: maxBytes })
  } catch (error) {
    result = error instanceof RangeError ? bodyTooLarge(compressed) : bodyDamaged()
  }
  onWork?.(result instanceof ProtobufError ? maxBytes : result.length)
  return result
}
