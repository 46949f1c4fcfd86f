// The routes of this node as it has sent them to its peers, and a log of the latest changes. Plain code, owned by
// RouteExchange. Invariant: the digest matches the rows, and the log has the keys of the latest changes without a gap.
import { Digest } from "./routeKey.ts"

/**
 * How many changes the log has. A peer that has missed at most this many gets only the changed rows. A peer that has
 * missed more gets all rows.
 */
export const logLength = 16_384

export class AnnouncedFilters {
  /** Each start of the node has a greater epoch. */
  readonly epoch: number
  /** The number of changes so far. */
  version = 0
  readonly digest = new Digest()
  private readonly rows = new Map<string, number>()
  /** The key of change n is at n % logLength. */
  private readonly log: Array<string> = []

  constructor(epoch: number) {
    this.epoch = epoch
  }

  get size(): number {
    return this.rows.size
  }

  get(key: string): number {
    return this.rows.get(key) ?? 0
  }

  /** Returns false if the row had this state already. */
  set(key: string, state: number): boolean {
    const before = this.rows.get(key) ?? 0
    if (before === state) return false
    this.digest.subtract(key, before)
    this.digest.add(key, state)
    if (state === 0) this.rows.delete(key)
    else this.rows.set(key, state)
    this.log[++this.version % logLength] = key
    return true
  }

  /**
   * Returns the rows in the order in which they were added. Rows may change during the iteration, and new ones come at
   * the end.
   */
  entries(): IterableIterator<[string, number]> {
    return this.rows.entries()
  }

  keys(): IterableIterator<string> {
    return this.rows.keys()
  }

  /** Returns the keys that have changed since this version, each once. Undefined: the log does not go back so far. */
  changedSince(version: number): Set<string> | undefined {
    if (version < 0 || version > this.version || this.version - version > logLength) return undefined
    const keys = new Set<string>()
    for (let change = version + 1; change <= this.version; change++) {
      const key = this.log[change % logLength]
      if (key !== undefined) keys.add(key)
    }
    return keys
  }
}
