// Children of a supervisor start, crash, end and are terminated at random. Some need time to end, and some crash at
// their start.
import { Effect, Exit, Fiber, Scope } from "effect"
import { TestClock } from "effect/testing"
import { Supervisor } from "../../../src/base/otp/Supervisor.ts"
import { fiberHistory, othersRun } from "../../product/property/histories.ts"
import { rule, same } from "../../support/invariants/rule.ts"

fiberHistory("a child has one life at a time, and none outlasts the supervisor", function* (random) {
  const scope = yield* Scope.make()
  const supervisor = yield* Supervisor.make({
    name: "random",
    intensity: { times: random.one([3, 1_000]), withinMillis: 100 },
    backoff: { firstMillis: 5, maxMillis: 20, jitter: 0 },
    shutdown: random.one(["one-by-one", "together"])
  }).pipe(Scope.provide(scope))
  // A parent starts the supervisor again when it has given up.
  yield* Effect.forkDetach(Effect.forever(Effect.andThen(Effect.flip(supervisor.run), Effect.sleep(5))))
  const [lives, permanent] = [new Set(), new Set()]
  const isAlive = (id) => [...lives].some((life) => life.id === id)
  let [secondLives, isCalm] = [0, false]
  const lifeOf = (id) =>
    Effect.suspend(() => {
      if (isAlive(id)) secondLives++
      if (!isCalm && random.chance(10)) return Effect.fail("at the start")
      const life = { id }
      lives.add(life)
      const ending = random.chance(3) ? Effect.sleep(1 + random.below(20)) : Effect.void
      return Effect.callback((resume) => void (life.end = resume)).pipe(
        Effect.ensuring(Effect.map(ending, () => lives.delete(life)))
      )
    })
  return {
    *step() {
      const id = random.one(["a", "b", "c", "d"])
      if (!supervisor.has(id)) {
        const restart = random.one(["permanent", "permanent", "transient", "temporary"])
        const isStarted = supervisor.startChild({ id, kind: "worker", restart, start: lifeOf(id) })
        if (isStarted && restart === "permanent") permanent.add(id)
      } else if (random.chance(4)) {
        permanent.delete(id)
        yield* Effect.forkDetach(supervisor.terminateChild(id))
      } else if (random.chance(2)) random.one([...lives])?.end(random.one([Effect.void, Effect.fail("a crash")]))
      else yield* TestClock.adjust(random.below(20))
      yield* othersRun
      same(secondLives, 0, "the number of second lives")
      rule([...lives].every((life) => supervisor.has(life.id)), "the supervisor knows each living child")
    },
    *end() {
      if (random.chance(2)) {
        isCalm = true
        yield* TestClock.adjust(1_000)
        rule([...permanent].every(isAlive), "each permanent child comes back")
      }
      const closing = yield* Effect.forkChild(Effect.map(Scope.close(scope, Exit.void), () => lives.size))
      yield* othersRun
      yield* TestClock.adjust(1_000)
      same(yield* Fiber.join(closing), 0, "the number of lives at the end")
      same(lives.size, 0, "the number of lives after the end")
    }
  }
}, { seeds: 300, steps: 30 })
