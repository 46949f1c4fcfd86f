// Password checks are shared out between addresses, so that a flood from some of them does not keep clients of others out.
import { assert, describe, it } from "@effect/vitest"
import { Deferred, Effect, Fiber } from "effect"
import { PasswordChecks } from "../../../src/access/authentication/passwords/PasswordChecks.ts"
import { applicantOf, CurrentApplicant } from "../../../src/access/whenAdmitted.ts"
import { Counters } from "../../../src/metrics/Counters.ts"
import { checkCount } from "../../support/innerState.ts"

const limits = { hashesAtATime: 1, hashesWaiting: 8, hashesWaitingPerAddress: 6 }

const from = (address: string) => Effect.provideService(CurrentApplicant, applicantOf({ address }))

describe("password checks", () => {
  /** One check is held until `open`; the others wait behind it, and tell their address as they begin. */
  const held = Effect.gen(function* () {
    const counters = new Counters()
    const checks = new PasswordChecks(limits, counters)
    const gate = Deferred.makeUnsafe<void>()
    const order: Array<string> = []
    const come = (address: string) =>
      Effect.forkChild(from(address)(checks.run(Effect.sync(() => void order.push(address)))), {
        startImmediately: true
      })
    yield* Effect.forkChild(checks.run(Deferred.await(gate)), { startImmediately: true })
    return { checks, come, counters, open: Deferred.succeed(gate, undefined), order }
  })

  it.effect("addresses take turns: one that sends many delays its own clients alone", () =>
    Effect.gen(function* () {
      const { come, open, order } = yield* held
      const all = [
        ...yield* Effect.forEach(Array.from({ length: 5 }), () => come("10.0.0.1")),
        yield* come("10.0.0.2"),
        yield* come("10.0.0.3")
      ]
      yield* open
      yield* Fiber.joinAll(all)
      assert.deepStrictEqual(order.map((one) => one.slice(-1)).join(""), "1231111")
    }))

  it.effect("an address has its own limit; where the queue is full it gives way to others", () =>
    Effect.gen(function* () {
      const { checks, come, counters, open, order } = yield* held
      const flood = yield* Effect.forEach(Array.from({ length: 6 }), () => come("10.0.0.1"))
      assert.strictEqual(yield* Fiber.join(yield* come("10.0.0.1")), "address busy")
      const others = yield* Effect.forEach([2, 3, 4, 5, 6], (n) => come(`10.0.0.${n}`))
      assert.strictEqual(checkCount(checks), 1 + limits.hashesWaiting)
      yield* open
      const results = yield* Fiber.joinAll(flood)
      assert.deepStrictEqual(results.filter((one) => one === "busy").length, 3)
      assert.deepStrictEqual(yield* Fiber.joinAll(others), [undefined, undefined, undefined, undefined, undefined])
      assert.strictEqual(order.length, 8)
      assert.deepStrictEqual(
        [counters.password_checks_refused_total, counters.password_checks_refused_address_total],
        [4, 1]
      )
    }))

  it.effect("a client that leaves while it waits, or while its check runs, leaves no slot taken", () =>
    Effect.gen(function* () {
      const { checks, come, open } = yield* held
      const [first, second] = [yield* come("10.0.0.2"), yield* come("10.0.0.2")]
      yield* Fiber.interrupt(first)
      assert.strictEqual(checkCount(checks), 2)
      yield* open
      yield* Fiber.join(second)
      assert.strictEqual(checkCount(checks), 0)
      assert.strictEqual(yield* checks.run(Effect.succeed(7)), 7)
    }))
})
