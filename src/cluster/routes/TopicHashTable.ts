// Finds the peers that have a filter without wildcards. A hash table with linear probing keeps a number for each filter
// instead of its text. So a route takes about 18 bytes. Owned by the RemoteTable. If two filters had the same hash of
// 64 bits, a message would be sent to a node that does not need it. The hash has a random seed, so that clients cannot
// choose such filters.
// Invariant: each pair of hash and node is in the table at most once.

/** Computes a hash of 64 bits and keeps it in two fields, so that no object is made for each hash. */
export class FilterHash {
  low = 0
  high = 0
  private readonly seedLow: number
  private readonly seedHigh: number

  constructor(random: () => number = Math.random) {
    this.seedLow = (random() * 0x1_0000_0000) | 0
    this.seedHigh = (random() * 0x1_0000_0000) | 0
  }

  of(text: string): void {
    let low = this.seedLow
    let high = this.seedHigh
    for (let index = 0; index < text.length; index++) {
      const unit = text.charCodeAt(index)
      low = Math.imul(low ^ unit, 0x9e3779b1)
      low ^= low >>> 15
      high = Math.imul(high ^ unit, 0x85ebca6b)
      high ^= high >>> 13
    }
    this.low = low >>> 0
    this.high = high >>> 0
  }
}

/**
 * The number of tables. Each table grows separately. So growth adds at most a millisecond to a turn, even with ten
 * million routes.
 */
const shardCount = 256
const smallest = 8
/** The parts of `entry`, which is node << 8 | mark | state. */
const markBit = 0x80
const stateBits = 0x7f

class Shard {
  count = 0
  capacity = smallest
  low = new Uint32Array(smallest)
  high = new Uint32Array(smallest)
  /** 0 means that the slot is free. */
  entry = new Uint32Array(smallest)

  home(low: number): number {
    return Math.floor(low / 0x1_0000_0000 * this.capacity)
  }

  resize(capacity: number): void {
    const { entry, high, low } = this
    const size = this.capacity
    this.capacity = capacity
    this.low = new Uint32Array(capacity)
    this.high = new Uint32Array(capacity)
    this.entry = new Uint32Array(capacity)
    for (let slot = 0; slot < size; slot++) {
      const kept = entry[slot] ?? 0
      if (kept !== 0) this.put(low[slot] ?? 0, high[slot] ?? 0, kept)
    }
  }

  /** Adds a route that is not in the table. The table must have room. */
  put(low: number, high: number, entry: number): void {
    let slot = this.home(low)
    while (this.entry[slot] !== 0) if (++slot === this.capacity) slot = 0
    this.low[slot] = low
    this.high[slot] = high
    this.entry[slot] = entry
  }

  /** Returns the slot of a route, or -1 if it is not in the table. */
  find(low: number, high: number, node: number): number {
    for (let slot = this.home(low);;) {
      const entry = this.entry[slot] ?? 0
      if (entry === 0) return -1
      if (this.low[slot] === low && this.high[slot] === high && entry >>> 8 === node) return slot
      if (++slot === this.capacity) slot = 0
    }
  }

  /** Frees a slot. A search stops at a free slot. So later routes move forward into the hole where they can. */
  free(hole: number): void {
    const { capacity } = this
    this.count--
    for (let slot = hole;;) {
      if (++slot === capacity) slot = 0
      if (this.entry[slot] === 0) break
      const home = this.home(this.low[slot] ?? 0)
      const fromHome = slot >= home ? slot - home : slot + capacity - home
      const fromHole = slot >= hole ? slot - hole : slot + capacity - hole
      if (fromHome < fromHole) continue
      this.low[hole] = this.low[slot] ?? 0
      this.high[hole] = this.high[slot] ?? 0
      this.entry[hole] = this.entry[slot] ?? 0
      hole = slot
    }
    this.entry[hole] = 0
  }
}

export class TopicHashTable {
  private readonly shards: Array<Shard | undefined> = new Array<Shard | undefined>(shardCount).fill(undefined)
  private rows = 0

  get size(): number {
    return this.rows
  }

  /** `state` is 1 to 127, and `node` is below 2^24. Returns the former state, or 0 if there was none. */
  set(hash: FilterHash, node: number, state: number, marked: boolean): number {
    const entry = ((node << 8) | (marked ? markBit : 0) | state) >>> 0
    const shard = this.shards[hash.high & 0xff] ??= new Shard()
    const slot = shard.find(hash.low, hash.high, node)
    if (slot >= 0) {
      const before = (shard.entry[slot] ?? 0) & stateBits
      shard.entry[slot] = entry
      return before
    }
    if ((shard.count + 1) * 5 > shard.capacity * 4) shard.resize(Math.ceil(shard.capacity * 1.5))
    shard.put(hash.low, hash.high, entry)
    shard.count++
    this.rows++
    return 0
  }

  /** Returns the former state, or 0 if the route was not in the table. */
  delete(hash: FilterHash, node: number): number {
    const shard = this.shards[hash.high & 0xff]
    const slot = shard?.find(hash.low, hash.high, node) ?? -1
    if (shard === undefined || slot < 0) return 0
    const before = (shard.entry[slot] ?? 0) & stateBits
    shard.free(slot)
    this.rows--
    shrink(shard)
    return before
  }

  /** Calls `found` for each node that has the filter. */
  each(hash: FilterHash, found: (node: number, state: number) => void): void {
    const shard = this.shards[hash.high & 0xff]
    if (shard === undefined) return
    const { low, high } = hash
    for (let slot = shard.home(low);;) {
      const entry = shard.entry[slot] ?? 0
      if (entry === 0) return
      if (shard.low[slot] === low && shard.high[slot] === high) found(entry >>> 8, entry & stateBits)
      if (++slot === shard.capacity) slot = 0
    }
  }

  /**
   * Called before the complete set of a node arrives. Routes that are not set again with a mark are removed by `sweep`.
   * O(all routes).
   */
  unmark(node: number): void {
    for (const shard of this.shards) {
      if (shard === undefined) continue
      const { entry } = shard
      for (let slot = 0; slot < entry.length; slot++) {
        const one = entry[slot] ?? 0
        if (one !== 0 && one >>> 8 === node) entry[slot] = one & ~markBit
      }
    }
  }

  /** Moves the unmarked routes with this state from `node` to the node `to`, which may have some of them already. */
  give(node: number, state: number, to: number): void {
    for (const shard of this.shards) {
      if (shard === undefined) continue
      const { entry } = shard
      for (let slot = 0; slot < entry.length; slot++) {
        if (entry[slot] !== ((node << 8) | state) >>> 0) continue
        entry[slot] = ((to << 8) | state) >>> 0
      }
    }
  }

  /** Removes the routes of a node that have no mark, or with `all` every route of the node. Returns how many. */
  sweep(node: number, all: boolean): number {
    let gone = 0
    for (const shard of this.shards) {
      if (shard === undefined) continue
      for (let slot = 0; slot < shard.capacity;) {
        const entry = shard.entry[slot] ?? 0
        if (entry !== 0 && entry >>> 8 === node && (all || (entry & markBit) === 0)) {
          // Another route may have moved to this slot, so look at it again. A route that moved from the start of the
          // table to its end was checked before.
          shard.free(slot)
          this.rows--
          gone++
        } else slot++
      }
      shrink(shard)
    }
    return gone
  }
}

const shrink = (shard: Shard): void => {
  if (shard.capacity > smallest && shard.count * 4 < shard.capacity) {
    shard.resize(Math.max(smallest, Math.ceil(shard.count * 1.5)))
  }
}
