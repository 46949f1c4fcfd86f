// Finds the messages of a topic filter in a segment. It reads only the blocks in which their topics can be, a few at a
// time, and keeps the results for the next pages. All streams of a node share one reader.
// Invariant: the cache never has much more than `cacheBytes`, however large the streams are.
import { Effect } from "effect"
import { awaitBatch } from "../../store/awaitBatch.ts"
import type { StoreFailure } from "../../store/Engine.ts"
import type { Journal } from "../../store/Journal.ts"
import { firstWhere } from "../../store/log/SortedMap.ts"
import type { BlockStore } from "./BlockStore.ts"
import { blockBytes } from "./Head.ts"
import { Items, mostItems, type Selection } from "./items.ts"
import { readTopics, type Segment } from "./records.ts"
import type { StreamLog } from "./StreamLog.ts"
import type { TopicChoice } from "./TopicChoice.ts"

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

/** A least recently used cache, bounded by the sizes that its user gives. */
class Cache<Value> {
  private readonly entries = new Map<string, { readonly value: Value; readonly bytes: number }>()
  private readonly mostBytes: number
  private bytes = 0

  constructor(mostBytes: number) {
    this.mostBytes = mostBytes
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
      if (this.bytes + bytes <= this.mostBytes) break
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
    if (choice.prefix === "" || segment.blocks === 1) return Effect.succeed(all)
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
      const blocks: Array<Items> = []
      const places: Array<number> = []
      for (let done = 0; done < range.count; done += blocksAtOnce) {
        const count = Math.min(blocksAtOnce, range.count - done)
        for (const bytes of yield* this.read(log, segment, range.from + done, count)) {
          if (bytes === undefined) continue
          const items = new Items(bytes)
          for (let at = 0; at < items.length; at = items.end(at)) {
            if (items.matches(at, choice)) places.push(placeOf(items.index(at), blocks.length, at))
          }
          blocks.push(items)
        }
      }
      const selection = selectionOf(segment, blocks, Float64Array.from(places).sort(), blocks.length === range.count)
      // One page usually has all of a small selection, so nobody would ask for it again.
      if (range.count > 2) this.selections.set(key, selection, sizeOf(blocks) + places.length * 8)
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

  private read(log: StreamLog, segment: Segment, from: number, count: number) {
    const reading = Effect.suspend(() => this.blocks.read(log.id, segment.first, from, count))
    return log.sealedIn <= this.journal.committed
      ? reading
      : Effect.andThen(awaitBatch(this.journal, log.sealedIn), reading)
  }
}

const sizeOf = (blocks: ReadonlyArray<Items>): number => blocks.reduce((sum, { length }) => sum + length, 0)

/** One number that sorts by the index and says where the item is. Each item starts in the first `blockBytes`. */
const placeOf = (index: number, block: number, at: number): number => (index * mostItems + block) * blockBytes + at

const selectionOf = (
  { first }: Segment,
  blocks: ReadonlyArray<Items>,
  places: Float64Array,
  isComplete: boolean
): StoredSelection => {
  const empty = new Items(new Uint8Array(0))
  const blockOf = (nth: number): Items => blocks[Math.floor((places[nth] ?? 0) / blockBytes) % mostItems] ?? empty
  const startOf = (nth: number): number => (places[nth] ?? 0) & (blockBytes - 1)
  return {
    isComplete,
    count: places.length,
    offset: (nth) => first + Math.floor((places[nth] ?? 0) / (blockBytes * mostItems)),
    time: (nth) => blockOf(nth).time(startOf(nth)),
    copy: (nth, to) => blockOf(nth).copy(startOf(nth), to)
  }
}
