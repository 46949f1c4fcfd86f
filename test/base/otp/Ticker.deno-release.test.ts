// The tickless timer on a virtual clock: how often it wakes, and when its deadlines fire.
import { Effect, type Fiber, References } from "effect"
import { afterEach, assert, beforeEach, describe, it, vi } from "vitest"
import { Scheduler } from "../../../src/base/otp/Scheduler.ts"
import { Ticker } from "../../../src/base/otp/Ticker.ts"

const start = 1_800_000_000_000

let fiber: Fiber.Fiber<never>
beforeEach(() => void vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date"], now: start }))
afterEach(() => {
  fiber.interruptUnsafe()
  vi.useRealTimers()
})

const pass = (millis: number) => void vi.advanceTimersByTime(millis)

/** Returns 10 ms after a quiet beat, when the ticks of the start are over. */
const quietTicker = () => {
  const state = { needsEachTick: false, pausedMillis: 0 }
  const scheduler = new Scheduler(() => Date.now() + state.pausedMillis)
  const ticker = new Ticker(scheduler, 100, 100, { clearTimeout, setTimeout })
  const ticks: Array<{ late: number; isPause: boolean }> = []
  const run = ticker.run({
    tick: (_, late, isPause) => ticks.push({ late, isPause }),
    needsEachTick: () => state.needsEachTick
  })
  fiber = Effect.runFork(Effect.provideService(run, References.MaxOpsBeforeYield, Infinity))
  pass(10_010)
  const began = scheduler.now
  const fired: Array<number> = []
  const timed = (neededIn?: number) => ({
    onTimer: () => fired.push(scheduler.now - began),
    ...(neededIn === undefined ? {} : { neededAt: began + neededIn })
  })
  const ticksIn = (millis: number): number => {
    ticks.length = 0
    pass(millis)
    return ticks.length
  }
  return { began, fired, scheduler, state, ticker, ticks, ticksIn, timed, wheel: ticker.wheel }
}

describe("Ticker", () => {
  it("a quiet node wakes every five seconds, also with deadlines that are far away", () => {
    const { began, ticksIn, timed, wheel } = quietTicker()
    for (let index = 0; index < 5_000; index++) wheel.schedule(began + 3_600_000 + index * 100, timed())
    assert.strictEqual(ticksIn(60_000), 12)
  })

  it.each([false, true])("deadlines fire on their beats; with each tick: %s", (needsEachTick) => {
    const { began, fired, state, ticksIn, timed, wheel } = quietTicker()
    state.needsEachTick = needsEachTick
    for (const millis of [-500, 290, 291, 7_000]) wheel.schedule(began + millis, timed())
    wheel.reschedule(wheel.schedule(began + 60_000, timed()), began + 1_234)
    wheel.reschedule(wheel.schedule(began + 500, timed()), began + 2_345)
    assert.strictEqual(ticksIn(10_000), needsEachTick ? 100 : 8)
    assert.deepStrictEqual(fired, [93, 293, 393, 1_293, 2_393, 7_093])
  })

  it("a timer wakes the node only when it is needed, and otherwise fires with the next tick", () => {
    const { began, fired, ticksIn, timed, wheel } = quietTicker()
    wheel.schedule(began + 1_000, timed(Infinity))
    wheel.schedule(began + 6_000, timed(8_000))
    assert.strictEqual(ticksIn(10_000), 3)
    assert.deepStrictEqual(fired, [4_993, 8_093])
  })

  it("a postponed timer that is needed earlier than before still wakes the node", () => {
    const { began, fired, timed, wheel } = quietTicker()
    const item = timed(60_000)
    const timer = wheel.schedule(began + 1_000, item)
    item.neededAt = 0
    wheel.reschedule(timer, began + 2_000)
    pass(5_000)
    assert.deepStrictEqual(fired, [2_093])
  })

  it("little work causes no tick, much work each tick, and then the node rests again", () => {
    const { scheduler, ticksIn } = quietTicker()
    const ticksWith = (workMillis: number): number => {
      let count = 0
      for (let round = 0; round < 100; round++) {
        scheduler.worked(workMillis)
        count += ticksIn(100)
      }
      return count
    }
    assert.strictEqual(ticksWith(0.3), 2)
    assert.strictEqual(ticksWith(30), 100)
    pass(5_000)
    assert.strictEqual(ticksIn(10_000), 2)
  })

  it.each([[200, false], [60_000, true]])(
    "a sleep that ends %i ms late lets the sockets be read first, and the node keeps ticking",
    (millis, isPause) => {
      const { began, fired, state, ticks, ticksIn, timed, wheel } = quietTicker()
      wheel.schedule(began + 3_000, timed())
      state.pausedMillis = millis
      assert.strictEqual(ticksIn(3_150), 0)
      assert.strictEqual(ticksIn(50), 1)
      assert.approximately(ticks[0]?.late ?? 0, millis, 5)
      assert.strictEqual(ticks[0]?.isPause, isPause)
      assert.lengthOf(fired, 1)
      assert.strictEqual(ticksIn(1_000), 10)
    }
  )
})
