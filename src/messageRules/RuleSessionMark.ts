// Finds out when all results that a message rule's session has now are gone from it, although later results keep coming
// and the sink finishes them in any order. Plain state of one RuleSession.
import { ExchangeState, type InflightEntry } from "../session/outgoing/InflightWindow.ts"
import type { Session } from "../session/Session.ts"

export class RuleSessionMark {
  /** How many results have come after the mark. */
  later = 0
  readonly passed: () => void
  /** The exchanges that were open when the last marked result left the queue. Null: it is still in the queue. */
  private open: Array<{ readonly entry: InflightEntry; readonly order: number }> | null = null

  constructor(passed: () => void) {
    this.passed = passed
  }

  isPassedIn({ inbox, lazyOutgoing, owed }: Pick<Session, "inbox" | "lazyOutgoing" | "owed">): boolean {
    const inflight = lazyOutgoing?.inflight
    if (this.open === null) {
      if (inbox.messageCount + owed - (inflight?.size ?? 0) > this.later) return false
      this.open = Array.from(inflight?.unordered() ?? [], (entry) => ({ entry, order: entry.order }))
    }
    for (let last = this.open.at(-1); last !== undefined; last = this.open.at(-1)) {
      // The window uses its entries again, and gives them a new order then.
      if (last.entry.state !== ExchangeState.Free && last.entry.order === last.order) return false
      this.open.pop()
    }
    return true
  }
}
