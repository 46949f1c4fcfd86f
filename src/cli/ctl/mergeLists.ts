// Merges the pages from the workers of a node into one page. Plain function without I/O.
// Invariant: if a worker has further rows, the merged page ends at the last row that this worker has sent, or earlier.
// So the cursor is right for all workers.
import type { Missing } from "../../manage/combining.ts"
import { comparePositions, type Position, withinLimit, writeCursor } from "../../manage/pages.ts"

export interface WorkerPage<Row> {
  readonly total: number
  readonly next?: string | null | undefined
  readonly rows: ReadonlyArray<Row>
  /** The nodes that have not answered. Only a remote node sends this, because it asks the others itself. */
  readonly missing?: ReadonlyArray<Missing> | undefined
}

/** `join` merges rows from several workers that have the same position. */
export const mergeLists = <Row>(
  pages: ReadonlyArray<WorkerPage<Row>>,
  positionOf: (row: Row) => Position,
  { limit, order }: { readonly limit?: number | undefined; readonly order?: "asc" | "desc" | undefined },
  join?: (one: Row, other: Row) => Row
): WorkerPage<Row> => {
  const total = pages.reduce((sum, page) => sum + page.total, 0)
  const [first] = pages
  if (first !== undefined && pages.length === 1) return first
  const direction = order === "desc" ? -1 : 1
  const all = pages.flatMap(({ rows }) => rows.map((row) => ({ position: positionOf(row), row })))
    .sort((one, other) => comparePositions(one.position, other.position) * direction)
  const ends = pages.flatMap(({ next, rows }) => {
    const last = rows.at(-1)
    return typeof next === "string" && last !== undefined ? [positionOf(last)] : []
  })
  const known: typeof all = []
  for (const { position, row } of all) {
    if (ends.some((end) => comparePositions(position, end) * direction > 0)) break
    const before = known.at(-1)
    if (join === undefined || before === undefined || comparePositions(before.position, position) !== 0) {
      known.push({ position, row })
    } else known[known.length - 1] = { position, row: join(before.row, row) }
  }
  const rows = known.slice(0, withinLimit(limit))
  const last = rows.at(-1)
  const hasMore = rows.length < known.length || ends.length > 0
  return {
    total,
    next: hasMore && last !== undefined ? writeCursor(last.position) : null,
    rows: rows.map(({ row }) => row)
  }
}
