// Long work of the control plane goes on in many turns, each with a bounded number of steps.
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { inSlices, stepsPerSlice, type Work } from "../../../src/base/otp/inSlices.ts"
import type { Task } from "../../../src/base/otp/Scheduler.ts"

/** Runs its tasks only when the test says so. */
const byHand = () => {
  const tasks: Array<Task> = []
  return { tasks, enqueueLast: (task: Task) => void tasks.push(task) }
}

describe("inSlices", () => {
  it("ends each slice when its steps cost the limit, and returns the result of the last one", async () => {
    let spent = 0
    const work = function* (): Work<string> {
      for (let step = 0; step < 10_000; step++) {
        spent += 3
        yield 3
      }
      return "done"
    }
    const scheduler = byHand()
    const running = Effect.runPromise(inSlices(scheduler, work))
    let slices = 0
    while (scheduler.tasks.length > 0) {
      const before = spent
      scheduler.tasks.shift()?.run()
      assert.isAtMost(spent - before, stepsPerSlice + 3)
      slices++
    }
    assert.strictEqual(await running, "done")
    assert.strictEqual(slices, Math.ceil(30_000 / (stepsPerSlice + 1)))
  })

  it("stops if the caller is interrupted, and reports an error of the work", async () => {
    const scheduler = byHand()
    let steps = 0
    const endless = function* (): Work<never> {
      for (;;) yield ++steps > 0 ? 1_000 : 0
    }
    const fiber = Effect.runFork(inSlices(scheduler, endless))
    scheduler.tasks.shift()?.run()
    const before = steps
    await Effect.runPromise(Fiber.interrupt(fiber))
    scheduler.tasks.shift()?.run()
    assert.strictEqual(steps, before)
    assert.lengthOf(scheduler.tasks, 0)
    const failing = Effect.runPromise(inSlices(scheduler, function* (): Work<never> {
      yield 1
      throw new Error("broken")
    }))
    scheduler.tasks.shift()?.run()
    assert.match(String(await failing.catch((error) => error)), /broken/)
  })
})
