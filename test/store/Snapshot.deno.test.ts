// A snapshot that is taken while the store commits leaves a second SQLite store with the same content.
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { openMemory } from "../../src/store/MemoryEngine.ts"
import { isOfReplication, readReplication } from "../../src/store/replication/records.ts"
import { ReplicationLog } from "../../src/store/replication/ReplicationLog.ts"
import { Snapshot } from "../../src/store/replication/Snapshot.ts"
import { runHistories } from "../product/property/histories.ts"
import { hasManySeeds } from "../support/manySeeds.ts"
import { openForTest } from "../support/openForTest.ts"
import { assertSameContent, storeContent } from "../support/storeContent.ts"
import { RandomBatches } from "./modelBatches.ts"
import { changes, numbers, queued, session } from "./rows.ts"
import { sqliteFolder } from "./sqliteFolder.ts"

const openStore = Effect.flatMap(sqliteFolder, (folder) => folder.open("process"))

const withoutPosition = (content) => ({
  ...content,
  records: content.records.filter(({ kind }) => !isOfReplication(kind))
})

it.live("has each commit that is made between its steps", () =>
  runHistories(function* (random) {
    const open = Effect.flatMap(sqliteFolder, ({ file }) => openForTest(file, random, { durability: "process" }))
    const [own, replica, model] = [yield* open, yield* open, yield* openMemory]
    // Short pages let a commit fall into the middle of a queue.
    const engine = Object.assign(Object.create(own), {
      readSessions: (after) => own.readSessions(after, 1 + random.below(3)),
      readPages: (wanted) => own.readPages(wanted.map((one) => ({ ...one, limit: 5 + random.below(20) })))
    })
    const log = yield* ReplicationLog.open(engine)
    const batches = new RandomBatches(random)
    let snapshot: Snapshot | undefined
    const commit = Effect.fnUntraced(function* (now: number) {
      const batch = batches.next(yield* storeContent(model), now)
      yield* model.commit(batch, now)
      yield* log.commit(batch, now)
      if (snapshot !== undefined) yield* replica.packed.commit([snapshot.follow(batch, now)])
    })
    const end = Effect.fnUntraced(function* () {
      snapshot = new Snapshot(log)
      for (let now = 100; !snapshot.isComplete; now++) {
        if (random.chance(2)) yield* commit(now)
        yield* replica.packed.commit([yield* snapshot.next()])
      }
      assertSameContent(withoutPosition(yield* storeContent(replica)), yield* storeContent(model))
      assert.deepStrictEqual((yield* readReplication(replica)).position, log.position)
    })
    return { step: commit, end }
  }, { seeds: hasManySeeds ? 40 : 3, steps: 15 }))

const copyOf = Effect.fnUntraced(function* (...batches) {
  const [log, folder] = [yield* ReplicationLog.open(yield* openStore), yield* sqliteFolder]
  for (const batch of batches) yield* log.commit(batch, 7)
  const sizes = []
  yield* Effect.scoped(Effect.gen(function* () {
    const replica = yield* folder.open("process")
    for (const snapshot = new Snapshot(log); !snapshot.isComplete;) {
      const batch = yield* snapshot.next()
      sizes.push(batch.length)
      yield* replica.packed.commit([batch])
    }
  }))
  return { replica: yield* folder.open("process"), largest: Math.max(...sizes) }
})

it.live("keeps the highest numbers, also if their rows are gone", () =>
  Effect.gen(function* () {
    const { replica } = yield* copyOf(
      changes({ sessions: [session(9)] }),
      queued([40], () => [9]),
      changes({ sessionsEnded: [9] })
    )
    assert.deepStrictEqual(replica.highest, { session: 9, message: 40, committedAt: 7 })
  }))

it.live("stores a message once, however many queues have it", () =>
  Effect.gen(function* () {
    const receivers = numbers(6)
    const { replica } = yield* copyOf(
      changes({ sessions: receivers.map((number) => session(number)) }),
      queued(numbers(400), () => receivers, 3_000)
    )
    assert.deepInclude(yield* replica.stats, { messages: 400, deliveries: 2_400 })
  }))

it.live("reads a long queue and large records in small steps", () =>
  Effect.gen(function* () {
    const records = numbers(40).map((number) => ({ kind: "block", key: `${number}`, value: new Uint8Array(300_000) }))
    const { largest, replica } = yield* copyOf(
      changes({ sessions: [session(1)], records }),
      queued(numbers(100), () => [1], 100_000)
    )
    assert.isBelow(largest, 1_500_000)
    assert.deepInclude(yield* replica.stats, { deliveries: 100, records: 41 })
  }))
