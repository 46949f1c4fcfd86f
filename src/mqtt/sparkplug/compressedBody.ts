// Recognises a compressed payload of Sparkplug B. Its `body` has the real payload, and its one metric names the algorithm.
// The broker and the page each unpack the body with the means of their runtime, and then decode the result.
import { orError, ProtobufError, ValueCount } from "./readProtobuf.ts"
import { compressedUuid, readWireEnvelope } from "./wirePayload.ts"

export interface CompressedBody {
  readonly body: Uint8Array
  readonly format: "gzip" | "deflate"
  /** The limit of the unpacked payload. It grows with the body, so that a few bytes cannot cause much work. */
  readonly maxBytes: number
}

/** A payload with more values is no envelope, so the search ends early. */
const mostValues = 32
const unpackedBytes = { least: 256 * 1024, factor: 100, most: 4 * 1024 * 1024 }

/** Returns undefined for all other payloads. */
export const compressedBody = (payload: Uint8Array): CompressedBody | ProtobufError | undefined => {
  const envelope = orError(() => readWireEnvelope(payload, new ValueCount(mostValues)))
  if (envelope instanceof ProtobufError || envelope.uuid !== compressedUuid) return undefined
  const { body = new Uint8Array(), metrics } = envelope
  const algorithm = metrics.find(({ name }) => name === "algorithm")?.string_value ?? "deflate"
  const format = typeof algorithm === "string" && algorithm.toLowerCase()
  if (format !== "gzip" && format !== "deflate") {
    return new ProtobufError("it is compressed, but not with GZIP or DEFLATE")
  }
  const { factor, least, most } = unpackedBytes
  return { body, format, maxBytes: Math.min(most, Math.max(least, factor * body.length)) }
}

export const bodyTooLarge = ({ maxBytes }: CompressedBody): ProtobufError =>
  new ProtobufError(`it decompresses to more than ${maxBytes} bytes`, true)

export const bodyDamaged = (): ProtobufError => new ProtobufError("its compressed body is damaged")
