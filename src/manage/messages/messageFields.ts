// Gives the payload and the properties of a message the form that they have in responses of the HTTP API. Pure.
// A payload that is not valid UTF-8 is in base64, so no byte changes.
import { Buffer } from "node:buffer"
import type { PublishProperties } from "../../mqtt/Packet.ts"
import { isValidUtf8 } from "../../mqtt/scanUtf8.ts"
import type { RetainedMessage } from "../retained/api.ts"
import type { MessageProperties } from "./api.ts"

export const payloadFields = (payload: Uint8Array) => {
  const isText = isValidUtf8(payload, 0, payload.length)
  const bytes = Buffer.from(payload.buffer, payload.byteOffset, payload.length)
  return { payload: bytes.toString(isText ? "utf8" : "base64"), payload_encoding: isText ? "text" : "base64" } as const
}

export const propertyFields = (properties: PublishProperties): typeof MessageProperties.Type => ({
  content_type: properties.contentType,
  response_topic: properties.responseTopic,
  correlation_data: properties.correlationData === undefined
    ? undefined
    : Buffer.from(properties.correlationData).toString("base64"),
  message_expiry_interval: properties.messageExpiryInterval,
  user_properties: properties.userProperties,
  payload_format_indicator: properties.payloadFormatIndicator
})

export type ShownPayload = Pick<RetainedMessage, "decoded" | "payload" | "payload_encoding" | "truncated">

const shownBytes = 1024 * 1024

/** Turns the payload of a stored message into fields of a response. */
export const shownPayload = (whole: Buffer): ShownPayload => {
  let end = Math.min(whole.length, shownBytes)
  // Text must not end within a character.
  while (end < whole.length && ((whole[end] ?? 0) & 0xc0) === 0x80) end--
  return { ...payloadFields(whole.subarray(0, end)), truncated: end < whole.length }
}
