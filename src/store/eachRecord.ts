// Reads all records of one kind, page by page, in the order of their keys.
// Invariant: only an empty page is the end, because damaged rows are missing in a page.
import { Effect } from "effect"
import { sumOf } from "../std/collections.ts"
import type { Engine, RecordRow, StoreFailure } from "./Engine.ts"

const recordsPerPage = 1_000
/** The blocks of streams may be large. So a page is as long as its predecessor suggests for this size. */
const pageBytes = 4 * 1024 * 1024

export const eachRecordPage = Effect.fnUntraced(function* <E>(
  reader: Pick<Engine, "readRecords">,
  kind: string,
  take: (page: ReadonlyArray<RecordRow>) => Effect.Effect<void, E>
): Effect.fn.Return<void, E | StoreFailure> {
  for (let after = "", limit = 64;;) {
    const page = yield* reader.readRecords(kind, after, limit)
    const last = page.at(-1)
    if (last === undefined) return
    after = last.key
    const bytes = 1 + sumOf(page, ({ value }) => value.length)
    limit = Math.max(1, Math.min(recordsPerPage, limit * 4, Math.floor(limit * pageBytes / bytes)))
    yield* take(page)
  }
})

export const eachRecord = (
  reader: Pick<Engine, "readRecords">,
  kind: string,
  take: (row: RecordRow) => void
): Effect.Effect<void, StoreFailure> =>
  eachRecordPage(reader, kind, (page) => Effect.sync(() => page.forEach((row) => take(row))))
