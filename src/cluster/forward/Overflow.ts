// The later part of a long outbox, which is only on disk. Its entries are ordinary records of the outbox. Memory has an
// index of their pages, and the entries of a few pages. Each full page also has a record, so that a start need not read
// its entries. Plain code, owned by a PeerStream.
// Invariant: each entry here comes after all entries that the stream has in memory.
import { Buffer } from "node:buffer"
import { getOrInsert } from "../../base/std/collections.ts"
import { tryOr } from "../../base/std/errors.ts"
import { firstWhere } from "../../base/std/SortedMap.ts"
import type { Journal } from "../../store/Journal.ts"
import * as Layout from "../Layout.ts"
import { type Entry, isAfter, type Position } from "./Entry.ts"
import { positionField } from "./forwardFrames.ts"
import { outboxKey } from "./outboxRecords.ts"

/** The key of a page is that of its last entry. */
export const outboxPageKind = "cluster_outbox_page"

const PageRecord = Layout.struct({
  first: positionField,
  receivedAt: Layout.float64,
  rows: Layout.uint32,
  messages: Layout.uint32,
  bytes: Layout.uint64,
  share: Layout.text
})

/** Enough of an entry to tell its place and age. */
export type Oldest = Position & Pick<Entry, "at" | "receivedAt">

export interface StoredPage {
  readonly first: Oldest
  last: Position
  rows: number
  /** The batch of the journal that has the last entry. */
  batch: number
}

interface Page extends StoredPage {
  messages: number
  bytes: number
  /** The subscriptions that most entries are kept for, by the majority vote of Boyer and Moore. */
  share: string
  votes: number
  /** The peer has left since. */
  isVoid: boolean
  /** Undefined while they are only on disk. */
  entries: Array<Entry> | undefined
}

export interface OverflowOwner {
  /** Calls `done` in a later turn of the cluster, with the entries that are not damaged, and then wakes the forwarder. */
  readPage(peer: string, page: StoredPage, done: (entries: Array<Entry>) => void): void
  subscriptionsOf(peer: string, entry: Entry): string
}

/** In characters. A longer name of subscriptions only counts as another share after a restart. */
const maxShareLength = 2_000
const pageRows = 1_000
const pageBytes = 1024 * 1024
/** The entries of the first pages stay in memory. So a peer can catch up although new messages keep coming. */
const warmPages = 3
/** How many pages are kept for those who read ahead of the stream. */
const readPages = 4

export class Overflow {
  /** These omit the entries that are void. */
  messages = 0
  bytes = 0
  private readonly pages: Array<Page> = []
  /** The last page, while it takes more entries. It has its entries in memory. */
  private open: Page | undefined
  private readonly cached: Array<Page> = []
  private isReading = false
  private largest: string | undefined
  private readonly peer: string
  private readonly journal: Journal
  private readonly owner: OverflowOwner

  constructor(peer: string, journal: Journal, owner: OverflowOwner) {
    this.journal = journal
    this.peer = peer
    this.owner = owner
  }

  get isEmpty(): boolean {
    return this.pages.length === 0
  }

  get oldest(): Oldest | undefined {
    return this.messages === 0 ? undefined : this.pages.find(({ isVoid }) => !isVoid)?.first
  }

  get last(): Position | undefined {
    return this.messages === 0 ? undefined : this.pages.at(-1)?.last
  }

  get beginsVoid(): boolean {
    return this.pages[0]?.isVoid === true
  }

  /** Names the subscriptions that have the most pages. */
  get largestShare(): string | undefined {
    if (this.largest !== undefined) return this.largest
    const shares = new Map<string, { bytes: number }>()
    for (const page of this.pages) {
      if (!page.isVoid) getOrInsert(shares, page.share, () => ({ bytes: 0 })).bytes += page.bytes
    }
    return this.largest = [...shares].sort(([, one], [, other]) => other.bytes - one.bytes)[0]?.[0]
  }

  /** The journal has the entry. */
  append(entry: Entry): void {
    const { at, bytes, count, epoch, receivedAt, sequence, storedIn } = entry
    const page = this.open ?? this.begin({ at, epoch, receivedAt, sequence })
    entry.detach()
    page.entries?.push(entry)
    page.last = { epoch, sequence }
    page.batch = storedIn
    page.rows++
    page.messages += count
    page.bytes += bytes
    this.messages += count
    this.bytes += bytes
    const share = this.owner.subscriptionsOf(this.peer, entry)
    if (page.votes === 0) page.share = share
    page.votes += share === page.share ? 1 : -1
    if (page.rows < pageRows && page.bytes < pageBytes) return
    this.open = this.largest = undefined
    if (this.pages.length > warmPages) page.entries = undefined
    const record = PageRecord.write({
      ...page,
      receivedAt: page.first.receivedAt,
      share: page.share.slice(0, maxShareLength)
    })
    this.journal.putRecordLazily(outboxPageKind, outboxKey(this.peer, page.last), record)
  }

  /** Takes the records of the pages in their order, before any entry. Returns false if the record is damaged. */
  restore(last: Position, value: Uint8Array): boolean {
    const record = tryOr(() => PageRecord.read(Buffer.from(value)), undefined)
    if (record === undefined) return false
    const { bytes, messages, receivedAt, rows, share } = record
    // So the page also has the entries of an earlier one whose record is lost.
    const before = this.pages.at(-1)?.last
    const { epoch, sequence } = before === undefined ? record.first : { ...before, sequence: before.sequence + 1 }
    const first = { at: 0, epoch, receivedAt, sequence }
    this.pages.push({
      first,
      last,
      rows,
      messages,
      bytes,
      share,
      batch: 0,
      votes: 0,
      isVoid: false,
      entries: undefined
    })
    this.messages += messages
    this.bytes += bytes
    return true
  }

  /** True if the position lies within the pages. */
  covers(position: Position): boolean {
    const { last, oldest } = this
    return oldest !== undefined && last !== undefined && !isAfter(oldest, position) && !isAfter(position, last)
  }

  private begin(first: Oldest): Page {
    const empty = { rows: 0, messages: 0, bytes: 0, batch: 0, share: "", votes: 0, isVoid: false }
    this.pages.push(this.open = { ...empty, first, last: first, entries: [] })
    return this.open
  }

  /** Removes the first page. Undefined: there is none, or it is being read. */
  take(): { readonly entries: ReadonlyArray<Entry>; readonly isVoid: boolean } | undefined {
    const [page] = this.pages
    const entries = page && this.entriesOf(page)
    if (page === undefined || entries === undefined) return undefined
    this.pages.shift()
    this.largest = page.entries = undefined
    if (page === this.open) this.open = undefined
    else this.journal.deleteRecordLazily(outboxPageKind, outboxKey(this.peer, page.last))
    if (!page.isVoid) {
      this.messages -= page.messages
      this.bytes -= page.bytes
    }
    return { entries, isVoid: page.isVoid }
  }

  /** Returns at most `most` entries, and none only at the end. Undefined: they are being read. */
  entriesAfter(position: Position, most: number): ReadonlyArray<Entry> | undefined {
    const { pages } = this
    for (let at = firstWhere(pages, ({ isVoid, last }) => !isVoid && isAfter(last, position));; at++) {
      const page = pages[at]
      if (page === undefined) return []
      const entries = this.entriesOf(page)?.filter((entry) => isAfter(entry, position))
      if (entries?.length !== 0) return entries?.slice(0, most)
    }
  }

  /** The entries still have to be taken, so that their records are deleted. */
  makeVoid(): void {
    for (const page of this.pages) page.isVoid = true
    this.messages = this.bytes = 0
    this.open = this.largest = undefined
  }

  private entriesOf(page: Page): ReadonlyArray<Entry> | undefined {
    if (page.entries !== undefined || this.isReading) return page.entries
    this.isReading = true
    this.owner.readPage(this.peer, page, (entries) => {
      this.isReading = false
      page.entries = entries
      const evicted = this.cached.push(page) > readPages ? this.cached.shift() : undefined
      if (evicted !== undefined) evicted.entries = undefined
    })
    return undefined
  }
}
