// The field `decoded` of a message in a response, which shows the value of a binary payload.
import { writeJson } from "../../base/platform/json/writeJson.ts"
import {
  type Decoded,
  decodePayload,
  type FormatSources,
  type TopicPayload
} from "../../broker/publish/decodePayload.ts"
import type { DecodedPayload } from "../retained/api.ts"

/** Names and default values can make a value much longer than its payload. */
const longestJson = 2 * 1024 * 1024

export const shownDecoded = (decoded: Decoded): DecodedPayload => {
  const format = decoded.format.label
  if ("error" in decoded) return { format, error: decoded.error }
  const json = writeJson(decoded.value)
  return json.length > longestJson ? { format, error: "its value is longer than 2 MiB" } : { format, json }
}

/** `time` is in ms since 1970. */
export const decodedField = (
  sources: FormatSources,
  message: TopicPayload,
  time: number
): { readonly decoded?: DecodedPayload } => {
  const decoded = decodePayload(sources, message, time)
  return decoded === undefined ? {} : { decoded: shownDecoded(decoded) }
}
