// Combines the metrics of a node's workers, so that one request to the first worker shows the whole node. Pure.
// Invariant: an added value is the sum over all workers that responded. Values that cannot be added keep the label of
// their worker.
import type { Family, Sample } from "./Family.ts"

export interface WorkerFamilies {
  /** The first worker has number 1. */
  readonly worker: number
  readonly families: ReadonlyArray<Family>
}

export const combineFamilies = (workers: ReadonlyArray<WorkerFamilies>): ReadonlyArray<Family> => {
  const found = new Map<string, { readonly family: Family; readonly samples: Map<string, Sample> }>()
  for (const { families, worker } of workers) {
    for (const family of families) {
      let all = found.get(family.name)
      if (all === undefined) found.set(family.name, all = { family, samples: new Map() })
      for (const sample of family.samples) {
        const labels = family.across === "each" ? { ...sample.labels, worker: String(worker) } : sample.labels
        const key = JSON.stringify(labels)
        const before = all.samples.get(key)
        if (before === undefined) all.samples.set(key, { ...sample, labels })
        else if (family.across === "sum") all.samples.set(key, sumOf(before, sample))
      }
    }
  }
  return [...found.values()].map(({ family, samples }) => ({ ...family, samples: [...samples.values()] }))
}

const sumOf = (one: Sample, other: Sample): Sample => ({
  labels: one.labels,
  value: one.value + other.value,
  buckets: one.buckets?.map((count, index) => count + (other.buckets?.[index] ?? 0))
})
