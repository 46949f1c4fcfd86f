// The pool by itself, with connections of the test's: bounds, the breaker, one more try on a new connection, who leaves
// before the response.
import { assert, describe, it } from "@effect/vitest"
import { Deferred, Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { backendFailure } from "../../../src/access/backends/Backend.ts"
import { BackendPool, type DatabaseConnection, type PoolSettings } from "../../../src/access/backends/ConnectionPool.ts"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { host, pooled } from "./backendLog.ts"

const away = backendFailure("away", "db: gone")
const refused = backendFailure("refused", "db: no such table")

/** A database that is there or not. */
class Database {
  there = true
  opened = 0
  ended = 0
  now = 0
  readonly host = host(() => this.now)

  pool(settings: Partial<PoolSettings> = {}): BackendPool<DatabaseConnection & { readonly number: number }> {
    return new BackendPool({
      name: "db",
      settings: { ...defaultSettings.auth_redis, ...pooled, ...settings },
      host: this.host,
      open: Effect.suspend(() => {
        if (!this.there) return Effect.fail(away)
        const number = ++this.opened
        return Effect.acquireRelease(
          Effect.succeed({ number, isOpen: () => true }),
          () => Effect.sync(() => void this.ended++)
        )
      })
    })
  }
}

const kindOf = <A>(effect: Effect.Effect<A, { readonly kind: string }>) =>
  Effect.match(effect, { onFailure: ({ kind }) => kind, onSuccess: () => "response" })

describe("BackendPool", () => {
  it.effect("a connection is used again; at most poolSize of them, the rest wait, and more than maxWaiting are refused", () =>
    Effect.gen(function* () {
      const database = new Database()
      const pool = database.pool({ poolSize: 2, maxWaiting: 3 })
      yield* pool.use(() => Effect.void)
      yield* pool.use(() => Effect.void)
      assert.strictEqual(database.opened, 1)
      const gate = yield* Deferred.make<void>()
      const asking = () => Effect.forkChild(kindOf(pool.use(() => Deferred.await(gate))))
      const fibers = [yield* asking(), yield* asking()]
      yield* Effect.yieldNow
      for (let i = 0; i < 3; i++) fibers.push(yield* asking())
      yield* Effect.yieldNow
      assert.strictEqual(yield* kindOf(pool.use(() => Effect.void)), "busy")
      yield* Deferred.succeed(gate, undefined)
      assert.deepStrictEqual(yield* Effect.forEach(fibers, Fiber.join), Array(5).fill("response"))
      assert.strictEqual(database.opened, 2)
    }))

  it.effect("what takes too long is away, and its connection is ended", () =>
    Effect.gen(function* () {
      const database = new Database()
      const pool = database.pool({ poolSize: 1, timeoutMillis: 1_000 })
      const slow = yield* Effect.forkChild(Effect.flip(pool.use(() => Effect.never)))
      yield* TestClock.adjust(1_000)
      assert.deepStrictEqual(yield* Fiber.join(slow), backendFailure("away", "db: no response in 1000 ms"))
      assert.strictEqual(database.ended, 1)
    }))

  it.effect("after breakerFailures it is not asked for a while, then once; one line out, one line in", () =>
    Effect.gen(function* () {
      const database = new Database()
      const pool = database.pool()
      database.there = false
      for (let i = 0; i < 5; i++) assert.strictEqual(yield* kindOf(pool.use(() => Effect.void)), "away")
      database.there = true
      assert.strictEqual(yield* kindOf(pool.use(() => Effect.void)), "away", "not asked yet")
      assert.strictEqual(database.opened, 0)
      database.there = false
      database.now = 10_000
      yield* kindOf(pool.use(() => Effect.void))
      database.there = true
      assert.strictEqual(yield* kindOf(pool.use(() => Effect.void)), "away", "that try failed")
      database.now = 20_000
      assert.strictEqual(yield* kindOf(pool.use(() => Effect.void)), "response")
      assert.strictEqual(yield* kindOf(pool.use(() => Effect.void)), "response")
      assert.deepStrictEqual(database.host.lines, [
        "warning back end does not respond, requests stop for a while: db: gone",
        "info back end responds again: db"
      ])
    }))

  it.effect("what the database refuses opens no breaker and ends no connection", () =>
    Effect.gen(function* () {
      const database = new Database()
      const pool = database.pool()
      for (let i = 0; i < 10; i++) assert.strictEqual(yield* kindOf(pool.use(() => Effect.fail(refused))), "refused")
      assert.strictEqual(yield* kindOf(pool.use(() => Effect.void)), "response")
      assert.strictEqual(database.opened, 1)
      assert.deepStrictEqual(database.host.lines, [])
    }))

  it.effect("a connection that had gone meanwhile: the request is asked once more on a new one, and only once", () =>
    Effect.gen(function* () {
      const database = new Database()
      const pool = database.pool()
      yield* pool.use(() => Effect.void)
      const numbers: Array<number> = []
      yield* pool.use(({ number }) => {
        numbers.push(number)
        return number === 1 ? Effect.fail(away) : Effect.void
      })
      assert.deepStrictEqual(numbers, [1, 2])
      let asked = 0
      const response = yield* kindOf(pool.use(() => {
        asked++
        return Effect.fail(away)
      }))
      assert.deepStrictEqual([response, asked, database.opened, database.ended], ["away", 2, 3, 3])
    }))

  it.effect("a silent kept connection: a new one responds, but a database that is always slow is asked once", () =>
    Effect.gen(function* () {
      const database = new Database()
      const pool = database.pool({ timeoutMillis: 5_000 })
      yield* pool.use(() => Effect.void)
      let asked = 0
      const ask = Effect.fnUntraced(function* (work: (number: number) => Effect.Effect<void>) {
        const fiber = yield* Effect.forkChild(pool.use(({ number }) => (asked++, Effect.as(work(number), number))))
        yield* TestClock.adjust(4_999)
        return yield* Fiber.join(fiber)
      })
      assert.strictEqual(yield* ask((number) => number === 1 ? Effect.never : Effect.void), 2)
      assert.deepStrictEqual([asked, database.ended], [2, 1])
      assert.strictEqual(yield* ask(() => Effect.sleep(3_000)), 2)
      asked = 0
      yield* ask(() => Effect.sleep(3_000))
      assert.strictEqual(asked, 1)
    }))

  it.effect("who leaves before the response costs no connection", () =>
    Effect.gen(function* () {
      const database = new Database()
      const pool = database.pool({ poolSize: 1 })
      const begun = yield* Deferred.make<void>()
      const gate = yield* Deferred.make<void>()
      const leaving = yield* Effect.forkChild(
        pool.use(() => Effect.andThen(Deferred.succeed(begun, undefined), Deferred.await(gate)))
      )
      yield* Deferred.await(begun)
      yield* Fiber.interrupt(leaving)
      yield* Deferred.succeed(gate, undefined)
      assert.strictEqual(yield* pool.use(({ number }) => Effect.succeed(number)), 1)
      assert.strictEqual(database.ended, 0)
    }))

  it.effect("closed, it ends its connections, those in use with their response", () =>
    Effect.gen(function* () {
      const database = new Database()
      const pool = database.pool()
      const gate = yield* Deferred.make<void>()
      yield* pool.use(() => Effect.void)
      const held = yield* Effect.forkChild(pool.use(() => Deferred.await(gate)))
      yield* Effect.yieldNow
      yield* pool.close
      assert.strictEqual(yield* kindOf(pool.use(() => Effect.void)), "away")
      yield* Deferred.succeed(gate, undefined)
      yield* Fiber.join(held)
      assert.strictEqual(database.ended, database.opened)
    }))
})
