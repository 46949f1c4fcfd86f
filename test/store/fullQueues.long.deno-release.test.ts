// The cost of long and full queues in the store. A drop writes no more than an append.
import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { sumOf } from "../../src/base/std/collections.ts"
import type { Engine } from "../../src/store/Engine.ts"
import { changes, numbers, queued, session } from "./rows.ts"
import { type TestStore, withPostgres } from "./TestStore.ts"

const { inBoth } = withPostgres()

const receivers = numbers(3)
const length = 6_000

/** Leaves `length` messages for each receiver in the chunks. */
const fill = Effect.fnUntraced(function* (store: TestStore) {
  const sessions = receivers.map((number) => session(number))
  yield* store.crashAfter((engine) => engine.commit({ ...queued(numbers(length), () => receivers), sessions }, 1))
  yield* Effect.scoped(store.open())
})

const doneBy = (sequences: ReadonlyArray<number>) =>
  receivers.flatMap((session) => sequences.map((sequence) => ({ session, sequence })))

/** Appends the message `length + number`, and drops the message `number` if the queues are full. */
const append = (engine: Engine, number: number, isFull: boolean) =>
  engine.commit({ ...queued([length + number], () => receivers), deliveriesDone: doneBy(isFull ? [number] : []) }, 1)

/** The session, the range and the size of each chunk. A rewritten chunk differs in one of them. */
const chunksIn = (store: TestStore): ReadonlyArray<string> => {
  const join = store.engine === "sqlite" ? "group_concat" : "string_agg"
  return store.sql(`SELECT ${join}(session || ' ' || first || ' ' || last || ' ' || length(body), ',') FROM queue`)
    .split(",")
}

inBoth("drops from full queues cause no checkpoint, but a queue that shrinks does", function* (store) {
  yield* fill(store)
  const engine = yield* store.open()
  const before = chunksIn(store)
  for (const number of numbers(20)) {
    yield* append(engine, number, true)
    while (yield* engine.tidy) continue
  }
  assert.deepStrictEqual([chunksIn(store), store.count("log")], [before, 20])
  yield* engine.commit(changes({ deliveriesDone: doneBy(numbers(100, 21)) }), 1)
  while (yield* engine.tidy) continue
  assert.deepStrictEqual([store.count("shared_message"), store.count("log")], [length - 100, 0])
})

inBoth("checkpoints write about as many bytes for the drops as for the appends", function* (store) {
  yield* fill(store)
  // A checkpoint follows each tenth message.
  const engine = yield* store.open({ tailBytes: 10_000 })
  let sent = 0
  const writtenBytes = Effect.fnUntraced(function* (isFull: boolean, rounds: number) {
    let [bytes, before] = [0, new Set(chunksIn(store))]
    for (const _ of numbers(rounds)) {
      for (const _ of numbers(10)) yield* append(engine, ++sent, isFull)
      while (yield* engine.tidy) continue
      const after = chunksIn(store)
      bytes += sumOf(after, (chunk) => before.has(chunk) ? 0 : Number(chunk.split(" ")[3]))
      before = new Set(after)
    }
    return bytes
  })
  // The first drop splits the first chunk, which then lasts for more than a thousand drops.
  yield* writtenBytes(true, 1)
  const withDrops = yield* writtenBytes(true, 12)
  const withoutDrops = yield* writtenBytes(false, 12)
  assert.isAbove(withoutDrops, 120 * receivers.length * 15)
  assert.isBelow(withDrops, 2 * withoutDrops)
  const left = yield* engine.readDeliveries(1, 0, 300)
  assert.deepStrictEqual(left.map(({ sequence }) => sequence), numbers(300, 131))
})

inBoth("the sums of a long queue need only its changed ends", function* (store) {
  yield* fill(store)
  // The log would name this chunk if it were read.
  store.sql("UPDATE queue SET body = substr(body, 2) WHERE first <= 3000 AND last >= 3000")
  const engine = yield* store.open()
  const [{ pendingBytes = 0 } = {}] = yield* engine.readSessions(0, 1)
  for (const number of numbers(5)) yield* append(engine, number, number <= 2)
  const sums = (yield* engine.readSessions(0, 10)).map((one) => [one.pending, one.lastSequence, one.pendingBytes])
  assert.deepStrictEqual(sums, receivers.map(() => [length + 3, length + 5, pendingBytes / length * (length + 3)]))
  assert.deepInclude(yield* engine.stats, { messages: length + 3, deliveries: receivers.length * (length + 3) })
  assert.isEmpty(store.damaged)
})
