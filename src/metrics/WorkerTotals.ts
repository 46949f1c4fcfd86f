// Adds up the metrics of a node's workers. A counter must never go down, because Prometheus treats that as a restart
// and counts the whole value again. So this class remembers what each worker has counted. When a worker restarts, its
// former counts stay in the sum. While a worker does not respond, the sum uses its last counts.
// Invariant: no sum of counters goes down while the first worker runs.
import { combineFamilies, type Family } from "./Family.ts"

type Families = ReadonlyArray<Family>

interface Seen {
  startedAt: number
  /** The last counters and histograms of the running process. */
  last: Families
  /** The counts of the worker's former processes. */
  former: Families
}

/** The workers of a node start within this time, in ms. */
const togetherMillis = 10_000

export class WorkerTotals {
  private readonly seen = new Map<number, Seen>()
  private readonly startedAt: number

  /** `startedAt`: when the first worker started, in ms since 1970. */
  constructor(startedAt: number) {
    this.startedAt = startedAt
  }

  /** Returns the metrics of a worker with the counts of its former processes. */
  take(worker: number, startedAt: number, families: Families): Families {
    const counts = families.filter(isCount)
    const seen = this.seen.get(worker) ?? this.first(startedAt, counts)
    if (seen.startedAt !== startedAt) {
      seen.former = added(seen.former, seen.last)
      seen.startedAt = startedAt
    }
    seen.last = counts
    this.seen.set(worker, seen)
    return added(families, seen.former)
  }

  /** Returns the counts of a worker that does not respond. */
  missing(worker: number): Families {
    const seen = this.seen.get(worker)
    return seen === undefined ? [] : added(seen.last, seen.former)
  }

  /**
   * If the first worker has restarted, its own counters begin at 0 again. Those of the other workers then have to begin
   * at 0 too: otherwise Prometheus would count their former events again.
   */
  private first(startedAt: number, counts: Families): Seen {
    const isOlder = this.startedAt - startedAt > togetherMillis
    return { startedAt, last: counts, former: isOlder ? counts.map(negated) : [] }
  }
}

const isCount = ({ type }: Family): boolean => type !== "gauge"

/** Adds the counts of `former`. Gauges stay as they are. */
const added = (families: Families, former: Families): Families =>
  former.length === 0 ? families : [
    ...families.filter((family) => !isCount(family)),
    // Counters have no label `worker`, so any worker number works here.
    ...combineFamilies([{ worker: 0, families: families.filter(isCount) }, { worker: 0, families: former }])
  ]

const negated = (family: Family): Family => ({
  ...family,
  samples: family.samples.map(({ buckets, labels, value }) => ({
    labels,
    value: -value,
    buckets: buckets?.map((count) => -count)
  }))
})
