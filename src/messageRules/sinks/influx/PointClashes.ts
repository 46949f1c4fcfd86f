// InfluxDB keeps one point for each series and time, and reports success for all. This class finds the points that
// would replace each other. Invariant: it remembers a limited number of series.
import { Unfit } from "../writeFitting.ts"
import type { Point } from "./linePoint.ts"

export interface PointOfResult extends Point {
  readonly id: string
}

const mostSeries = 10_000
/** Longer lines are not remembered, so that a client cannot fill the memory. */
const longestRemembered = 1_000

const keyOf = ({ series, time }: Point): string => `${series} ${time}`

/** Points with different fields are merged, and equal ones lose nothing. */
const clash = (one: PointOfResult, other: PointOfResult | undefined): boolean =>
  other !== undefined && other.id !== one.id && other.time === one.time &&
  [...one.fields].some(([key, value]) => (other.fields.get(key) ?? value) !== value)

const refusal = "another point has the same tags and time, and InfluxDB keeps only one. Use a time in nanoseconds"

export class PointClashes {
  /** The last written point of each series. */
  private readonly last = new Map<string, PointOfResult>()

  /** Returns a function that throws Unfit for a point of this batch that would be lost, or replace a remembered one. */
  checker(batch: ReadonlyArray<PointOfResult>): (point: PointOfResult) => PointOfResult {
    const kept = new Map(batch.map((point) => [keyOf(point), point]))
    return (point) => {
      if (clash(point, kept.get(keyOf(point))) || clash(point, this.last.get(point.series))) throw new Unfit(refusal)
      return point
    }
  }

  remember(written: ReadonlyArray<PointOfResult>): void {
    for (const point of written) {
      const length = [...point.fields].reduce(
        (sum, [key, value]) => sum + key.length + value.length,
        point.series.length
      )
      if (this.last.size >= mostSeries && !this.last.has(point.series)) this.last.clear()
      if (length <= longestRemembered) this.last.set(point.series, point)
    }
  }
}
