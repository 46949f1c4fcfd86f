// A topic name that is split into levels, for one search in the trie. The TopicTrie has one and fills it again for each
// topic, so matching allocates nothing. Invariant: level n is topic[starts[n]..starts[n + 1] - 1).

export const slash = 47

/** The seed is secret, so clients cannot choose filters with many levels of the same hash. */
const seed = (Math.random() * 0x40000000) | 0

/** The hash has 30 bits, so that both JavaScript engines keep it as a small integer. */
export const hashOf = (text: string, start: number, end: number): number => {
  let hash = seed
  for (let index = start; index < end; index++) {
    hash = Math.imul(hash ^ text.charCodeAt(index), 0x9e3779b1)
    hash ^= hash >>> 15
  }
  return hash & 0x3fffffff
}

/** An odd number, which is secret like the seed. */
const base = (Math.random() * 0x40000000) << 1 | 1

/** Returns the hash of some levels with one more level at the end. */
export const withLevel = (levels: number, level: number): number => (Math.imul(levels, base) + level) | 0

export class TopicLevels {
  topic = ""
  count = 0
  starts = new Int32Array(17)
  hashes = new Int32Array(16)
  /** Entry n is the hash of the first n levels. */
  private prefixes = new Int32Array(17)
  /** Entry n is `base` to the power of n. */
  private powers = powersUpTo(16)

  split(topic: string): void {
    this.topic = topic
    let level = 0
    let start = 0
    for (let index = 0; index <= topic.length; index++) {
      if (index < topic.length && topic.charCodeAt(index) !== slash) continue
      if (level === this.hashes.length) this.makeRoom()
      this.starts[level] = start
      const hash = hashOf(topic, start, index)
      this.hashes[level] = hash
      this.prefixes[level + 1] = withLevel(this.prefixes[level] ?? 0, hash)
      level++
      start = index + 1
    }
    this.starts[level] = start
    this.count = level
  }

  /**
   * Returns the hash of the levels from `start` to `end`, without `end`. It takes the same time for any number of
   * levels.
   */
  hashOfRange(start: number, end: number): number {
    const before = Math.imul(this.prefixes[start] ?? 0, this.powers[end - start] ?? 0)
    return ((this.prefixes[end] ?? 0) - before) | 0
  }

  /** Returns how much one level adds to the hash of a range that ends at `end`. */
  hashAt(level: number, end: number): number {
    return Math.imul(this.hashes[level] ?? 0, this.powers[end - 1 - level] ?? 0)
  }

  private makeRoom(): void {
    const room = this.hashes.length * 2
    this.starts = longer(this.starts, room + 1)
    this.hashes = longer(this.hashes, room)
    this.prefixes = longer(this.prefixes, room + 1)
    this.powers = powersUpTo(room)
  }
}

const longer = (numbers: Int32Array, length: number): Int32Array<ArrayBuffer> => {
  const copy = new Int32Array(length)
  copy.set(numbers)
  return copy
}

const powersUpTo = (exponent: number): Int32Array<ArrayBuffer> => {
  const powers = new Int32Array(exponent + 1)
  let power = 1
  for (let n = 0; n <= exponent; n++) {
    powers[n] = power
    power = Math.imul(power, base)
  }
  return powers
}
