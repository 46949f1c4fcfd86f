// Keeps the broker's own clock across restarts. Every time in the store is a time of that clock. The store also has the
// difference to the system clock. So if the system clock changes while the broker runs, no session expires too early
// after a restart. A store without this record was written when both clocks were the same.
import { Effect } from "effect"
import type { SteadyClock } from "../../otp/SteadyClock.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import type { Engine, StoreFailure } from "../../store/Engine.ts"
import type { Journal } from "../../store/Journal.ts"

const kind = "clock"
const key = "behind"
/** Smaller changes of the difference are not recorded, in ms. */
const recordedFromMillis = 5_000

export class StoredClock {
  readonly clock: SteadyClock
  private readonly journal: Journal
  private behind: number

  constructor(clock: SteadyClock, journal: Journal, behind: number) {
    this.clock = clock
    this.journal = journal
    this.behind = behind
  }

  /** Returns the jump of the system clock since the last call, in ms. 0 means that nobody has set the clock. */
  tick(): number {
    const { behind } = this.clock
    const change = behind - this.behind
    if (Math.abs(change) < recordedFromMillis) return 0
    this.behind = behind
    this.journal.putRecordLazily(kind, key, Buffer.from(String(behind)))
    return change
  }
}

/** Starts the clock where the store left it, never before the last commit. */
export const restoreClock = Effect.fnUntraced(function* (
  clock: SteadyClock,
  journal: Journal,
  engine: Engine | undefined
): Effect.fn.Return<StoredClock, StoreFailure> {
  let behind = 0
  if (engine !== undefined) {
    yield* eachRecord(engine, kind, ({ value }) => {
      const read = Number(Buffer.from(value).toString())
      if (Number.isFinite(read)) behind = read
    })
    clock.start(Math.max(Date.now(), engine.highest.committedAt) - behind)
  }
  return new StoredClock(clock, journal, behind)
})
