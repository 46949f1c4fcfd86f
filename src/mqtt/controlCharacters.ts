// Finds control characters and Unicode noncharacters. MQTT lets a receiver close the connection at them (section
// 1.5.4), and clients on libmosquitto do so.
import type { PublishProperties } from "./Packet.ts"

const beyondPrintableAscii = /[^ -~]/
const disallowed = /[\p{Cc}\p{Noncharacter_Code_Point}]/u

export const hasControl = (text: string): boolean => beyondPrintableAscii.test(text) && disallowed.test(text)

export const haveControl = (properties: PublishProperties | null): boolean =>
  properties !== null &&
  [properties.responseTopic ?? "", properties.contentType ?? "", ...properties.userProperties?.flat() ?? []].some(
    hasControl
  )

/** The end of each refusal. */
export const controlCharacter = "a control character (connection.refuse_control_characters)"
