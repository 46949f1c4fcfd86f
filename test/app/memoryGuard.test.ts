import { assert, describe, it } from "@effect/vitest"
import { defaultSettings } from "../../src/app/settings/catalog.ts"
import { memoryLimit } from "../../src/base/platform/memoryLimit.ts"
import {
  maxSubscriptions,
  memoryGuard,
  messageCollector,
  nodeLimitsOf,
  ownMemory,
  queueMemory,
  retainWithin,
  type SumCheck
} from "../../src/broker/session/memoryGuard.ts"

const withMark = (memoryHighWatermark: number) => ({
  ...defaultSettings,
  node: { ...defaultSettings.node, memoryHighWatermark }
})

it("the garbage of messages is collected near the watermark, after growth, and not all the time", () => {
  let [now, resident] = [0, 0]
  const collected: Array<number> = []
  const collect = () => {
    collected.push(now)
    now += 10
  }
  const memory = { limit: () => 2_000, used: () => resident, mapped: () => 0, collect }
  const { check } = messageCollector(withMark(0.5), memory, () => now, () => now)
  for ([now, resident] of [[0, 500], [100, 700], [120, 800], [200, 700], [300, 800]] as const) check()
  assert.deepStrictEqual(collected, [100, 300])
})

it.each([[0, 900], [100, 800], [500, 600]])(
  "after a slow collection, the next one leaves room for %i mapped bytes below the watermark",
  (mapped, expected) => {
    let [now, used] = [0, 0]
    const collected: Array<number> = []
    const collect = () => {
      collected.push(used)
      used = 0
      now += 600
    }
    const memory = { limit: () => 2_000, used: () => used, mapped: () => mapped, collect }
    const { check } = messageCollector(withMark(0.5), memory, () => now, () => now)
    for (; collected.length < 2 && used < 2_000; used += 10, now += 100) check()
    assert.deepStrictEqual(collected, [600, expected])
  }
)

it("a collection that has waited for a core does not delay the next one", () => {
  let [cpu, waited, used] = [0, 0, 0]
  const collected: Array<number> = []
  const collect = () => {
    collected.push(used)
    used = 500
    cpu += 10
    waited += 1_000
  }
  const memory = { limit: () => 2_000, used: () => used, mapped: () => 0, collect }
  const { check } = messageCollector(withMark(0.5), memory, () => cpu + waited, () => cpu)
  for (; collected.length < 2 && used < 2_000; used += 10, cpu += 10) check()
  assert.deepStrictEqual(collected, [600, 600])
})

describe("the guard of memory", () => {
  /** A process with a watermark of 800 bytes. A collection frees `garbage`. */
  const setUp = (isSumHigh?: SumCheck) => {
    const state = { limit: 1_000, used: 850, garbage: 0, reusable: 0, pauseMillis: 1, started: 0, collected: 0 }
    let [now, stopwatch] = [0, 0]
    const memory = {
      limit: () => state.limit,
      used: () => state.used,
      reusable: () => state.reusable,
      collectSoon: () => void state.started++,
      collect: () => {
        state.used -= state.garbage
        state.garbage = 0
        state.collected++
        stopwatch += state.pauseMillis
      }
    }
    const guard = memoryGuard(0.8, memory, isSumHigh, () => stopwatch)
    const after = (seconds: number) => Array.from({ length: seconds }, () => guard(now += 1_000)).at(-1)
    return { after, state }
  }

  it("collects garbage first, and refuses clients only if memory is still high", () => {
    const { after, state } = setUp()
    assert.deepStrictEqual([after(1), state.started], ["normal", 1])
    state.used = 500
    assert.deepStrictEqual([after(1), state.started], ["normal", 1])
    state.used = 900
    assert.deepStrictEqual([after(1), after(1), after(1), state.started], ["normal", "high", "high", 2])
    state.used = 901
    assert.strictEqual(after(1), "critical")
  })

  it("ends an overload whose cause becomes garbage later, and then collects no more", () => {
    const { after, state } = setUp()
    assert.strictEqual(after(600), "high")
    state.garbage = 100
    assert.strictEqual(after(5), "normal")
    const { collected } = state
    assert.deepStrictEqual([after(600), state.collected], ["normal", collected])
  })

  it("collects a large heap for at most a hundredth of the time", () => {
    const { after, state } = setUp()
    state.pauseMillis = 2_000
    assert.deepStrictEqual([after(600), state.collected], ["high", 3])
  })

  it("does not count what the heap keeps for new objects, until it is used again or memory is critical", () => {
    const { after, state } = setUp()
    state.reusable = 300
    assert.deepStrictEqual([after(2), after(5), after(60)], ["high", "normal", "normal"])
    state.used = 950
    assert.strictEqual(after(60), "critical")
    state.used = 850
    assert.strictEqual(after(1), "normal")
    state.reusable = 10
    assert.strictEqual(after(2), "high")
  })

  it("ends an overload when the container has grown", () => {
    const { after, state } = setUp()
    assert.strictEqual(after(2), "high")
    state.limit = 2_000
    assert.strictEqual(after(1), "normal")
  })

  it("collects the garbage of a small worker too, but later", () => {
    const { after, state } = setUp((bytes) => bytes > 300)
    Object.assign(state, { used: 400, garbage: 200 })
    assert.deepStrictEqual([after(20), after(20), state.started, state.collected], ["high", "normal", 0, 1])
  })
})

describe("sessions", () => {
  const limitsAt = (mebibytes: number, maxSessions = 0, workers = 1) => {
    const settings = withMark(mebibytes * 2 ** 20 / memoryLimit())
    return nodeLimitsOf({
      ...settings,
      node: { ...settings.node, workers },
      session: { ...settings.session, maxSessions }
    })
  }

  it("are as many as memory has room for, or as the setting says", () => {
    assert.strictEqual(defaultSettings.session.maxSessions, 0)
    assert.deepInclude(limitsAt(200), { sessions: 15_473, resumedSessions: 18_567 })
    assert.strictEqual(limitsAt(10).sessions, 1_000)
    assert.deepInclude(limitsAt(200, 50_000), { sessions: 50_000, resumedSessions: 50_000 })
  })

  it("are more than a million with 53 workers in 16 GiB", () => {
    assert.isAbove(limitsAt(16_384 * 0.8, 0, 53).sessions * 53, 1_050_000)
  })
})

describe("the memory for queued messages", () => {
  const { node, queue } = defaultSettings

  it("follows the memory that there is, below the mark for new clients", () => {
    assert.closeTo(queueMemory(withMark(0.6)) / memoryLimit(), 0.2, 1e-12)
    assert.closeTo(queueMemory(withMark(0)) / memoryLimit(), 1 / 3, 1e-13)
  })

  it("is shared by the workers of a node", () => {
    assert.strictEqual(ownMemory({ ...node, workers: 4 }), memoryLimit() / 4)
    const four = { ...defaultSettings, node: { ...node, workers: 4 } }
    assert.closeTo(queueMemory(four), queueMemory(defaultSettings) / 4, 1)
  })

  it("is what the setting says", () => {
    assert.strictEqual(queueMemory({ ...defaultSettings, queue: { ...queue, maxMemoryBytes: 77 } }), 77)
  })
})

describe("retained messages", () => {
  it("take at most half of the memory below the mark, whatever the setting says", () => {
    assert.deepStrictEqual(retainWithin(withMark(0.5)), {
      ...defaultSettings.retain,
      maxMemoryBytes: memoryLimit() / 4
    })
  })
})

describe("subscriptions", () => {
  it("are as many as memory has room for, or as the setting says", () => {
    const { router } = defaultSettings
    const settings = withMark(0.5)
    assert.strictEqual(maxSubscriptions(settings), Math.floor(memoryLimit() / 4_096))
    assert.strictEqual(maxSubscriptions({ ...settings, router: { ...router, maxSubscriptions: 7 } }), 7)
  })
})
