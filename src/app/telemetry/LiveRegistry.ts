// Shows the metrics of this process to Effect's exporter, which reads a registry of metrics. The values are read when
// the exporter asks, so nothing is copied between two exports.
import type { Metric } from "effect"
import type { Family, Sample } from "../../metrics/Family.ts"
import { bucketMillis } from "../../metrics/Histogram.ts"

type Entry = Metric.MetricRegistry extends Map<string, infer Value> ? Value : never

export class LiveRegistry extends Map<string, Entry> {
  private readonly read: () => ReadonlyArray<Family>

  constructor(read: () => ReadonlyArray<Family>) {
    super()
    this.read = read
  }

  override values(): MapIterator<Entry> {
    const entries = this.read().flatMap((family) =>
      family.samples.map((sample, index): [string, Entry] => [`${family.name} ${index}`, entryOf(family, sample)])
    )
    return new Map(entries).values()
  }
}

const entryOf = ({ help, name, type }: Family, sample: Sample): Entry => ({
  id: name,
  description: help,
  attributes: sample.labels,
  type: type === "counter" ? "Counter" : type === "gauge" ? "Gauge" : "Histogram",
  hooks: { get: () => stateOf(type, sample), update: () => {}, modify: () => {} }
})

const stateOf = (type: Family["type"], { buckets = [], value }: Sample): object => {
  if (type === "counter") return { count: value, incremental: true }
  if (type === "gauge") return { value }
  let count = 0
  const reached = buckets.map((found, index) => {
    count += found
    const millis = bucketMillis[index]
    return [millis === undefined ? Infinity : millis / 1000, count]
  })
  return { buckets: reached, count, sum: value, min: undefined, max: undefined }
}
