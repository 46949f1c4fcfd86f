// The usage of a tenant on one day: the id of a store and numbers, with spaces between.
import type { RecordRow } from "../../Engine.ts"
import { textOf, withText } from "./RecordMigration.ts"

/** 0.4.0 did not count the sizes of packets, which are the last two numbers. The payloads are their lower bound. */
export const currentUsage = (row: RecordRow): RecordRow => {
  const words = textOf(row).split(" ")
  const [bytesIn, bytesOut] = words.slice(4)
  return words.length === 10 ? withText(row, [...words, bytesIn, bytesOut].join(" ")) : row
}
