// The admission queue on a simulated clock, with fleets that retry. The tests count work and admissions.
import { afterEach, assert, beforeEach, describe, it, vi } from "vitest"
import { type AdmissionLimits, AdmissionQueue, Applicant } from "../../../src/base/otp/AdmissionQueue.ts"

beforeEach(() => void vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance"] }))
afterEach(() => void vi.useRealTimers())

const limits: AdmissionLimits = { slots: 2, maxWaiting: 256, maxWaitingPerAddress: 128 }
const workMillis = 100
const maxWaitMillis = 2_500

const attempt = (queue: AdmissionQueue, applicant: Applicant, millis = workMillis) => {
  const one = { state: "waits", leave: () => {} }
  one.leave = queue.enter({
    applicant,
    begin: (finish) => {
      one.state = "runs"
      setTimeout(() => {
        one.state = "done"
        finish()
      }, millis)
    },
    refuse: (why) => one.state = why
  })
  return one
}

const from = (address: string, userName = address) => new Applicant([address, userName], maxWaitMillis)

/** A queue that knows how long its work takes. */
const measured = (given = limits): AdmissionQueue => {
  const queue = new AdmissionQueue(given)
  attempt(queue, from("first"))
  vi.advanceTimersByTime(workMillis)
  return queue
}

const statesOf = (attempts: ReadonlyArray<{ readonly state: string }>) =>
  Object.fromEntries(Map.groupBy(attempts, ({ state }) => state).entries().map(([state, all]) => [state, all.length]))

/** No result is kept here, so work is wasted if its device has timed out. */
const storm = (devices: number, timeoutMillis: number, addressOf: (device: number) => string) => {
  const queue = new AdmissionQueue(limits)
  const counts = { works: 0, admitted: 0, lastAt: 0 }
  const began = performance.now()
  const connect = (device: number): void => {
    const retry = () => void setTimeout(() => connect(device), 1_000 + device * 7_919 % 4_000)
    let hasLeft = false
    const timer = setTimeout(() => {
      hasLeft = true
      leave()
      retry()
    }, timeoutMillis)
    const leave = queue.enter({
      applicant: from(addressOf(device), `d${device}`),
      begin: (finish) =>
        void setTimeout(() => {
          counts.works++
          finish()
          if (hasLeft) return
          clearTimeout(timer)
          counts.admitted++
          counts.lastAt = performance.now() - began
        }, workMillis),
      refuse: () => {
        clearTimeout(timer)
        retry()
      }
    })
  }
  for (let device = 0; device < devices; device++) setTimeout(() => connect(device), device * 5_000 / devices)
  vi.advanceTimersByTime(devices * workMillis)
  return counts
}

describe("AdmissionQueue", () => {
  for (const timeoutMillis of [10_000, 1_000]) {
    for (const [name, addressOf] of [["own addresses", String], ["one address", () => "NAT"]] as const) {
      it(`keeps its slots busy with useful work: ${name}, clients time out after ${timeoutMillis} ms`, () => {
        const devices = 800
        const { admitted, lastAt, works } = storm(devices, timeoutMillis, addressOf)
        assert.strictEqual(admitted, devices)
        assert.isAtLeast(admitted / works, 0.9)
        assert.isAtMost(lastAt, 1.15 * devices * workMillis / limits.slots)
      })
    }
  }

  it("refuses at once what could not begin in time, and serves all others", () => {
    const queue = measured()
    const all = Array.from({ length: 100 }, (_, n) => attempt(queue, from(`${n}`)))
    assert.deepStrictEqual(statesOf(all), { runs: 2, waits: 40, busy: 58 })
    vi.advanceTimersByTime(maxWaitMillis)
    assert.deepStrictEqual(statesOf(all), { done: 42, busy: 58 })
    assert.strictEqual(vi.getTimerCount(), 0)
  })

  it("refuses waiters when their time is over, also while no work ends", () => {
    const queue = new AdmissionQueue(limits)
    const all = Array.from({ length: 5 }, (_, n) => attempt(queue, from(`${n}`), 60_000))
    const patient = attempt(queue, new Applicant(["patient"]))
    vi.advanceTimersByTime(maxWaitMillis)
    assert.deepStrictEqual(statesOf([...all, patient]), { runs: 2, busy: 3, waits: 1 })
  })

  for (
    const [name, greedy, modest] of [
      ["an address", (n) => from("greedy", `${n}`), from("modest")],
      ["a user name from many addresses", (n) => from(`${n}`, "greedy"), from("modest")],
      ["a user name behind the same address", () => from("NAT", "greedy"), from("NAT", "modest")],
      ["an address with the same user name", () => from("greedy", "fleet"), from("modest", "fleet")]
    ] satisfies Array<[string, (n: number) => Applicant, Applicant]>
  ) {
    it(`lets others in while ${name} floods it`, () => {
      const queue = measured({ ...limits, maxWaitingPerAddress: 30 })
      const flood = (start: number) => Array.from({ length: 100 }, (_, n) => attempt(queue, greedy(start + n)))
      assert.match(flood(0).at(-1)?.state ?? "", /busy/)
      const one = attempt(queue, modest)
      for (let round = 1; round <= 25; round++) {
        flood(round * 100)
        vi.advanceTimersByTime(workMillis)
      }
      assert.strictEqual(one.state, "done")
    })
  }

  it("never refuses the second request of an applicant, and serves it first", () => {
    const queue = new AdmissionQueue({ slots: 1, maxWaiting: 2 })
    const applicant = from("twice")
    attempt(queue, applicant)
    vi.advanceTimersByTime(workMillis)
    const others = Array.from({ length: 4 }, (_, n) => attempt(queue, from(`${n}`)))
    const second = attempt(queue, applicant)
    vi.advanceTimersByTime(workMillis)
    assert.deepStrictEqual([second, ...others].map(({ state }) => state), ["runs", "done", "waits", "waits", "busy"])
  })

  it("runs as much work at a time as its weights allow", () => {
    for (const [weight, expected] of [[1 / 16, 32], [2, 1]] as const) {
      const queue = new AdmissionQueue(limits)
      let begun = 0
      for (let n = 0; n < 50; n++) queue.enter({ applicant: from(`${n}`), weight, begin: () => begun++, refuse() {} })
      assert.strictEqual(begun, expected)
    }
  })

  it("serves a long queue of work that ends at once, without recursion", () => {
    const queue = new AdmissionQueue({ slots: 1, maxWaiting: Infinity })
    attempt(queue, from("first"))
    let done = 0
    const begin = (finish: () => void) => {
      finish()
      done++
    }
    for (let n = 0; n < 20_000; n++) queue.enter({ applicant: new Applicant([""]), begin, refuse() {} })
    vi.advanceTimersByTime(workMillis)
    assert.strictEqual(done, 20_000)
  })
})
