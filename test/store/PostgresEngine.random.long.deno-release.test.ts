// Random batches go to PostgreSQL and to the memory engine, and both must then have the same content. Some batches are
// committed twice, and now and then another broker takes the lease.
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { growingChanges } from "../../src/store/Engine.ts"
import { openMemory } from "../../src/store/MemoryEngine.ts"
import { openPostgres } from "../../src/store/postgres/PostgresEngine.ts"
import { runHistories, takeOne } from "../product/property/histories.ts"
import { missingPostgres, PostgresDatabase } from "../support/PostgresServer.ts"
import { hasManySeeds } from "../support/manySeeds.ts"
import { bytes, changes, delivery, message, session, subscription } from "./rows.ts"

const contentOf = Effect.fnUntraced(function* (engine) {
  const [sessions, deliveries] = [[], []]
  for (const { awaitingPubrel, pending, row, subscriptions } of yield* engine.readSessions(0, 1_000)) {
    const filters = subscriptions.map(({ qos, topicFilter }) => `${topicFilter} ${qos}`).sort()
    sessions.push({ session: row.session, pending, filters, awaitingPubrel })
    for (const { stored, ...rest } of yield* engine.readDeliveries(row.session, 0, 1_000)) {
      deliveries.push({ ...rest, packet: [...stored.packet] })
    }
  }
  return {
    sessions,
    deliveries,
    retained: (yield* engine.readRetained("", 100)).map(({ message, topic }) => [topic, ...message.packet]),
    records: (yield* engine.readRecords("user", "", 100)).map(({ key, value }) => [key, ...value]),
    // PostgreSQL stores a message with only one delivery inside that delivery, so it may count a message twice.
    counts: { ...yield* engine.stats, bytes: 0, messages: 0 }
  }
})

/** `number` is higher than that of every stored session, message and delivery. */
const randomBatch = (random, content, number) => {
  const batch = growingChanges()
  const name = () => random.one(["a", "b", "größe"])
  const living = content.sessions.map((one) => one.session)
  if (living.length > 1 + random.below(5)) batch.sessionsEnded.push(takeOne(random, living))
  if (living.length === 0 || random.chance(3)) {
    batch.sessions.push(session(number))
    living.push(number)
  }
  const shared = random.one([number, random.one(content.deliveries)?.message ?? number])
  for (const session of living) {
    if (random.chance(3)) batch.unsubscriptions.push({ session, topicFilter: name() })
    if (random.chance(3)) batch.subscriptions.push(subscription(session, name(), { qos: random.below(3) }))
    if (random.chance(2)) batch.deliveries.push(delivery(session, number, shared))
    if (random.chance(3)) {
      batch.awaitingPubrel.push({ session, packetIdentifier: 1, digest: random.one([null, number]) })
    }
  }
  if (batch.deliveries.length > 0) batch.messages.push(message(shared))
  for (const { sequence, session } of [...content.deliveries, ...batch.deliveries]) {
    if (random.chance(4)) batch.deliveryStates.push({ session, sequence, state: 1, packetIdentifier: number })
    if (random.chance(5)) batch.deliveriesDone.push({ session, sequence })
  }
  batch.retained.push({ topic: name(), message: random.one([null, message(number)]) })
  batch.records.push({ kind: "user", key: name(), value: random.one([null, bytes(`${number}`)]) })
  return batch
}

it.live("PostgreSQL has exactly what the holder of the lease has committed", (context) => {
  context.skip(missingPostgres !== undefined, missingPostgres)
  const server = PostgresDatabase.create()
  // The second argument makes the server wait until the connection has ended.
  const freeLock = () =>
    server.query(
      "SELECT pg_terminate_backend(pid, 60000) FROM pg_locks JOIN pg_database ON database = oid " +
        "WHERE locktype = 'advisory' AND datname = current_database()"
    )
  return runHistories(function* (random, seed) {
    const open = openPostgres({ url: server.url(`random_${seed}`), durability: "fsync" })
    const model = yield* openMemory
    const former = []
    let holder = yield* open
    return {
      *step(now) {
        if (random.chance(15)) {
          former.push(holder)
          freeLock()
          // A start is refused if the former holder updates the lease at the same moment.
          holder = yield* Effect.retry(open, { times: 5 })
          // Without the lock, only the lease keeps a former holder out. Its first commit may meet a closed connection.
          freeLock()
          const late = random.one(former).commit(changes({ sessions: [session(9_999)] }), now)
          yield* Effect.flip(late)
          assert.strictEqual((yield* Effect.flip(late)).kind, "locked")
          yield* Effect.retry(holder.commit(changes({}), now), { times: 5 })
        }
        const batch = randomBatch(random, yield* contentOf(model), now + 1)
        yield* model.commit(batch, now)
        yield* holder.commit(batch, now)
        if (random.chance(3)) yield* holder.commit(batch, now)

        const content = yield* contentOf(holder)
        const expected = yield* contentOf(model)
        assert.deepStrictEqual(content, expected, JSON.stringify({ content, expected }))
      },
      end() {
        const unused = `SELECT message FROM random_${seed}.shared_message`
        return Effect.gen(function* () {
          yield* holder.commit(
            changes({ sessionsEnded: (yield* contentOf(model)).sessions.map((one) => one.session) }),
            0
          )
          while (yield* holder.tidy);
          assert.strictEqual(server.query(unused), "", "messages without a delivery")
        })
      }
    }
  }, { seeds: hasManySeeds ? 3 : 1, steps: 40 })
})
