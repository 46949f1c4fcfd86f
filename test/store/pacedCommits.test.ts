import { describe, expect, it, onTestFinished, vi } from "vitest"
import { Scheduler } from "../../src/base/otp/Scheduler.ts"
import { Counters } from "../../src/metrics/Counters.ts"
import { Journal } from "../../src/store/Journal.ts"
import { settle } from "../base/otp/turns.ts"

const nobody = { wake: () => {} }

/** A journal that has just committed a batch. Its writer commits each batch at once. */
const setup = async (commitDelayMillis = 20) => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] })
  onTestFinished(() => void vi.useRealTimers())
  let [now, keys] = [1_000_000, 0]
  const scheduler = new Scheduler({ clock: () => now })
  const options = { scheduler, counters: new Counters(), enabled: true, maxPendingBytes: 1_000_000 }
  const journal = new Journal({ ...options, commitDelayMillis })
  let records = 0
  const park = () => journal.commits.park((changes) => records = changes.records.length)
  /** Returns the number of records that are committed after this time. */
  const after = async (millis: number) => {
    now += millis
    vi.advanceTimersByTime(millis)
    await settle(scheduler)
    const committed = records
    records = 0
    journal.commits.batchCommitted()
    park()
    return committed
  }
  const put = (bytes = 1) => journal.putRecord("test", `${keys++}`, new Uint8Array(bytes))
  const paced = (millis?: number, change: () => unknown = put) => {
    const span = journal.beginSpan()
    change()
    journal.pacing.pace(span, millis)
  }
  park()
  put()
  await after(0)
  return { journal, after, put, paced }
}

type Setup = Awaited<ReturnType<typeof setup>>

describe("paced commits", () => {
  it("paced changes share one commit, which begins commit_delay after the last", async () => {
    const { after, journal, paced } = await setup()
    paced()
    expect(await after(5)).toBe(0)
    journal.beforeBatch(() => void journal.putRecordLazily("test", "own", Uint8Array.of(1)))
    journal.pacing.announce()
    journal.pacing.wait(nobody)
    expect([await after(14), await after(1)]).toEqual([0, 2])
  })

  it("the most impatient change decides", async () => {
    const { after, paced } = await setup()
    for (const millis of [20, 5, 10]) paced(millis)
    expect([await after(4), await after(1)]).toEqual([0, 3])
  })

  it.each([["on a quiet broker", 20, 20], ["without a commit delay", 0, 0]])(
    "a change is committed at once %s",
    async (_, delay, quiet) => {
      const { after, paced } = await setup(delay)
      await after(quiet)
      paced()
      expect(await after(0)).toBe(1)
    }
  )

  it.each(Object.entries<(parts: Setup) => unknown>({
    "a change that is not paced": ({ put }) => put(),
    "a change that may not wait": ({ paced }) => paced(0),
    "a barrier": ({ journal }) => journal.barrier(),
    "a barrier among paced changes": ({ journal, paced }) => paced(20, () => journal.barrier()),
    "a waiter": ({ journal }) => journal.wait(nobody),
    "a stop": ({ journal }) => journal.commits.whenIdle(() => {}),
    "a batch that fills up": ({ paced, put }) => paced(20, () => put(500_000)),
    "a batch of very many changes": ({ paced }) => Array.from({ length: 512 }, () => paced())
  }))("%s ends the delay", async (_, act) => {
    const parts = await setup()
    parts.paced()
    expect(await parts.after(1)).toBe(0)
    act(parts)
    expect(await parts.after(0)).toBeGreaterThan(0)
  })

  it("a waiter causes no commit if nothing is paced", async () => {
    const { after, journal } = await setup()
    journal.wait(nobody)
    await after(100)
    expect(journal.committed).toBe(1)
  })
})
