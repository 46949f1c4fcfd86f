// Bounds the garbage of one thread. Bun sizes a heap by the machine and lets it grow to several times its live data.
// The memory guard collects only the heap of the main thread.
import { collectAll, heapBytes } from "./collectGarbage.ts"

/** With less room, collections would take much of the time. */
const leastGrowthBytes = 4 * 2 ** 20
/** Measuring the heap visits all its blocks. */
const measureEveryMillis = 5

/** Returns a function to call between two jobs. It collects all garbage if the heap has grown by `growthBytes`. */
export const heapLimiter = (
  growthBytes: number,
  { collect, now, size } = { collect: collectAll, now: () => performance.now(), size: heapBytes }
): () => void => {
  let lowest = Infinity
  let measuredAt = -Infinity
  return () => {
    if (now() - measuredAt < measureEveryMillis) return
    const bytes = size()
    lowest = Math.min(lowest, bytes)
    if (bytes - lowest > Math.max(growthBytes, leastGrowthBytes)) {
      collect()
      lowest = size()
    }
    measuredAt = now()
  }
}
