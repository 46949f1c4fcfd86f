// Reads the lines of an export of the versions 1 to 3. They have the hidden values of format3/rows.ts. Pure.
import { Predicate } from "effect"
import type { GrowingChanges } from "../Engine.ts"
import { currentMessage, digestIn } from "./format3/rows.ts"
import { currentRecord } from "./records/currentRecord.ts"

/** Gives the JSON of a line the shape of today's. */
export const currentLine = (line: unknown): unknown => {
  const row = Predicate.hasProperty(line, "awaiting_pubrel") ? line.awaiting_pubrel : undefined
  if (!Predicate.hasProperty(row, "since") || typeof row.since !== "number") return line
  return { awaiting_pubrel: { ...row, digest: digestIn(row.since) } }
}

/** Rows of today's format stay as they are. */
export const currentChanges = (changes: GrowingChanges): GrowingChanges => ({
  ...changes,
  messages: changes.messages.map(currentMessage),
  retained: changes.retained.map(({ message, topic }) => ({ topic, message: message && currentMessage(message) })),
  records: changes.records.flatMap(({ value, ...key }) => (value && currentRecord({ ...key, value })) ?? [])
})
