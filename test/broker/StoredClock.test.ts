// The broker's clock over several runs on one store. The test controls the true time and the error of the system clock.
import { Effect } from "effect"
import { afterEach, beforeEach, expect, it, vi } from "vitest"
import { buildDate } from "../../scripts/release/buildDate.ts"
import { AdoptedAt, restoreClock } from "../../src/app/store/StoredClock.ts"
import { fromMillis, HybridClock } from "../../src/cluster/HybridClock.ts"
import { ClusterTime } from "../../src/cluster/replicas/ClusterTime.ts"
import { Counters } from "../../src/metrics/Counters.ts"
import { Scheduler } from "../../src/base/otp/Scheduler.ts"
import { SteadyClock } from "../../src/base/otp/SteadyClock.ts"
import { type Engine, noChanges, storeFailure } from "../../src/store/Engine.ts"
import { Journal } from "../../src/store/Journal.ts"
import { openMemory } from "../../src/store/MemoryEngine.ts"
import { engineWith } from "../support/engineWith.ts"

const hour = 3_600_000
const today = Date.UTC(2031, 0, 1)
const errors = { right: 0, unset: hour - today, behind: -240 * hour, ahead: 9_000 * hour }

let elapsed: number, error: number, engine: Engine
beforeEach(() => {
  elapsed = error = 0
  vi.spyOn(Date, "now").mockImplementation(() => today + elapsed + error)
  vi.spyOn(performance, "now").mockImplementation(() => elapsed)
  const memory = Effect.runSync(Effect.scoped(openMemory))
  const highest = { session: 0, message: 0, committedAt: 0 }
  engine = engineWith(memory, { highest, commit: (changes, now) => memory.commit(changes, highest.committedAt = now) })
})
afterEach(() => {
  vi.restoreAllMocks()
  vi.unstubAllEnvs()
})

const start = (aliveAt = 0, adoptedAt?: number) => {
  const clock = new SteadyClock()
  const journal = new Journal({
    scheduler: new Scheduler({ clock, onDefect: () => {} }),
    counters: new Counters(),
    enabled: false
  })
  const stored = Effect.runSync(
    Effect.provideService(restoreClock(clock, journal, engine, aliveAt), AdoptedAt, adoptedAt)
  )
  return { clock, stored, commit: () => Effect.runSync(stored.commit(engine, noChanges)) }
}

const putRecord = (key: string, value: Buffer | null) =>
  Effect.runSync(engine.commit({ ...noChanges, records: [{ kind: "clock", key, value }] }, Date.now()))

/** "a>b" is a run with a step. Each run is killed after a commit. Returns what counts of the hour between two runs. */
const countedHours = (runs: string): ReadonlyArray<number> => {
  let stoppedAt = 0
  return runs.split(" ").map((run) => {
    const [first = "", last = first] = run.split(">")
    error = errors[first]
    const { clock, commit } = start()
    const counted = (clock.now() - stoppedAt) / hour
    elapsed += hour
    error = errors[last]
    commit()
    stoppedAt = clock.now()
    elapsed += hour
    return counted
  }).slice(1)
}

it.each([
  ["right right", [1]],
  ["right unset unset right right", [0, 0, 0, 1]],
  ["right behind behind behind right right", [0, 0, 0, 0, 1]],
  ["right unset>behind right", [0, 0]],
  ["unset right right", [0, 1]],
  ["unset>right right", [1]],
  ["right behind>right right", [0, 1]],
  ["right>behind right", [1]],
  ["right>unset right", [1]],
  ["right>ahead ahead right ahead", [1, 0, 0]],
  ["right ahead right right", [9_001, 0, 0]]
])("the runs %s count these hours of downtime: %j", (runs, hours) => expect(countedHours(runs)).toEqual(hours))

it.each([["right", 1], ["ahead", 1], ["behind", 0], ["unset", 0]])(
  "a store of an earlier release continues after a run whose clock was %s",
  (name, hours) => {
    error = errors[name]
    putRecord("behind", Buffer.from(String(error)))
    error = Math.max(0, error)
    elapsed += hour
    expect(start().clock.now()).toBe(today + hours * hour)
  }
)

it.each(["behind", "offsets"])("a step survives a failed commit, and the loss of the record %s", (key) => {
  const { commit, stored } = start()
  error = errors.ahead
  Effect.runSyncExit(stored.commit({ commit: () => Effect.fail(storeFailure("full", "no space")) }, noChanges))
  commit()
  putRecord(key, null)
  expect(start().clock.now()).toBe(today)
})

it("a difference of less than a second is no downtime", () => {
  const { commit } = start()
  error = 820
  commit()
  elapsed += hour
  expect(start().clock.now()).toBe(today + hour)
})

it("a step while the store fails is no downtime", () => {
  start().commit()
  error = errors.ahead
  const aliveAt = Date.now()
  elapsed += hour
  expect(start(aliveAt).clock.now()).toBe(today + hour)
})

it.each(["ahead", "behind"])("a machine whose clock is %s adopts a store and gives it back", (name) => {
  const log = { warning: vi.fn() }
  const hoursAfter = (clockError: number, adoptedAt?: number) => {
    elapsed += 2 * hour
    error = clockError
    const { clock, commit, stored } = start(0, adoptedAt)
    stored.reportStart(log, {})
    stored.tick(log)
    commit()
    return (clock.now() - today) / hour
  }
  start().commit()
  expect([hoursAfter(errors[name], today + hour), hoursAfter(errors[name], today + 3 * hour)]).toEqual([1, 1])
  expect([hoursAfter(0), hoursAfter(0), hoursAfter(errors[name], 0)]).toEqual([1, 3, 3])
  expect(log.warning).not.toHaveBeenCalled()
})

it("the log has each step once, and what expired in a start", () => {
  const log = { warning: vi.fn() }
  start().commit()
  elapsed += hour
  const { clock, stored } = start()
  for (const sessions of [0, 2]) stored.reportStart(log, { sessions })
  for (error of [0, -hour, -hour]) stored.tick(log)
  expect(log.warning.mock.calls.map((call) => call.slice(0, 2))).toMatchObject([
    ["expired or fell due while the broker was down", { sessions: 2, downtime_seconds: 3_600 }],
    ["the system clock was set", { seconds: -3_600 }]
  ])
  expect(clock.lastStep).toEqual({ at: today + hour, millis: -hour })
})

it.each([true, false])(
  "with a bound (%s) or without, the time of a cluster meets a timestamp far ahead",
  (isBounded) => {
    error = errors.behind
    const onRejected = vi.fn()
    const clocks = { system: Date.now, steady: () => elapsed, isBounded: () => isBounded }
    const time = new ClusterTime({ ...clocks, bus: undefined as never, onRejected, onJump() {}, onOffset() {} })
    const hybrid = new HybridClock(time.now, (millis) => time.follow(millis))
    expect(hybrid.observe(fromMillis(today))).toBe(!isBounded)
    expect(onRejected).toHaveBeenCalledTimes(Number(isBounded))
    expect(hybrid.next() > fromMillis(today)).toBe(!isBounded)
  }
)

it.each([[0, today - 24 * hour], [48, 0]])("the build date is past if the commit is %i hours ahead", (hours, date) => {
  vi.stubEnv("SOURCE_DATE_EPOCH", String((today + hours * hour) / 1000))
  expect(buildDate()).toBe(date)
})
