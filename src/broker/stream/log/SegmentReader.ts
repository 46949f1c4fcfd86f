// Finds the messages of a topic filter in a segment. It reads only the blocks in which their topics can be, a few at a
// time, and keeps the results for the next pages. All streams of a node share one reader. The cache never has much more
// than `cacheBytes`, however large the streams are.
import { Effect } from "effect"
import { firstWhere } from "../../../base/std/SortedMap.ts"
import type { StoreFailure } from "../../../store/Engine.ts"
import type { Journal } from "../../../store/Journal.ts"
import { awaitBatch } from "../../../store/whenCommitted.ts"
import type { BlockStore } from "./BlockStore.ts"
import { blockBytes } from "./Head.ts"
import { Items, type Selection, type TopicChoice } from "./items.ts"
import { readTopics, type Segment } from "./records.ts"
import type { StreamLog } from "./StreamLog.ts"

const cacheBytes = 24 * 1024 * 1024
const blocksAtOnce = 32

export interface StoredSelection extends Selection {
  /** False if a block is damaged, or if the segment was deleted while it was read. */
  readonly isComplete: boolean
}

/** The numbers of blocks. */
export interface BlockRange {
  readonly from: number
  readonly count: number
}

/** An LRU cache, bounded by the sizes that its user gives. */
class Cache<Value> {
  private readonly entries = new Map<string, { readonly value: Value; readonly bytes: number }>()
  private readonly maxBytes: number
  private bytes = 0

  constructor(maxBytes: number) {
    this.maxBytes = maxBytes
  }

  get(key: string): Value | undefined {
    const entry = this.entries.get(key)
    if (entry !== undefined && this.entries.delete(key)) this.entries.set(key, entry)
    return entry?.value
  }

  set(key: string, value: Value, size: number): void {
    if (this.entries.has(key)) return
    const bytes = size + key.length + 512
    for (const [oldest, entry] of this.entries) {
      if (this.bytes + bytes <= this.maxBytes) break
      this.entries.delete(oldest)
      this.bytes -= entry.bytes
    }
    this.entries.set(key, { value, bytes })
    this.bytes += bytes
  }
}

export class SegmentReader {
  private readonly journal: Journal
  private readonly blocks: BlockStore
  private readonly lastTopics = new Cache<ReadonlyArray<string>>(cacheBytes / 3)
  private readonly selections = new Cache<StoredSelection>(cacheBytes * 2 / 3)

  constructor(journal: Journal, blocks: BlockStore) {
    this.journal = journal
    this.blocks = blocks
  }

  /** The blocks that may have matching messages. If the list of their topics is damaged, these are all blocks. */
  range(log: StreamLog, segment: Segment, choice: TopicChoice): Effect.Effect<BlockRange, StoreFailure> {
    const all = { from: 1, count: segment.blocks }
    if (choice.prefix === "" || segment.blocks <= 1) return Effect.succeed(all)
    return Effect.map(this.topicsOf(log, segment), (topics) => {
      if (topics === undefined) return all
      const first = firstWhere(topics, (topic) => topic >= choice.prefix)
      const last = firstWhere(topics, (topic) => choice.isBefore(topic))
      return { from: first + 1, count: Math.min(last + 1, topics.length) - first }
    })
  }

  readonly select = Effect.fnUntraced(
    { self: this },
    function* (this: SegmentReader, log: StreamLog, segment: Segment, choice: TopicChoice, range: BlockRange) {
      const key = `${log.id}/${segment.first}/${choice.filter}`
      const known = this.selections.get(key)
      if (known !== undefined) return known
      const found = new Found(segment)
      for (let done = 0; done < range.count; done += blocksAtOnce) {
        const count = Math.min(blocksAtOnce, range.count - done)
        for (const bytes of yield* this.read(log, segment, range.from + done, count)) {
          if (bytes !== undefined) found.search(new Items(bytes), choice)
        }
      }
      const selection = found.inOrder(range.count)
      // One page usually has all of a small selection, so nobody would ask for it again.
      if (range.count > 2 && log.row.state !== "partial") this.selections.set(key, selection, found.bytes)
      return selection
    }
  )

  private topicsOf(log: StreamLog, segment: Segment): Effect.Effect<ReadonlyArray<string> | undefined, StoreFailure> {
    const key = `${log.id}/${segment.first}`
    const known = this.lastTopics.get(key)
    return known !== undefined ? Effect.succeed(known) : Effect.map(this.read(log, segment, 0, 1), ([bytes]) => {
      if (bytes === undefined) return undefined
      const topics = readTopics(bytes)
      this.lastTopics.set(key, topics, bytes.length + topics.length * 40)
      return topics
    })
  }

  /** Reads blocks without the cache. */
  read(log: StreamLog, segment: Segment, from: number, count: number) {
    const reading = Effect.suspend(() => this.blocks.read(log.id, segment.first, from, count))
    return log.sealedIn <= this.journal.committed
      ? reading
      : Effect.andThen(awaitBatch(this.journal, log.sealedIn), reading)
  }
}

const noItems = new Items(new Uint8Array(0))

/** The matching items in the blocks of one segment. */
class Found {
  /** The memory that the selection takes. */
  bytes = 0
  private readonly first: number
  private readonly blocks: Array<Items> = []
  /** The index of each item in its segment. */
  private readonly indexes: Array<number> = []
  /** The block of each item and its start, as one number. Each item starts in the first `blockBytes`. */
  private readonly offsets: Array<number> = []

  constructor({ first }: Segment) {
    this.first = first
  }

  search(items: Items, choice: TopicChoice): void {
    const block = this.blocks.push(items) - 1
    this.bytes += items.length
    for (let at = 0; at < items.length; at = items.end(at)) {
      if (!items.matches(at, choice)) continue
      this.indexes.push(items.index(at))
      this.offsets.push(block * blockBytes + at)
      this.bytes += 8
    }
  }

  inOrder(expectedBlocks: number): StoredSelection {
    const { blocks, first } = this
    // Both the index and the number of an item have 16 bits.
    const order = new Uint32Array(this.indexes.length)
    for (let nth = 0; nth < order.length; nth++) order[nth] = (this.indexes[nth] ?? 0) << 16 | nth
    order.sort()
    const offsets = new Int32Array(order.length)
    for (let nth = 0; nth < order.length; nth++) offsets[nth] = this.offsets[(order[nth] ?? 0) & 0xffff] ?? 0
    return selectionOf({ blocks, first, order, offsets }, blocks.length === expectedBlocks)
  }
}

interface Sorted {
  readonly first: number
  readonly blocks: ReadonlyArray<Items>
  readonly order: Uint32Array
  readonly offsets: Int32Array
}

const selectionOf = ({ blocks, first, order, offsets }: Sorted, isComplete: boolean): StoredSelection => {
  const blockOf = (nth: number): Items => blocks[(offsets[nth] ?? 0) / blockBytes | 0] ?? noItems
  const startOf = (nth: number): number => (offsets[nth] ?? 0) & (blockBytes - 1)
  return {
    isComplete,
    count: order.length,
    offset: (nth) => first + ((order[nth] ?? 0) >>> 16),
    time: (nth) => blockOf(nth).time(startOf(nth)),
    copy: (nth, to) => blockOf(nth).copy(startOf(nth), to)
  }
}
