// Decides when an alert about devices or topics is news again, although the channel has heard of its begin. Pure.
import { sumOf } from "../../../base/std/collections.ts"
import { type AlertRow, maxAffected } from "../../../metrics/AlertRow.ts"

/** The progress of an alert. A log keeps the present one, and the one that it has sent. */
export interface Progress {
  /** The highest sequence of each node. */
  readonly sequences: ReadonlyArray<readonly [node: string, sequence: number]>
  readonly count: number
  /** One device is told once as flapping, and once as lastingly failed. */
  readonly forms: ReadonlyArray<"flapping" | "lasting">
}

/** The devices that an outage leaves behind are told again when they are this few. */
const fewLeft = 20

/** Makes one outage from the rows of several nodes. Each node reports all topics, so overlapping rows count once. */
export const joinedOutage = (rows: ReadonlyArray<AlertRow>): Partial<AlertRow> => {
  const parts = rows.filter(({ outage, silenced }) => outage !== undefined && !silenced)
  const outage = parts[0]?.outage
  if (outage === undefined) return {}
  const all = parts.flatMap(({ affected = [] }) => affected).sort((one, other) => other.sequence - one.sequence)
  const distinct = [...new Map(all.map((one) => [one.subject, one])).values()]
  const counts = parts.map(({ count }) => count)
  const common = outage.common.filter(({ by, value }) =>
    parts.every((row) => row.outage?.common.some((one) => one.by === by && one.value === value))
  )
  const isRepeated = distinct.length < all.length
  return {
    ...parts.length > 1 && !isRepeated &&
      { message: parts.slice(0, 3).map(({ message, node }) => `${node}: ${message}`).join(" ") },
    affected: distinct.slice(0, maxAffected),
    count: isRepeated ? Math.max(...counts) : sumOf(counts, (count) => count),
    outage: { ...outage, common }
  }
}

/** `row` joins the `rows` of the nodes. */
export const progressOf = (row: AlertRow, rows: ReadonlyArray<AlertRow>, told?: Progress): Progress | undefined => {
  if (row.affected === undefined) return undefined
  if (row.outage === undefined) {
    const form = row.affected[0]?.state === "flapping" ? "flapping" : "lasting"
    return { sequences: [], count: 1, forms: [...new Set([...told?.forms ?? [], form] as const)] }
  }
  const sequences = new Map(told?.sequences)
  for (const { affected = [], node } of rows) {
    sequences.set(node, Math.max(sequences.get(node) ?? 0, ...affected.map(({ sequence }) => sequence)))
  }
  return { sequences: [...sequences], count: row.count, forms: [] }
}

/** Returns the row that the channel has to get now, if there is one. */
export const newsOf = (
  row: AlertRow,
  rows: ReadonlyArray<AlertRow>,
  told: Progress,
  isUnknown: (node: string) => boolean
): AlertRow | undefined => {
  if (row.ended_at !== null) return undefined
  if (row.outage === undefined) {
    return row.flapping !== true && (progressOf(row, rows, told)?.forms.length ?? 0) > told.forms.length
      ? row
      : undefined
  }
  const sequences = new Map(told.sequences)
  const { affected = [] } = joinedOutage(rows.map((one) => ({
    ...one,
    affected: one.affected?.filter(({ sequence }) => sequence > (sequences.get(one.node) ?? 0)) ?? []
  })))
  if (affected.length > 0) return { ...row, affected, outage: { ...row.outage, is_further: true } }
  const isComplete = !told.sequences.some(([node]) => isUnknown(node))
  return isComplete && row.count <= fewLeft && told.count > fewLeft ? row : undefined
}
