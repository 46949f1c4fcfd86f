// Makes one page of a long list: it reads all entries once and keeps the first ones after the cursor. It runs in slices
// (otp/inSlices.ts), so entries may come and go in between.
// No name appears twice on a page. An entry that exists during the whole read is counted once.
import { Effect } from "effect"
import type { Work } from "../../otp/inSlices.ts"
import { fnv1a } from "../../std/hash.ts"
import { Invalid } from "../errors.ts"
import { type Page, type PageRequest, type Position, readCursor, withinLimit, writeCursor } from "../pages.ts"
import { FirstRows } from "./FirstRows.ts"

export interface Listing<Entry, Row> {
  /** An undefined item stands for a step that found no entry. */
  readonly entries: Iterable<Entry | undefined>
  /** Each entry has a unique name, which orders entries with the same key. */
  readonly nameOf: (entry: Entry) => string
  /** The text for `prefix` and `search`. By default this is the name. */
  readonly searchedOf?: ((entry: Entry) => string) | undefined
  /** The key by which the list is sorted. By default this is the name. */
  readonly keyOf?: ((entry: Entry) => string | number) | undefined
  /** By default all entries match. */
  readonly matches?: (entry: Entry) => boolean
  readonly rowOf: (entry: Entry) => Row
  /** Several entries may have one name and make one row. Returns true for the one that counts in `total`. */
  readonly counts?: ((entry: Entry) => boolean) | undefined
}

/** Fails if `after` is not a cursor. */
export const checkCursor = ({ after }: PageRequest): Effect.Effect<void, Invalid> =>
  after === undefined || readCursor(after) !== undefined
    ? Effect.void
    : Effect.fail(new Invalid({ message: `after: expected "next" of the page before, not ${JSON.stringify(after)}` }))

/** The costs of one step (otp/inSlices.ts). */
const cost = { look: 1, keep: 8 }
/** Each `yield` makes garbage, so one step looks at this many entries. */
const looksPerStep = 20

export function* makePage<Entry, Row>(request: PageRequest, listing: Listing<Entry, Row>): Work<Page<Row>> {
  const { counts, entries, keyOf, matches = () => true, nameOf, rowOf, searchedOf = nameOf } = listing
  const { order, prefix = "", search = "" } = request
  const isSearch = prefix !== "" || search !== ""
  const isFound = (text: string) => text.startsWith(prefix) && text.includes(search)
  const after = request.after === undefined ? undefined : readCursor(request.after)
  const first = new FirstRows<Row>(withinLimit(request.limit), order)
  const names = new NameSet()
  let total = 0
  let hasMore = false
  let looks = 0
  for (const entry of entries) {
    if (++looks % looksPerStep === 0) yield looksPerStep * cost.look
    if (entry === undefined) continue
    if ((isSearch && !isFound(searchedOf(entry))) || !matches(entry)) continue
    if (counts === undefined || counts(entry)) total++
    const name = nameOf(entry)
    const position: Position = { key: keyOf?.(entry) ?? name, name }
    if (after !== undefined && !first.isBehind(position, after)) continue
    if (!first.accepts(position)) {
      hasMore ||= !names.has(name)
      continue
    }
    // A client that has connected again in between is read twice.
    if (names.has(name)) continue
    const gone = first.add(position, rowOf(entry))
    names.add(name)
    if (gone !== undefined) {
      hasMore = true
      names.delete(gone.name)
    }
    yield cost.keep
  }
  const rows: Array<Row> = []
  const positions: Array<Position> = []
  let last: Position | undefined
  for (let entry = first.takeLast(); entry !== undefined; entry = first.takeLast()) {
    yield cost.keep
    last ??= entry.position
    rows.push(entry.row)
    positions.push(entry.position)
  }
  const next = !hasMore || last === undefined ? null : writeCursor(last)
  return { total, next, rows: rows.reverse(), positions: positions.reverse() }
}

/**
 * Returns at most as many entries as the collection has at the start. The iterator of a Map or Set also returns entries
 * that are added later, so it might never end.
 */
export function* atMost<Entry>(count: number, entries: Iterable<Entry>): Iterable<Entry> {
  let left = count
  for (const entry of entries) {
    if (left-- <= 0) return
    yield entry
  }
}

/** A single Set with ten thousand names would block the event loop for several milliseconds each time it grows. */
class NameSet {
  private readonly sets: Array<Set<string> | undefined> = new Array(parts).fill(undefined)

  has(name: string): boolean {
    return this.sets[partOf(name)]?.has(name) === true
  }

  add(name: string): void {
    const part = partOf(name)
    const set = this.sets[part] ??= new Set()
    set.add(name)
  }

  delete(name: string): void {
    this.sets[partOf(name)]?.delete(name)
  }
}

const parts = 256

const partOf = (name: string): number => {
  const hash = fnv1a(name)
  return (hash ^ (hash >>> 16)) & (parts - 1)
}
