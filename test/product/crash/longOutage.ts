// Shared by the tests of a long outage. They store many messages, and watch the memory of the broker meanwhile. With
// the 30 rounds of `make test-crash` these are 1,000,000 messages. STORED sets another number.
import { setTimeout as delay } from "node:timers/promises"
import { beforeAll } from "vitest"
import type { Publisher, Subscriber } from "./clients.ts"

export const rounds = Number(process.env["CRASH_ROUNDS"] ?? 3)
/** A queue leaves the memory at 50,000 messages, and a rule has 8,000 more in flight. Fewer would show nothing. */
export const stored = Number(process.env["STORED"] ?? (rounds >= 30 ? 1_000_000 : 60_000))
export const isLongRun = stored >= 100_000

/** vitest.config.ts turns this compiler off for brokers that do little. Under load it pays off within seconds. */
export const useOptimizingCompiler = (): void =>
  beforeAll(() => {
    const before = process.env["BUN_JSC_useDFGJIT"]
    process.env["BUN_JSC_useDFGJIT"] = "1"
    return () => void (process.env["BUN_JSC_useDFGJIT"] = before)
  })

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

export const gatherAcks = (...clients: ReadonlyArray<Publisher | Subscriber>): void => {
  for (const { client } of clients) if (client !== undefined) client.gathers = true
}

export const storeAll = async (publishers: ReadonlyArray<Publisher>, count = stored): Promise<void> => {
  gatherAcks(...publishers)
  startLoad(publishers)
  while (acknowledgedOf(publishers) < count) await delay(20)
  await endLoad(publishers)
}
