// Finds members that start again and again. Each start takes the store back from its recovery broker, so the sessions
// of such a member would never reach a healthy one. Pure. Used by leasedStores.ts.
import type { MemberRow } from "../../../store/shared/SharedDatabase.ts"

/** A start has failed if the member has renewed its lease for less than this time, in ms. */
const healthyMillis = 30_000
const startsOfALoop = 3

interface Starts {
  /** The number of starts since the member has last been healthy. */
  readonly count: number
  readonly row: MemberRow
  readonly startedAt: number
}

export class RestartLoops {
  private starts = new Map<string, Starts>()

  /** `now` is a monotonic time in ms. */
  see(members: ReadonlyArray<MemberRow>, now: number): void {
    this.starts = new Map(members.map((row) => [row.name, follow(this.starts.get(row.name), row, now)]))
  }

  has(name: string): boolean {
    return (this.starts.get(name)?.count ?? 0) >= startsOfALoop
  }
}

const follow = (before: Starts | undefined, row: MemberRow, now: number): Starts => {
  if (before === undefined) return { count: 0, row, startedAt: now }
  if (row.host !== "") return before
  if (row.token !== before.row.token) return { count: before.count + 1, row, startedAt: now }
  const isHealthy = row.beats !== before.row.beats && now - before.startedAt >= healthyMillis
  return { ...before, row, count: isHealthy ? 0 : before.count }
}
