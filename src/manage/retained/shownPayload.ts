// Turns the payload of a stored message into fields of a response.
import { isValidUtf8 } from "../../mqtt/scanUtf8.ts"
import type { RetainedMessage } from "./api.ts"

export type ShownPayload = Pick<RetainedMessage, "payload" | "payload_encoding" | "truncated">

const shownBytes = 1024 * 1024

export const shownPayload = (whole: Buffer): ShownPayload => {
  let end = Math.min(whole.length, shownBytes)
  // Text must not end within a character.
  while (end < whole.length && ((whole[end] ?? 0) & 0xc0) === 0x80) end--
  const payload = whole.subarray(0, end)
  const isText = isValidUtf8(payload, 0, payload.length)
  return {
    payload: payload.toString(isText ? "utf8" : "base64"),
    payload_encoding: isText ? "text" : "base64",
    truncated: end < whole.length
  }
}
