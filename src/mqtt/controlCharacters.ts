// Finds control characters and Unicode noncharacters. MQTT lets a receiver close the connection at them (section
// 1.5.4), and clients on libmosquitto do so.
import { Buffer } from "node:buffer"
import type { PublishProperties } from "./Packet.ts"
import { Property } from "./Properties.ts"
import { ProtocolError } from "./ProtocolError.ts"
import { skipPublishProperty } from "./publishProperties.ts"

const beyondPrintableAscii = /[^ -~]/
const disallowed = /[\p{Cc}\p{Noncharacter_Code_Point}]/u

export const hasControl = (text: string): boolean => beyondPrintableAscii.test(text) && disallowed.test(text)

/** The same for well-formed UTF-8, without making a text of it. */
export const hasControlBytes = (buffer: Uint8Array, start: number, end: number): boolean => {
  for (let at = start; at < end; at++) {
    const lead = buffer[at] as number
    if (lead < 0x20 || lead === 0x7f) return true
    if (lead !== 0xc2 && lead < 0xef) continue
    const second = buffer[at + 1] as number
    if (lead === 0xc2) {
      if (second < 0xa0) return true
      continue
    }
    // U+FDD0 to U+FDEF, and the last two code points of each plane.
    const third = buffer[at + 2] as number
    const isNoncharacter = lead === 0xef
      ? (second === 0xb7 && third >= 0x90 && third <= 0xaf) || (second === 0xbf && third >= 0xbe)
      : (second & 0x0f) === 0x0f && third === 0xbf && (buffer[at + 3] as number) >= 0xbe
    if (isNoncharacter) return true
  }
  return false
}

/** Looks at the texts among the properties of a PUBLISH in buffer[start..end). */
export const haveControlBytes = (buffer: Buffer, start: number, end: number): boolean => {
  for (let at = start, next = at; at < end; at = next) {
    next = skipPublishProperty(buffer, at)
    const identifier = buffer[at]
    if (identifier === Property.UserProperty) {
      const value = at + 3 + buffer.readUInt16BE(at + 1)
      if (hasControlBytes(buffer, at + 3, value) || hasControlBytes(buffer, value + 2, next)) return true
    } else if (identifier === Property.ContentType || identifier === Property.ResponseTopic) {
      if (hasControlBytes(buffer, at + 3, next)) return true
    }
  }
  return false
}

export const haveControl = (properties: PublishProperties | null): boolean =>
  properties !== null &&
  [properties.responseTopic ?? "", properties.contentType ?? "", ...properties.userProperties?.flat() ?? []].some(
    hasControl
  )

/** The end of each refusal. */
export const controlCharacter = "a control character (connection.refuse_control_characters)"

/** The refusal of a PUBLISH for a control character. */
export class ControlRefused extends ProtocolError {
  readonly topic: string

  constructor(reasonCode: number, what: string, topic: string) {
    super(reasonCode, "MQTT5-1.5.4", `${what} with ${controlCharacter}`)
    this.topic = topic
  }
}

const namedEscapes = new Map([["\t", "\\t"], ["\n", "\\n"], ["\r", "\\r"]])

/** Quotes a text for the shell, so that each character is visible and can be typed. */
export const escapedWord = (text: string): string => {
  const escape = (one: string) => namedEscapes.get(one) ?? Buffer.from(one).toString("hex").replace(/../g, "\\x$&")
  return `$'${text.replace(/[^\p{L}\p{N} /_.:,@$=-]/gu, escape)}'`
}
