// The start of a payload in one short line: its decoded value, its text, or hexadecimal digits.
import { Buffer } from "node:buffer"
import { truncated } from "../../base/std/text.ts"
import { shortValueBytes } from "../../broker/stream/KeptTopics.ts"
import type { Sample } from "./Traffic.ts"

export const previewOf = ({ bytes, start }: Pick<Sample, "bytes" | "start">, json: string | undefined): string => {
  if (json !== undefined) return truncated(json, shortValueBytes)
  const first = Buffer.from(start.slice(0, shortValueBytes), "latin1")
  // The cut may have split the last character.
  const text = bytes > first.length ? `${first.toString().replace(/\ufffd$/, "")}…` : first.toString()
  return /[\ufffd\0-\x08]/.test(text) ? `0x${first.toString("hex", 0, 12)}${bytes > 12 ? "…" : ""}` : text
}
