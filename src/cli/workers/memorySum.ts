// Applies node.memory_high_watermark to the sum of all workers. A worker reports its used memory when that has changed.
// The parent responds whether the sum is above the watermark, and tells all workers when this changes. So idle workers
// send nothing, and a busy one sends at most one report a second.
import { Predicate } from "effect"
import { sumOf } from "../../base/std/collections.ts"
import type { SumCheck } from "../../broker/session/memoryGuard.ts"

/** A smaller change is not reported. So the sum is exact to this fraction. */
const reportedChange = 0.01
/** After this many readings without a response, the parent counts as frozen. */
const maxSilentReadings = 10

interface ParentChannel {
  send?(message: object, sent: () => void): unknown
  on(event: "message", listener: (message: unknown) => void): unknown
}

/** Runs in the worker. At most one report is under way. */
export const reportMemory = (parent: ParentChannel, bytesAtStart: number): SumCheck => {
  let isHigh: boolean | undefined
  let reportedBytes = 0
  /** Undefined while no report is under way. */
  let silentReadings: number | undefined
  parent.on("message", (message) => {
    if (!Predicate.hasProperty(message, "memory_is_high")) return
    isHigh = message.memory_is_high === true
    silentReadings = undefined
  })
  const check: SumCheck = (bytes) => {
    if (silentReadings !== undefined) return ++silentReadings < maxSilentReadings ? isHigh : undefined
    if (Math.abs(bytes - reportedBytes) > reportedBytes * reportedChange) {
      reportedBytes = bytes
      silentReadings = 0
      // Without a callback, a closed channel would crash the worker during its shutdown.
      parent.send?.({ resident_bytes: bytes }, () => {})
    }
    return isHigh
  }
  check(bytesAtStart)
  return check
}

export interface MeasuredWorker {
  /** The last report. It stays valid while the worker is frozen. */
  readonly residentBytes: number | undefined
  tellMemory(isHigh: boolean): void
}

/** Runs in the parent. Call the result when a worker has reported or has left the pool. */
export const memorySum = (pool: ReadonlyMap<number, MeasuredWorker>, workers: number, bytesPerWorker: number) => {
  let wasHigh = false
  return (reporter?: MeasuredWorker): void => {
    const all = [...pool.values()]
    const sum = sumOf(all, ({ residentBytes }) => residentBytes ?? 0)
    const isHigh = sum > workers * bytesPerWorker
    for (const one of all) if (one === reporter || isHigh !== wasHigh) one.tellMemory(isHigh)
    wasHigh = isHigh
  }
}
