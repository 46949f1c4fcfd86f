// Decodes MessagePack.
import { Decoder, decodeTimestampToTimeSpec, EXT_TIMESTAMP } from "@msgpack/msgpack"
import { Buffer } from "node:buffer"
import type { Json } from "../../../base/platform/json/Json.ts"
import { maxValues } from "../../../mqtt/sparkplug/decodeSparkplug.ts"
import { floatOf, integerOf } from "../../../mqtt/sparkplug/readProtobuf.ts"
import { binaryFormat, bytesValue, keyOf, timestampValue } from "./values.ts"

/** The library's own codec would cut a timestamp to milliseconds. */
const extensionValue = (data: Uint8Array, type: number): Json => {
  if (type !== EXT_TIMESTAMP) return { type, value: bytesValue(data) }
  const { nsec, sec } = decodeTimestampToTimeSpec(data)
  return timestampValue(sec, nsec)
}

const scalarOf = (value: unknown): Json => {
  if (typeof value === "number") return floatOf(value)
  if (typeof value === "bigint") return integerOf(value)
  if (value instanceof Uint8Array) return bytesValue(value)
  if (value === null || typeof value === "string" || typeof value === "boolean") return value
  throw new RangeError("a key is a list, a map or an extension")
}

const decoder = new Decoder({
  useBigInt64: true,
  maxArrayLength: maxValues,
  maxMapLength: maxValues,
  mapKeyConverter: (key) => keyOf(scalarOf(key)),
  extensionCodec: { tryToEncode: () => null, decode: extensionValue }
})

export const msgpackFormat = binaryFormat("MessagePack", (payload, walk) => {
  let hasReplacement: boolean | undefined
  /** The library writes U+FFFD for bytes that are not UTF-8. */
  const checked = (text: string): string => {
    if (!text.includes("\ufffd") || (hasReplacement ??= Buffer.from(payload).includes("\ufffd"))) return text
    throw new RangeError("a string is not UTF-8")
  }
  const valueOf = (value: unknown): Json => {
    if (typeof value === "string") return checked(value)
    if (typeof value !== "object" || value === null || value instanceof Uint8Array) return scalarOf(value)
    const members = value as Record<string | number, Json>
    for (const key of Array.isArray(value) ? value.keys() : Object.keys(value)) {
      walk.enter(typeof key === "string" ? checked(key) : key)
      members[key] = walk.leave(valueOf(members[key]))
    }
    return members
  }
  return valueOf(decoder.decode(payload))
})
