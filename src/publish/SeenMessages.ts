// Remembers which messages have come over bridges, so that a copy is recognised days later. A message is known by its
// series, its number and a fingerprint of its content. The numbers of a series follow each other, so a message takes
// four bytes. Plain state of BridgeMarks.
// Invariants: the memory is bounded. A publisher writes only into its own blocks, and above the limit the publishers
// with most blocks lose theirs first. So invented marks of one client do not push out those of others.
import type { Mark } from "../mqtt/bridgeMark.ts"
import type { Message } from "../mqtt/Message.ts"

const blockSize = 1_024
/**
 * A message may come under several topics, because the mappings of two bridges differ. This is the number of
 * fingerprints that one publisher can leave for a number.
 */
const layers = 4
/** A publisher keeps this part of all blocks as long as another one has more. */
const safeShare = 1 / 16

/** The entries of one publisher for `blockSize` numbers of a series. An entry is 0 or `entryOf`. */
interface Block {
  readonly range: string
  readonly holder: PublisherBlocks
  readonly entries: Int32Array
}

interface PublisherBlocks {
  readonly publisher: string
  /** Oldest first. */
  readonly blocks: Set<Block>
}

type Copy = Pick<Message, "publisher" | "qos" | "retain">

/** The two lowest bits of an entry say how the message came. */
const acknowledged = 1
const retained = 2
const how = acknowledged | retained

/** An entry is never 0. */
const entryOf = (fingerprint: number, { qos, retain }: Copy): number =>
  (fingerprint & ~how || how + 1) | (qos === 0 ? 0 : acknowledged) | (retain ? retained : 0)

const noBlocks: ReadonlyArray<Block> = []

export class SeenMessages {
  private readonly ranges = new Map<string, ReadonlyArray<Block>>()
  private readonly holders = new Map<string, PublisherBlocks>()
  /** Oldest first. */
  private readonly blocks = new Set<Block>()
  /** The holders that have more than `safeShare`. */
  private readonly large = new Set<PublisherBlocks>()
  private readonly mostBlocks: number
  // Most messages belong to the same range as the one before.
  private lastSeries = ""
  private lastIndex = -1
  private lastRange = ""

  constructor(capacity: number) {
    this.mostBlocks = Math.max(layers, Math.ceil(capacity / blockSize))
  }

  /** Returns false if the message was seen before, and remembers it otherwise. */
  add(mark: Mark, fingerprint: number, copy: Copy): boolean {
    const range = this.rangeOf(mark)
    const at = mark.number % blockSize
    const entry = entryOf(fingerprint, copy)
    let own = 0
    let free: Int32Array | undefined
    for (const { entries, holder } of this.ranges.get(range) ?? noBlocks) {
      const known = entries[at] as number
      // A copy with QoS 0 may have been dropped on its way to a subscriber, and one without RETAIN was not kept. So a
      // copy that promises more still counts as new.
      if ((known | how) === (entry | how) && (known & entry) === entry) return false
      if (holder.publisher !== copy.publisher) continue
      own++
      if (known === 0) free ??= entries
    }
    if (free === undefined && own < layers) free = this.makeBlock(range, copy.publisher)
    if (free !== undefined) free[at] = entry
    return true
  }

  /** Forgets a message that the broker has refused after `add`. */
  forget(mark: Mark, fingerprint: number, copy: Copy): void {
    const at = mark.number % blockSize
    const entry = entryOf(fingerprint, copy)
    for (const { entries } of this.ranges.get(this.rangeOf(mark)) ?? noBlocks) {
      if (entries[at] === entry) entries[at] = 0
    }
  }

  private rangeOf({ number, trail: { series } }: Mark): string {
    const index = Math.floor(number / blockSize)
    if (index === this.lastIndex && series === this.lastSeries) return this.lastRange
    this.lastSeries = series
    this.lastIndex = index
    return this.lastRange = `${series}${index}`
  }

  private makeBlock(range: string, publisher: string): Int32Array {
    const entries = this.blocks.size < this.mostBlocks ? new Int32Array(blockSize) : this.freeOne().fill(0)
    const holder = this.holders.get(publisher) ?? { publisher, blocks: new Set() }
    const block = { range, holder, entries }
    this.holders.set(publisher, holder)
    this.ranges.set(range, [...this.ranges.get(range) ?? noBlocks, block])
    this.blocks.add(block)
    holder.blocks.add(block)
    if (this.isLarge(holder)) this.large.add(holder)
    return entries
  }

  private isLarge({ blocks }: PublisherBlocks): boolean {
    return blocks.size > Math.max(1, this.mostBlocks * safeShare)
  }

  /** Forgets the oldest block of the largest holder, or the oldest of all if none is large. Returns its memory. */
  private freeOne(): Int32Array {
    let largest: PublisherBlocks | undefined
    for (const holder of this.large) if (holder.blocks.size > (largest?.blocks.size ?? 0)) largest = holder
    const [block] = largest?.blocks ?? this.blocks
    if (block === undefined) return new Int32Array(blockSize)
    const { entries, holder, range } = block
    const others = (this.ranges.get(range) ?? noBlocks).filter((one) => one !== block)
    if (others.length === 0) this.ranges.delete(range)
    else this.ranges.set(range, others)
    this.blocks.delete(block)
    holder.blocks.delete(block)
    if (!this.isLarge(holder)) this.large.delete(holder)
    if (holder.blocks.size === 0) this.holders.delete(holder.publisher)
    return entries
  }
}
