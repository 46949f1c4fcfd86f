// The layout of a store that appends: its log is bounded, a message is stored once, a session reads only its own
// chunks, and damage costs only the records that it hits.
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import type { Engine } from "../../src/store/Engine.ts"
import { run } from "../cli/EmqttdProcess.ts"
import { deliveriesOf } from "../support/storeContent.ts"
import { changes, numbers, packetOf, queued, session, subscription } from "./rows.ts"
import { type TestStore, withPostgres } from "./TestStore.ts"

const { inBoth, inPostgres } = withPostgres()

const sessions = (count: number) => changes({ sessions: numbers(count).map((number) => session(number)) })

const sequencesOf = (store: Parameters<typeof deliveriesOf>[0], number: number) =>
  Effect.map(deliveriesOf(store, number, 100), (rows) => rows.map(({ sequence }) => sequence))

const bytesIn = (store: TestStore, table: string) => Number(store.sql(`SELECT sum(length(body)) FROM ${table}`))

/** Commits these batches and leaves them in the tables, because a start empties the log. */
const fill = Effect.fnUntraced(
  function* (store: TestStore, ...batches: ReadonlyArray<Parameters<Engine["commit"]>[0]>) {
    yield* store.crashAfter((engine) => Effect.forEach(batches, (batch) => engine.commit(batch, 1)))
    yield* Effect.scoped(store.open())
    assert.strictEqual(store.count("log"), 0)
  }
)

const check = (store: TestStore) => Effect.promise(() => run(["store", "check", ...store.args]))

inBoth("a large record replaces earlier changes of its key, also after a crash", function* (store) {
  const put = (key: string, value: Uint8Array | null) => changes({ records: [{ kind: "k", key, value }] })
  const [small, large] = [new Uint8Array(3).fill(1), new Uint8Array(20_000).fill(2)]
  const batches = [put("a", small), put("a", large), put("b", null), put("b", large), put("c", large), put("c", null)]
  yield* store.crashAfter((engine) => Effect.forEach(batches, (batch) => engine.commit(batch, 1)))
  if (store.engine === "sqlite") assert.isBelow(bytesIn(store, "log"), 1_000)
  const rows = yield* (yield* store.open()).readRecords("k", "", 10)
  assert.deepStrictEqual(rows.map(({ key, value }) => [key, [...value]]), [["a", [...large]], ["b", [...large]]])
})

inBoth("large records that replace each other do not pile up", function* (store) {
  const engine = yield* store.open({ tailBytes: 200_000 })
  for (const number of numbers(100)) {
    const records = [
      { kind: "k", key: `${number}`, value: new Uint8Array(20_000) },
      { kind: "k", key: `${number - 1}`, value: null }
    ]
    yield* engine.commit(changes({ records }), 1)
  }
  assert.isBelow(store.count("record"), 25)
})

inBoth("the log stays bounded under a load that never pauses", function* (store) {
  const limits = { tailBytes: 200_000, stepBytes: 20_000 }
  const engine = yield* store.open(limits)
  yield* engine.commit(sessions(50), 1)
  for (const round of numbers(100, 0)) {
    yield* engine.commit(queued(numbers(50, 1 + 50 * round), (number) => [1 + number % 50], 500), 1)
    if (round % 9 === 0) assert.isBelow(bytesIn(store, "log"), 2 * limits.tailBytes)
  }
  assert.strictEqual((yield* engine.stats).deliveries, 5_000)
})

inBoth("a message for many sessions is stored once, and ends with its last delivery", function* (store) {
  yield* store.crashAfter((engine) =>
    engine.commit({ ...queued([1], () => numbers(200), 3_000), sessions: sessions(200).sessions }, 1)
  )
  assert.isBelow(bytesIn(store, "log"), 3_000 + 200 * 100)
  const engine = yield* store.open()
  assert.isBelow(bytesIn(store, "queue") + bytesIn(store, "shared_message"), 3_000 + 200 * 30)
  for (const [ended, messages] of [[numbers(199), 1], [[200], 0]] as const) {
    assert.deepStrictEqual((yield* engine.readDeliveries(200, 0, 10))[0]?.stored.packet, packetOf(1, 3_000))
    yield* engine.commit(changes({ deliveriesDone: ended.map((number) => ({ session: number, sequence: 1 })) }), 1)
    while (yield* engine.tidy) continue
    assert.strictEqual(store.count("shared_message"), messages)
  }
})

inBoth("a large message for many sessions does not cost a step of the checkpoint for each of them", function* (store) {
  const engine = yield* store.open({ tailBytes: 100_000, stepBytes: 50_000 })
  yield* engine.commit({ ...queued([1], () => numbers(200), 60_000), sessions: sessions(200).sessions }, 1)
  yield* engine.commit(sessions(1), 1)
  let steps = 0
  while (yield* engine.tidy) steps++
  assert.strictEqual(store.count("queue"), 200)
  assert.isBelow(steps, 20)
})

inPostgres(
  "the checkpoint of a message for very many sessions has short steps, as it runs on the event loop",
  function* (store) {
    const engine = yield* store.open()
    yield* engine.commit(queued([1], () => numbers(20_000)), 1)
    yield* engine.tidy
    assert.isBelow(store.count("queue"), 5_000)
    while (yield* engine.tidy) continue
    assert.strictEqual(store.count("queue"), 20_000)
  }
)

inBoth("a start and a session with 10 messages read no chunk of other sessions", function* (store) {
  yield* fill(store, sessions(3), queued(numbers(5_000), (number) => [number % 500 === 0 ? 2 : 1 + number % 2 * 2]))
  // The log would name any of these chunks that is read.
  store.sql("UPDATE queue SET body = substr(body, 2) WHERE session <> 2")
  const engine = yield* store.open()
  assert.deepStrictEqual((yield* engine.readSessions(0, 10)).map(({ pending }) => pending), [2_490, 10, 2_500])
  assert.deepStrictEqual(yield* sequencesOf(engine, 2), numbers(10).map((number) => 500 * number))
  assert.isEmpty(store.damaged)
  yield* engine.readDeliveries(1, 0, 1)
  assert.isNotEmpty(store.damaged)
})

describe("damage", () => {
  inBoth("in the log after a crash costs one record, and the log and `store check` name it", function* (store) {
    yield* store.crashAfter((engine) =>
      Effect.forEach(
        [sessions(1), queued([1, 2, 3], () => [1]), queued([4], () => [1])],
        (batch) => engine.commit(batch, 1)
      )
    )
    store.spoil("log", "packet-2-")
    const { code, stderr } = yield* check(store)
    assert.strictEqual(code, 74)
    assert.match(stderr, /^emqttd: .*: damaged row: log 2\n$/)
    const engine = yield* store.open()
    assert.deepStrictEqual(yield* sequencesOf(engine, 1), [1, 3, 4])
    assert.deepStrictEqual(store.damaged, ["log 2"])
    if (store.engine === "sqlite") assert.strictEqual(store.count("damaged WHERE from_table = 'log'"), 1)
  })

  inBoth("in deliveries of shared messages does not keep these messages for ever", function* (store) {
    // Session 2 has more chunks than one step counts.
    const batches = [sessions(3), queued([1, 2], () => [1, 2]), queued(numbers(100, 3), () => [2, 3])]
    yield* store.crashAfter((engine) => Effect.forEach(batches, (batch) => engine.commit(batch, 1)))
    yield* Effect.scoped(store.open({ chunkBytes: 1, smallChunkBytes: 1 }))
    assert.strictEqual(store.count("queue WHERE session = 2"), 102)
    store.sql("UPDATE queue SET body = substr(body, 2) WHERE session = 1 OR (session = 2 AND first = 1)")
    const engine = yield* store.open()
    const finish = Effect.fnUntraced(function* (number: number) {
      const deliveriesDone = (yield* sequencesOf(engine, number)).map((sequence) => ({ session: number, sequence }))
      yield* engine.commit(changes({ deliveriesDone }), 1)
      while (yield* engine.tidy) continue
      return [deliveriesDone.length, store.count("shared_message")]
    })
    assert.deepStrictEqual(yield* finish(1), [0, 101])
    assert.deepStrictEqual(yield* finish(3), [100, 101])
    assert.deepStrictEqual(yield* finish(2), [101, 0])
  })

  inBoth("in the record of a new session leaves none of its rows behind", function* (store) {
    yield* fill(store, sessions(1))
    yield* store.crashAfter((engine) =>
      engine.commit({
        ...queued([1], () => [1, 2, 3]),
        sessions: [session(2), session(3)],
        subscriptions: numbers(3).map((number) => subscription(number, "a/#"))
      }, 1)
    )
    store.spoil("log", "client-2")
    const engine = yield* store.open()
    assert.deepStrictEqual((yield* engine.readSessions(0, 10)).map(({ pending, row }) => [row.session, pending]), [[
      1,
      1
    ], [
      3,
      1
    ]])
    assert.deepStrictEqual(["subscription", "queue"].map((table) => store.count(table)), [2, 2])
    assert.lengthOf(store.damaged, 1)
  })

  inBoth("in the first record of a batch does not free the numbers of its sessions and messages", function* (store) {
    // The first record has the time of the commit, whose bytes are this text.
    const now = Buffer.from("the-time").readDoubleLE()
    yield* store.crashAfter((engine) =>
      engine.commit({ ...queued([7], () => [1, 2]), sessions: sessions(2).sessions }, now)
    )
    store.spoil("log", "the-time")
    assert.deepStrictEqual((yield* store.open()).highest, { session: 2, message: 7, committedAt: 0 })
  })

  inPostgres("in a chunk or a shared message costs only these messages", function* (store) {
    yield* fill(store, sessions(2), queued(numbers(5), (number) => number === 4 ? [1, 2] : [1]))
    store.spoil("queue", "packet-2-")
    store.spoil("shared_message", "packet-4-")
    const named = ["delivery 1 2", "message 4", "delivery 1 4", "delivery 2 4"]
    const { code, stderr } = yield* check(store)
    assert.deepStrictEqual([code, stderr.match(/(?<=damaged row: ).*/g)], [74, named])
    const engine = yield* store.open()
    assert.deepStrictEqual([yield* sequencesOf(engine, 1), yield* sequencesOf(engine, 2)], [[1, 3, 5], []])
    while (yield* engine.tidy) continue
    assert.deepStrictEqual(store.damaged, named)
    assert.strictEqual((yield* check(store)).code, 0)
  })

  inPostgres(
    "that the server itself finds in a chunk costs that chunk, and does not stop the store",
    function* (store) {
      yield* fill(store, sessions(2), queued(numbers(40), (number) => [1 + number % 2], 4_000))
      const last = Number(store.sql("SELECT min(last) FROM queue WHERE session = 1"))
      store.loseLargeValue("queue", "packet-2-")
      const { code, stderr } = yield* check(store)
      assert.deepStrictEqual([code, stderr.match(/(?<=damaged row: ).*/g)], [74, [`delivery 1 2-${last}`]])

      // The checkpoint at the next start has to rewrite the chunk.
      yield* fill(store, changes({ deliveriesDone: [{ session: 1, sequence: 4 }] }))
      assert.deepStrictEqual(store.damaged, [`delivery 1 2-${last}`])
      const engine = yield* store.open()
      assert.deepStrictEqual(yield* sequencesOf(engine, 1), numbers(40).filter((one) => one % 2 === 0 && one > last))
      assert.lengthOf(yield* sequencesOf(engine, 2), 20)
    }
  )
})
