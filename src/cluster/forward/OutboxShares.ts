// Decides which message a full outbox drops. Messages for the same subscriptions form a share, and the largest share
// loses one. So a flood only pushes out its own messages. Plain code. A PeerStream makes it when its outbox fills up.
// Invariant: entries are added in the order of their stream, and no entry at an end of a share is gone.
import { BinaryHeap } from "../../std/BinaryHeap.ts"
import { type Entry, isAfter, nowhere } from "./Entry.ts"

export type WhenFull = "drop_oldest" | "drop_newest"

/** The two limits of an outbox. */
export type Measure = "messages" | "bytes"
export type Room = Readonly<Record<Measure, number>>

/** The name of the share of runs whose messages are for different subscriptions. A run cannot be split. */
export const severalSubscriptions = "(several)"

class Share {
  readonly name: string
  messages = 0
  bytes = 0
  private entries: Array<Entry> = []
  private first = 0

  constructor(name: string) {
    this.name = name
  }

  /** The entry that this policy drops first. */
  next(policy: WhenFull): Entry | undefined {
    return policy === "drop_oldest" ? this.entries[this.first] : this.entries.at(-1)
  }

  add(entry: Entry): void {
    this.entries.push(entry)
    this.messages += entry.count
    this.bytes += entry.bytes
  }

  remove(entry: Entry): void {
    while (this.entries.at(-1)?.isGone === true) this.entries.pop()
    while (this.entries[this.first]?.isGone === true) this.first++
    this.messages -= entry.count
    this.bytes -= entry.bytes
    if (this.first * 8 < this.entries.length) return
    this.entries = this.entries.slice(this.first)
    this.first = 0
  }
}

export class OutboxShares {
  private readonly byName = new Map<string, Share>()
  private readonly byEntry = new Map<Entry, Share>()
  private readonly rankings: Readonly<Record<Measure, BinaryHeap<Share>>>
  private readonly room: Room
  private readonly policy: WhenFull

  constructor(room: Room, policy: WhenFull) {
    this.room = room
    this.policy = policy
    this.rankings = { messages: this.rankingBy("messages"), bytes: this.rankingBy("bytes") }
  }

  /** `name` stands for the subscriptions that the entry is kept for. */
  add(entry: Entry, name: string): void {
    const share = this.byName.get(name) ?? new Share(name)
    this.byName.set(name, share)
    this.byEntry.set(entry, share)
    share.add(entry)
    this.rank(share)
  }

  /** The entry is gone. */
  remove(entry: Entry): void {
    const share = this.byEntry.get(entry)
    if (share === undefined) return
    this.byEntry.delete(entry)
    share.remove(entry)
    if (share.messages === 0) this.byName.delete(share.name)
    this.rank(share)
  }

  /** Returns the entry to drop when this limit is exceeded, with the name of its share. */
  loser(measure: Measure): { readonly entry: Entry; readonly name: string } | undefined {
    const share = this.rankings[measure].first
    const entry = share?.next(this.policy)
    return share === undefined || entry === undefined ? undefined : { entry, name: share.name }
  }

  private rank(share: Share): void {
    for (const ranking of [this.rankings.messages, this.rankings.bytes]) {
      if (share.messages === 0) ranking.delete(share)
      else ranking.update(share)
    }
  }

  /** Among shares of equal size, the policy decides. */
  private rankingBy(measure: Measure): BinaryHeap<Share> {
    const { policy } = this
    return new BinaryHeap((one, other) => {
      const lead = this.weightOf(one, measure) - this.weightOf(other, measure)
      if (lead !== 0) return lead > 0
      return isAfter(one.next(policy) ?? nowhere, other.next(policy) ?? nowhere) === (policy === "drop_newest")
    })
  }

  /** Mixed runs may have the few messages of a quiet subscription. So they are safe in one half of the outbox. */
  private weightOf(share: Share, measure: Measure): number {
    return share[measure] - (share.name === severalSubscriptions ? this.room[measure] / 2 : 0)
  }
}
