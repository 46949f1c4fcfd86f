// Changes of members that still have to be sent to other nodes. Each one is repeated until it has probably reached all
// of them. Pure.
// Invariant: each member has at most one entry, the latest. Entries that were sent least are sent first.
import type { MemberEntry } from "./MemberTable.ts"

interface News {
  readonly entry: MemberEntry
  sent: number
}

/** The number of repetitions is this factor times the decimal logarithm of the cluster's size. */
const repeats = 4

export class GossipQueue {
  private readonly byName = new Map<string, News>()

  get size(): number {
    return this.byName.size
  }

  add(entry: MemberEntry): void {
    this.byName.set(entry.name, { entry, sent: 0 })
  }

  forget(name: string): void {
    this.byName.delete(name)
  }

  /** Returns at most `limit` entries for one frame. Each counts as sent once. `members` is the size of the cluster. */
  take(limit: number, members: number): ReadonlyArray<MemberEntry> {
    if (this.byName.size === 0) return []
    const enough = repeats * Math.ceil(Math.log10(members + 1))
    const chosen = this.byName.size <= limit
      ? [...this.byName.values()]
      : [...this.byName.values()].sort((one, other) => one.sent - other.sent).slice(0, limit)
    for (const news of chosen) {
      if (++news.sent >= enough) this.byName.delete(news.entry.name)
    }
    return chosen.map(({ entry }) => entry)
  }
}
