// Space comes back: the size of a store follows its live data, whatever has passed through it.
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import type { Engine } from "../../src/store/Engine.ts"
import { defaultLimits } from "../../src/store/log/limits.ts"
import { highWatermarkOf } from "../../src/store/Space.ts"
import { openSqlite } from "../../src/store/sqlite/SqliteEngine.ts"
import { PostgresServer } from "../support/PostgresServer.ts"
import { changes, message, numbers, packetOf, queued, session } from "./rows.ts"
import { inSqlite, withPostgres } from "./TestStore.ts"

// An open transaction in any database of a shared server would make VACUUM FULL keep the deleted rows.
const { inBoth } = withPostgres(() => PostgresServer.start())

/** A short log makes the constant part of the size small. */
const limits = { tailBytes: 256 * 1024, stepBytes: 128 * 1024 }
const constantBytes = 512 * 1024

const tidyUp = Effect.fnUntraced(function* (engine: Engine, afterStep: () => void = () => {}) {
  for (let steps = 0, more = true; more; afterStep()) {
    more = yield* engine.tidy
    assert.isBelow(++steps, 1_000, "the clean-up does not end")
  }
})

const addSessions = (engine: Engine, count: number) =>
  engine.commit(changes({ sessions: numbers(count).map((number) => session(number)) }), 1)

inSqlite("a commit in a full store waits only until there is room again", function* ({ folder: { file } }) {
  const maxBytes = 2 * 1024 * 1024
  const watermark = highWatermarkOf(maxBytes)
  const options = { file, maxBytes, log: () => {}, limits: { ...defaultLimits, ...limits } }
  const engine = yield* openSqlite({ ...options, durability: "process" })
  yield* addSessions(engine, 10)
  for (let first = 1; engine.usedBytes < maxBytes; first += 500) {
    yield* engine.commit(queued(numbers(500, first), () => numbers(10), 10), 1)
  }
  yield* engine.commit(changes({ sessionsEnded: numbers(10) }), 1)
  assert.isBelow(engine.usedBytes, watermark)
  assert.isAbove(engine.usedBytes, watermark / 2)
  yield* tidyUp(engine)
  assert.isBelow(engine.usedBytes, constantBytes)
})

describe("a sleeping client with one old message", () => {
  for (const [kind, receivers] of [["its own", [1]], ["a shared", [1, 2, 3]]] as const) {
    inBoth(`${kind} message does not hold later traffic`, function* (store) {
      const engine = yield* store.open(limits)
      yield* addSessions(engine, 3)
      // The old message is in the middle of a batch. Each batch is acknowledged when it has reached the chunks.
      const batches = numbers(60, 0).map((round) =>
        queued(numbers(100, 1 + 100 * round), (number) => number === 50 ? receivers : number % 2 ? [2] : [2, 3], 1_000)
      )
      const sizes: Array<number> = []
      for (const [round, batch] of batches.entries()) {
        const deliveriesDone = batches[round - 5]?.deliveries.filter((row) => row.session !== 1) ?? []
        yield* engine.commit({ ...batch, deliveriesDone }, 1)
        // SQLite's file gets new pages only at a checkpoint, but the engine counts them at once.
        if (round % 20 === 19) sizes.push(Math.max(store.size(), (yield* engine.stats).bytes))
      }
      const [early = 0, , late = 0] = sizes
      assert.isBelow(late, early + constantBytes, "4 MB of traffic have passed in between")

      yield* engine.commit(changes({ sessionsEnded: [2, 3] }), 1)
      yield* tidyUp(engine)
      assert.isBelow(store.size(), constantBytes)
      const left = yield* engine.readDeliveries(1, 0, 10)
      assert.deepStrictEqual(left.map(({ stored }) => stored.packet), [packetOf(50, 1_000)])
    })
  }
})

describe("a store at rest has at most twice its live data and a constant", () => {
  const live = 3_000_000
  /** The names that a delivery needs count as live data too. */
  const countOf = (size: number) => Math.floor(live / (size + "publisher".length + "a/#".length) / 100) * 100

  for (const size of [64, 1_100, 2_100, 5_000]) {
    inBoth(`queued messages of ${size} bytes, also when two of three are acknowledged`, function* (store) {
      const engine = yield* store.open(limits)
      yield* addSessions(engine, 10)
      const batches = numbers(10, 0).map((at) => {
        const count = countOf(size) / 10
        return queued(numbers(count, 1 + at * count), (number) => [1 + number % 10], size)
      })
      for (const batch of batches) yield* engine.commit(batch, 1)
      yield* tidyUp(engine)
      assert.isBelow(store.size(), 2 * live + constantBytes)

      for (const { deliveries } of batches) {
        yield* engine.commit(changes({ deliveriesDone: deliveries.filter(({ sequence }) => sequence % 3 !== 0) }), 1)
      }
      yield* tidyUp(engine)
      assert.isBelow(store.size(), 2 * live / 3 + constantBytes)
      assert.strictEqual((yield* engine.stats).deliveries, Math.floor(countOf(size) / 3))
    })

    inBoth(`retained messages of ${size} bytes, each written twice`, function* (store) {
      const engine = yield* store.open(limits)
      const count = Math.min(countOf(size), 2_000)
      for (const first of [1, 1 + count / 2, 1, 1 + count / 2]) {
        const retained = numbers(count / 2, first).map((number) => ({
          topic: `state/${number}`,
          message: message(0, { packet: packetOf(number, size) })
        }))
        yield* engine.commit(changes({ retained }), 1)
      }
      yield* tidyUp(engine)
      assert.isBelow(store.size(), 2 * count * size + constantBytes)
      assert.strictEqual((yield* engine.stats).retained, count)
    })
  }
})

inSqlite("returns the space of ended sessions in steps of 1 MiB", function* (store) {
  const engine = yield* store.open()
  yield* addSessions(engine, 20)
  for (const number of numbers(20)) yield* engine.commit(queued(numbers(200, 200 * number), () => [number], 4_000), 1)
  yield* tidyUp(engine)
  const full = store.size()
  assert.isAbove(full, 16_000_000)
  yield* engine.commit(changes({ sessionsEnded: numbers(19, 2) }), 2)
  const sizes = [full]
  yield* tidyUp(engine, () => sizes.push(store.size()))
  // One more page says where the others were.
  for (const [at, size] of sizes.slice(1).entries()) assert.isAtMost((sizes[at] ?? 0) - size, (256 + 1) * 4096)
  assert.isBelow(store.size(), full / 10)
  assert.lengthOf(yield* engine.readDeliveries(1, 0, 1_000), 200)
})
