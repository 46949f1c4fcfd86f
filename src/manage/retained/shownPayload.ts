// Turns the payload of a stored message into fields of a response.
import { payloadFields } from "../messages/messageFields.ts"
import type { RetainedMessage } from "./api.ts"

export type ShownPayload = Pick<RetainedMessage, "payload" | "payload_encoding" | "truncated">

const shownBytes = 1024 * 1024

export const shownPayload = (whole: Buffer): ShownPayload => {
  let end = Math.min(whole.length, shownBytes)
  // Text must not end within a character.
  while (end < whole.length && ((whole[end] ?? 0) & 0xc0) === 0x80) end--
  return { ...payloadFields(whole.subarray(0, end)), truncated: end < whole.length }
}
