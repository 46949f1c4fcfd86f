// Remembers which messages have come over bridges, so that a copy is recognised days later. A message is known by its
// series, its number and its topic. The numbers of a series follow each other, so a message takes four bytes. Plain
// state of BridgeMarks. Invariant: the memory is bounded; above the limit the oldest block is forgotten.
import type { QoS } from "../mqtt/Packet.ts"

const blockSize = 1_024
/**
 * A message may come under several topics, because the mappings of two bridges differ. This is the number of topics
 * that are remembered for it.
 */
const layers = 4

/** One block has `blockSize` numbers of a series. An entry is 0 or `entryOf`. */
interface Series {
  readonly name: string
  readonly blocks: Map<number, Uint32Array>
  /** The last block that was used, and its key. */
  key: number
  block: Uint32Array
}

const noBlock = new Uint32Array(0)

/** `topic` is a hash of the topic, whose two lowest bits are not used. An entry is never 0. */
const entryOf = (topic: number, qos: QoS): number => ((topic & ~3) | (qos === 0 ? 2 : 3)) >>> 0

export class SeenMessages {
  private readonly series = new Map<string, Series>()
  /** All blocks in the order in which they were made. The oldest stands at `next`. */
  private readonly made: Array<{ readonly series: Series; readonly key: number } | undefined> = []
  private readonly mostBlocks: number
  private next = 0
  private last: Series | undefined = undefined

  constructor(capacity: number) {
    this.mostBlocks = Math.max(1, Math.ceil(capacity / blockSize))
  }

  /** How many blocks there are. Each takes 4 KiB. */
  get blockCount(): number {
    return this.made.length
  }

  /** Returns false if the message was seen before, and remembers it otherwise. */
  add(name: string, number: number, topic: number, qos: QoS): boolean {
    const series = this.seriesOf(name)
    const first = Math.floor(number / blockSize) * layers
    const at = number % blockSize
    const entry = entryOf(topic, qos)
    for (let layer = 0;; layer++) {
      const block = this.blockOf(series, first + layer)
      const known = block[at] ?? 0
      if (known !== 0 && known >>> 2 !== entry >>> 2 && layer < layers - 1) continue
      // A copy with QoS 0 may have been dropped on its way to a subscriber, so a copy with QoS 1 or 2 still counts as
      // new.
      if (known >>> 2 === entry >>> 2 && known >= entry) return false
      block[at] = entry
      return true
    }
  }

  /** Forgets a message that the broker has refused after `add`. */
  forget(name: string, number: number, topic: number): void {
    const series = this.series.get(name)
    const first = Math.floor(number / blockSize) * layers
    const at = number % blockSize
    for (let layer = 0; layer < layers; layer++) {
      const block = series?.blocks.get(first + layer)
      if (block !== undefined && (block[at] ?? 0) >>> 2 === topic >>> 2) block[at] = 0
    }
  }

  private seriesOf(name: string): Series {
    if (this.last?.name === name) return this.last
    let series = this.series.get(name)
    if (series === undefined) this.series.set(name, series = { name, blocks: new Map(), key: -1, block: noBlock })
    return this.last = series
  }

  private blockOf(series: Series, key: number): Uint32Array {
    if (series.key === key) return series.block
    let block = series.blocks.get(key)
    if (block === undefined) {
      series.blocks.set(key, block = new Uint32Array(blockSize))
      this.forgetOldest(this.made[this.next])
      this.made[this.next] = { series, key }
      this.next = (this.next + 1) % this.mostBlocks
    }
    series.key = key
    series.block = block
    return block
  }

  private forgetOldest(oldest: { readonly series: Series; readonly key: number } | undefined): void {
    if (oldest === undefined) return
    const { key, series } = oldest
    series.blocks.delete(key)
    if (series.key === key) {
      series.key = -1
      series.block = noBlock
    }
    if (series.blocks.size === 0) {
      this.series.delete(series.name)
      if (this.last === series) this.last = undefined
    }
  }
}
