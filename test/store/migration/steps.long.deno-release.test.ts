// A member of a cluster migrates its store while it commits and reads. Random histories with restarts, before and
// between the steps, leave the same content as in the memory engine. CRASH_ROUNDS sets their number.
import { assert } from "@effect/vitest"
import { Deferred, Effect } from "effect"
import { openMemory } from "../../../src/store/MemoryEngine.ts"
import { Random } from "../../mqtt/generators.ts"
import { createFormat3, keepingFormat3, withHiddenValues } from "../../support/formats/format3.ts"
import { hasManySeeds } from "../../support/manySeeds.ts"
import { openForTest } from "../../support/openForTest.ts"
import { assertMigratedContent, storeContent } from "../../support/storeContent.ts"
import { RandomBatches } from "../modelBatches.ts"
import { bytes, numbers, queued, session, subscription } from "../rows.ts"
import { type TestStore, withPostgres } from "../TestStore.ts"

const { inBoth } = withPostgres()
const seeds = Number(process.env["CRASH_ROUNDS"] ?? (hasManySeeds ? 8 : 2))

/** Format 3 has this user in another shape. */
const disabledUser = (key: string, now: number) => ({
  kind: "user",
  key,
  value: bytes(JSON.stringify({ password: `${now}`, superuser: false, scram: {}, disabled: true }))
})

function* history(store: TestStore, random: Random) {
  const batches = new RandomBatches(random)
  const model = yield* openMemory
  let expected = yield* storeContent(model)
  let now = 1_700_000_000_000
  const open = Effect.suspend(() => {
    batches.restart(expected)
    return keepingFormat3(openForTest(store.location, random))
  })
  const compare = (reader) =>
    Effect.map(storeContent(reader, random.one([20, 500])), (found) => assertMigratedContent(found, expected))
  const work = Effect.fnUntraced(function* (engine) {
    const drawn = batches.next(expected, ++now)
    const batch = { ...drawn, records: [...drawn.records, disabledUser(`user ${random.below(30)}`, now)] }
    yield* model.commit(batch, now)
    expected = yield* storeContent(model)
    yield* engine.commit(batch, now)
    if (random.chance(4)) yield* engine.tidy
    if (random.chance(12)) yield* compare(engine)
  })

  yield* createFormat3(store.location)
  yield* Effect.scoped(Effect.flatMap(open, (engine) => Effect.repeat(work(engine), { times: 25 })))
  assert.strictEqual(store.version, 3)

  for (const stepsUntilRestart of [1 + random.below(10), 1 + random.below(80), Infinity]) {
    yield* Effect.scoped(Effect.gen(function* () {
      const engine = yield* open
      const { migration } = engine
      if (migration === undefined) return
      // These rows are still in the log when the version changes.
      yield* work(engine)
      yield* Effect.all([migration.begin, work(engine)], { concurrency: 2 })
      assert.strictEqual(store.version, 4003)
      const restart = yield* Deferred.make<void>()
      let steps = 0
      const between = Effect.suspend(() => {
        if (++steps === stepsUntilRestart) return Effect.andThen(Deferred.succeed(restart, undefined), Effect.never)
        return random.chance(steps < 40 ? 4 : 30) ? Effect.orDie(work(engine)) : Effect.void
      })
      yield* Effect.raceFirst(migration.finish(between), Deferred.await(restart))
      yield* compare(engine)
    }))
    yield* Effect.scoped(Effect.flatMap(store.read, compare))
  }
  // The readers of format 4 unpack nothing, so the last comparison has shown that no hidden value is left.
  assert.strictEqual(store.version, 4)
}

for (let seed = 0; seed < seeds; seed++) {
  inBoth(`commits and reads between the steps, seed ${seed}`, (store) => history(store, new Random(seed)))
}

inBoth("a log with more sessions, deliveries and shared messages than a step reads", function* (store) {
  const sessions = numbers(1_100).map((number) => session(number))
  const batch = withHiddenValues({
    ...queued(numbers(6_000), (number) => number % 20 === 0 ? [2, 3] : [number < 4_900 ? 1 : number - 4_899], 600),
    sessions,
    subscriptions: sessions.map((row) => subscription(row.session, "a/#"))
  })
  const model = yield* openMemory
  yield* model.commit(batch, 1)
  yield* createFormat3(store.location)
  const engine = yield* keepingFormat3(store.open())
  yield* engine.commit(batch, 1)
  yield* engine.migration.begin
  yield* engine.migration.finish(Effect.void)
  assert.strictEqual(store.version, 4)
  assertMigratedContent(yield* storeContent(engine), yield* storeContent(model))
})
