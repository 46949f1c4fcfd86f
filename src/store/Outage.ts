// Classifies the store by its current batch: it works, it stalls, or it is down. Plain state of the Journal. Time
// counts in ticks of the journal, so a pause of the whole process is no outage of the store.
import { type StoreFailure, storeFailure } from "./Engine.ts"

/** The time between two calls of `JournalTicks.tick`. */
export const tickMillis = 100

/** A server that restarts or fails over causes these failures, and so does a program that locks the file. */
const mayEndSoon = ({ kind }: StoreFailure): boolean =>
  kind === "unreachable" || kind === "locked" || kind === "read_only"

export class Outage {
  private readonly timeoutMillis: number
  private waitedMillis = 0
  /** The failure of the last attempt. Null if no attempt of this batch has failed. */
  failure: StoreFailure | null = null
  /** The verdict that has been reported (Commits.ts). */
  failing: StoreFailure | null = null

  constructor(timeoutMillis: number) {
    this.timeoutMillis = timeoutMillis
  }

  /** Called at each tick while a batch waits for its commit. */
  tick(): void {
    this.waitedMillis += tickMillis
  }

  end(): void {
    this.waitedMillis = 0
    this.failure = this.failing = null
  }

  get isStalled(): boolean {
    return this.failure !== null || this.waitedMillis > tickMillis
  }

  /** Why the store counts as down. Null while it is worth waiting for. */
  get verdict(): StoreFailure | null {
    const { failure, timeoutMillis, waitedMillis } = this
    if (waitedMillis <= timeoutMillis) return failure === null || mayEndSoon(failure) ? null : failure
    return failure ?? storeFailure("unreachable", `the store has not finished a commit in ${timeoutMillis / 1000} s`)
  }
}
