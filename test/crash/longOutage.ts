// Shared by the tests of a long outage. They store many messages, and watch the memory of the broker meanwhile. With
// the 30 rounds of `make test-crash` these are 1,000,000 messages. STORED sets another number.
import { readFileSync } from "node:fs"
import { setTimeout as delay } from "node:timers/promises"
import type { Publisher } from "./clients.ts"

export const rounds = Number(process.env["CRASH_ROUNDS"] ?? 3)
export const stored = Number(process.env["STORED"] ?? (rounds >= 30 ? 1_000_000 : 5_000))

// vitest.config.ts turns the optimising compiler off for brokers that live for seconds. These live for minutes.
if (stored >= 100_000) delete process.env["BUN_JSC_useDFGJIT"]

/** The allowed growth of memory after the first quarter of the messages. A message in memory needs about 500 bytes. */
export const mostGrowthMegabytes = 150

/** The highest memory of a process so far. 0 on systems without /proc. */
export const peakMegabytes = (pid: number): number =>
  process.platform === "linux"
    ? Math.round(Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1]) / 1000)
    : 0

export const acknowledgedOf = (publishers: ReadonlyArray<Publisher>): number =>
  publishers.reduce((sum, { acknowledged }) => sum + acknowledged.size, 0)

export const startLoad = (publishers: ReadonlyArray<Publisher>): void => {
  for (const publisher of publishers) {
    publisher.running = true
    publisher.fill()
  }
}

export const endLoad = async (publishers: ReadonlyArray<Publisher>): Promise<void> => {
  for (const publisher of publishers) publisher.running = false
  await Promise.all(publishers.map((publisher) => publisher.idle()))
}

/** Publishes `stored` messages. Returns the memory of the broker after a quarter of them. */
export const storeAll = async (publishers: ReadonlyArray<Publisher>, pid: number): Promise<number> => {
  startLoad(publishers)
  while (acknowledgedOf(publishers) < stored / 4) await delay(20)
  const megabytes = peakMegabytes(pid)
  while (acknowledgedOf(publishers) < stored) await delay(20)
  await endLoad(publishers)
  return megabytes
}
