// Makes a page of a long list by keyset pagination, and writes it as JSON, both in slices. The schemas of the API would
// encode the whole page at once and hold the event loop. For other nodes it writes lines, which they merge
// (jointResponse.ts).
import { Effect } from "effect"
import { HttpServerRequest, HttpServerResponse } from "effect/http"
import type { Work } from "../../base/otp/inSlices.ts"
import { BinaryHeap } from "../../base/std/BinaryHeap.ts"
import { sumOf } from "../../base/std/collections.ts"
import { fnv1a } from "../../base/std/hash.ts"
import { searchFor } from "../../base/std/text.ts"
import { Invalid } from "../errors.ts"
import {
  comparePositions,
  linesType,
  type Page,
  type PageHead,
  type PageRequest,
  type Position,
  readCursor,
  withinLimit,
  writeCursor
} from "../pages.ts"
import { bytesResponse } from "./bytesResponse.ts"
import { type Parts, runInSlices } from "./NodeParts.ts"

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

/**
 * Makes one page of a long list: it reads all entries once and keeps the first ones after the cursor. It runs in slices
 * (otp/inSlices.ts), so entries may come and go in between. No name appears twice on a page. An entry that exists
 * during the whole read is counted once.
 */
export function* makePage<Entry, Row>(request: PageRequest, listing: Listing<Entry, Row>): Work<Page<Row>> {
  const { counts, entries, keyOf, matches = () => true, nameOf, rowOf, searchedOf = nameOf } = listing
  const { order, prefix = "", search = "" } = request
  const isSearch = prefix !== "" || search !== ""
  const fits = searchFor(search)
  const isFound = (text: string) => text.startsWith(prefix) && fits(text)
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

const rowsPerPart = 50
/** The cost of writing one row (otp/inSlices.ts). */
const costOfRow = 8

const costOfPart = 40

/** Joins the parts in steps, because the operating system needs time to provide memory for a large page. */
function* joined(parts: ReadonlyArray<Uint8Array>): Work<Uint8Array> {
  const bytes = Buffer.allocUnsafeSlow(sumOf(parts, ({ length }) => length))
  let at = 0
  for (const part of parts) {
    bytes.set(part, at)
    at += part.length
    yield costOfPart
  }
  return bytes
}

function* writePage(field: string, { next, rows, total }: Page<unknown>, more: object): Work<Uint8Array> {
  const head = JSON.stringify({ total, next, ...more })
  const parts = [Buffer.from(`${head.slice(0, -1)},${JSON.stringify(field)}:[`)]
  for (let at = 0; at < rows.length; at += rowsPerPart) {
    const text = JSON.stringify(rows.slice(at, at + rowsPerPart))
    parts.push(Buffer.from((at === 0 ? "" : ",") + text.slice(1, -1)))
    yield rowsPerPart * costOfRow
  }
  parts.push(Buffer.from("]}"))
  return yield* joined(parts)
}

function* writeLines(
  field: string,
  { next, positions, rows, total }: Page<unknown>
): Work<Uint8Array> {
  const head: PageHead = { field, total, next, more: {} }
  const parts = [Buffer.from(`${JSON.stringify(head)}\n`)]
  for (let at = 0; at < rows.length; at += rowsPerPart) {
    const lines = positions.slice(at, at + rowsPerPart)
      .map((position, index) => `${writeCursor(position)} ${JSON.stringify(rows[at + index])}\n`)
    parts.push(Buffer.from(lines.join("")))
    yield 2 * rowsPerPart * costOfRow
  }
  return yield* joined(parts)
}

/**
 * Returns the page that `query` asks for. `field` is the name of the entries in the response. `more` has further
 * fields, for a list that no other node merges.
 */
export const pageResponse = Effect.fnUntraced(function* <Entry, Row>(
  node: Parts<"scheduler">,
  field: string,
  query: PageRequest,
  listing: () => Listing<Entry, Row>,
  more: object = {}
) {
  yield* checkCursor(query)
  const page = yield* runInSlices(node, () => makePage(query, listing()))
  const { headers } = yield* HttpServerRequest.HttpServerRequest
  const asLines = headers["accept"] === linesType
  const bytes = yield* runInSlices(node, () => asLines ? writeLines(field, page) : writePage(field, page, more))
  const type = asLines ? linesType : "application/json"
  return HttpServerResponse.raw(bytesResponse(bytes, { headers: { "content-type": type } }))
})

interface RankedRow<Row> {
  position: Position
  row: Row
  heapIndex: number | undefined
}

/**
 * Keeps the first rows of a sorted list, although the rows arrive in any order. It is a heap with the last kept row on
 * top. So rejecting a later row costs one comparison.
 * Invariant: it holds at most `limit` rows.
 */
export class FirstRows<Row> {
  private readonly heap = new BinaryHeap<RankedRow<Row>>((one, other) => this.isBehind(one.position, other.position), {
    get: (ranked) => ranked.heapIndex,
    set: (ranked, index) => ranked.heapIndex = index,
    delete: (ranked) => ranked.heapIndex = undefined
  })
  private size = 0
  private readonly limit: number
  /** 1, or -1 for the opposite order. */
  private readonly direction: 1 | -1

  constructor(limit: number, order: "asc" | "desc" = "asc") {
    this.limit = limit
    this.direction = order === "asc" ? 1 : -1
  }

  /** Returns true if `one` comes after `other` in the list. */
  isBehind(one: Position, other: Position): boolean {
    return comparePositions(one, other) * this.direction > 0
  }

  /** Returns false if there are `limit` rows before this position already. */
  accepts(position: Position): boolean {
    const last = this.heap.first
    return this.size < this.limit || (last !== undefined && this.isBehind(last.position, position))
  }

  /** Adds a row that is accepted. Returns the position of the row that it displaces. */
  add(position: Position, row: Row): Position | undefined {
    const last = this.heap.first
    if (last === undefined || this.size < this.limit) {
      this.heap.update({ position, row, heapIndex: undefined })
      this.size++
      return undefined
    }
    const gone = last.position
    last.position = position
    last.row = row
    this.heap.update(last)
    return gone
  }

  takeLast(): RankedRow<Row> | undefined {
    const last = this.heap.first
    if (last === undefined) return undefined
    this.heap.delete(last)
    this.size--
    return last
  }

  /** Removes and returns all rows, first to last. For short lists: it does not pause. */
  takeAll(): Array<Row> {
    const rows: Array<Row> = []
    for (let entry = this.takeLast(); entry !== undefined; entry = this.takeLast()) rows.push(entry.row)
    return rows.reverse()
  }
}
