// Reads texts and JSON fields from the payloads of watched topics. Each function bounds its work.
import { Predicate } from "effect"
import { Buffer } from "node:buffer"
import { readRoundedJson } from "../../../base/platform/json/readJson.ts"
import type { Message } from "../../../mqtt/Message.ts"

const largestState = 16 * 1024
const longestStamp = 64

/** Returns "" for a larger payload. */
export const textOf = (message: Message, maxBytes = largestState): string => {
  if (message.payloadLength > maxBytes) return ""
  const { buffer, byteOffset, length } = message.payload
  return Buffer.from(buffer, byteOffset, length).toString().trim()
}

export const fieldOf = (value: unknown, name: string): unknown =>
  Predicate.hasProperty(value, name) ? value[name] : undefined

/** The value of a time field. It is only compared with the previous one, so no clock has to be right. */
export const stampOf = (message: Message, field: string): string | undefined => {
  const text = field === "" ? "" : textOf(message)
  const value = text.startsWith("{") && text.includes(field) ? fieldOf(readRoundedJson(text), field) : undefined
  const stamp = typeof value === "string" || typeof value === "number" ? String(value) : ""
  return stamp === "" || stamp.length > longestStamp ? undefined : stamp
}
