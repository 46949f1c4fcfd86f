// Reduces values to the minimum, mean and maximum of each interval of a range, for the chart of a stream. Pure.
// The memory depends on the number of intervals, and not on the number of values.
import type { Chart, ChartPoint } from "./api.ts"

type Point = { -readonly [Field in keyof ChartPoint]: ChartPoint[Field] }

export class Intervals {
  private readonly since: number
  private readonly until: number
  private readonly millis: number
  private readonly points: Array<Point | undefined>
  private skipped = 0

  /** The times are in ms since 1970. An interval is a whole number of ms, so there may be fewer than `most`. */
  constructor(since: number, until: number, most: number) {
    this.since = Math.floor(Math.min(since, until))
    this.until = until
    this.millis = Math.max(1, Math.ceil((until - this.since) / most))
    this.points = Array.from({ length: Math.max(1, Math.ceil((until - this.since) / this.millis)) })
  }

  has(time: number): boolean {
    return time >= this.since && time <= this.until
  }

  /** A value outside the range counts for the nearest interval, because the clocks of nodes differ. */
  add(time: number, value: number | undefined): void {
    if (value === undefined) return void this.skipped++
    const index = Math.max(0, Math.min(this.points.length - 1, Math.floor((time - this.since) / this.millis)))
    const point = this.points[index] ??= {
      time: this.since + index * this.millis,
      min: value,
      mean: value,
      max: value,
      count: 0
    }
    point.count++
    point.min = Math.min(point.min, value)
    point.max = Math.max(point.max, value)
    // A sum, or the difference of value and mean, could exceed the largest number.
    point.mean += value / point.count - point.mean / point.count
  }

  result(): Omit<Chart, "lost" | "missing"> {
    const { millis, points, since, skipped, until } = this
    return { since, until, interval_millis: millis, points: points.filter((point) => point !== undefined), skipped }
  }
}
