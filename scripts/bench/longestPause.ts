// Measures the pauses of a broker that runs in this process, for scrapeTime.ts, listTime.ts and dashboard.ts. Time in
// which the thread waits for a processor does not count.
// With BUN_JSC_useGC=0, Bun collects no garbage. These scripts then show the broker's own pauses, and need a few GB.
import { setImmediate as nextRound } from "node:timers/promises"
import { waitedBy } from "./loopDelay.ts"

const waited = waitedBy()

/** Returns a time in ms that stands still while the thread waits for a processor. */
export const ownTime = (): number => {
  for (;;) {
    const before = waited()
    const now = performance.now()
    // The thread may have lost its processor between the two clocks.
    if (waited() === before) return now - before
  }
}

/** Returns the longest round of the event loop until `done` resolves, in ms. */
export const longestPause = async (done: Promise<unknown>): Promise<number> => {
  let isOver = false
  void done.finally(() => (isOver = true))
  let longest = 0
  for (let before = ownTime(); !isOver;) {
    await nextRound()
    const now = ownTime()
    longest = Math.max(longest, now - before)
    before = now
  }
  return longest
}
