// The records of the watches of devices and topics.
import { isDeepStrictEqual } from "node:util"
import { changingFields, changingJson, parsed } from "./RecordMigration.ts"

/** 0.4.0 took a fourth column for damage. So 0.5.0 stored such a row as JSON, in a topic with this prefix. */
export const wrapper = "$\0\0"

const unwrapped = (row: unknown): ReadonlyArray<unknown> | undefined => {
  const [topic]: ReadonlyArray<unknown> = Array.isArray(row) ? row : []
  const inner = typeof topic === "string" && topic.startsWith(wrapper) ? parsed(topic.slice(wrapper.length)) : undefined
  return Array.isArray(inner) && inner.length === 4 ? inner : undefined
}

/** The first three columns of a wrapped row followed as a row of their own. */
export const currentWatchedTopics = changingJson((rows) => {
  if (!Array.isArray(rows)) return undefined
  const inner = rows.map(unwrapped)
  if (inner.every((row) => row === undefined)) return undefined
  return rows.flatMap((row: unknown, at) =>
    isDeepStrictEqual(row, inner[at - 1]?.slice(0, 3)) ? [] : [inner[at] ?? row]
  )
})

/** 0.4.0 did not have these lists. */
const lists = { failed_devices: [], failed_topics: [], roster: [] }

export const currentWatchState = changingFields((fields) =>
  "runs" in fields && Object.keys(lists).some((name) => !(name in fields)) ? { ...lists, ...fields } : undefined
)
