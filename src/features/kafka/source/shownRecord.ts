// The record in a dead letter, as responses of the API have it. Pure.
import { type Buffer, isUtf8 } from "node:buffer"
import type { KafkaRecord } from "./batches.ts"

const shown = (bytes: Buffer | null) =>
  bytes && (isUtf8(bytes) ? bytes.toString() : { base64: bytes.toString("base64") })

export const shownRecord = ({ headers, key, timestamp, value }: KafkaRecord) => ({
  key: shown(key),
  value: shown(value),
  headers: headers.map(([name, value]) => ({ name: shown(name), value: shown(value) })),
  timestamp
})
