// Checks the invariants of src/store: the rows agree with the broker's memory, and all engines get the same rows from
// the same batches. The broker must have no connections.
import { Effect } from "effect"
import { assert } from "vitest"
import { openMemory } from "../../../src/store/MemoryEngine.ts"
import { merged, partsOf } from "../../../src/store/StoreWriter.ts"
import { awaitBatch } from "../../../src/store/whenCommitted.ts"
import { eventually } from "../eventually.ts"
import { subQueuesOf } from "./outgoing.ts"
import { rule } from "./rule.ts"

const all = 1_000

const readRows = Effect.fnUntraced(function* (engine) {
  const sessions = new Map()
  for (const { row, subscriptions } of yield* engine.readSessions(0, all)) {
    rule(!sessions.has(row.clientId), "the store has one session for each client id")
    sessions.set(row.clientId, {
      filters: subscriptions.map(({ topicFilter }) => topicFilter).sort(),
      deliveries: (yield* engine.readDeliveries(row.session, 0, all))
        .map(({ packetIdentifier, sequence, state }) => ({ packetIdentifier, sequence, state }))
    })
  }
  const { deliveries, messages } = yield* engine.stats
  rule(messages <= deliveries, "a stored message ends with its last delivery")
  return { sessions, deliveries, retained: (yield* engine.readRetained("", all)).map(({ topic }) => topic) }
})

/** Returns an engine in memory that gets each later batch of `engine` too, in its smallest parts. */
export const mirrorOf = (engine) => {
  const mirror = Effect.runSync(openMemory)
  const commit = engine.commit.bind(engine)
  engine.commit = (changes, now) => {
    for (const part of partsOf(changes)) Effect.runSync(mirror.commit(merged([part])))
    return commit(changes, now)
  }
  return mirror
}

export const checkStore = async ({ engine, services, sessions }, mirror = engine) => {
  const { deadLetters: { keeper: letters }, groups, journal, retainer } = services
  // An ended session stays in the store until it has given back its messages of shared subscriptions.
  await eventually(
    "the store has no ended session",
    async () =>
      (await Effect.runPromise(engine.stats)).sessions ===
        sessions.size + subQueuesOf(groups).filter(({ isSaved }) => isSaved).length + letters.parts.size
  )
  let batch, rows, mirrored
  // A commit between the reads would show two different states, so the reads are then repeated.
  do {
    batch = journal.barrier()
    await Effect.runPromise(awaitBatch(journal, batch))
    rows = await Effect.runPromise(readRows(engine))
    mirrored = await Effect.runPromise(readRows(mirror))
  } while (journal.batch !== batch + 1)
  assert.deepStrictEqual(mirrored, rows)
  assert.deepStrictEqual(rows.retained, [...retainer.tree.topics()].sort())
  for (const { number, storedMessages } of letters.parts) {
    const { deliveries, filters } = rows.sessions.get(`rule:$dead_letters ${number}`)
    assert.deepStrictEqual([deliveries.length, filters], [storedMessages, []], "dead letters are counted as stored")
  }
  for (const [clientId, { lazyOutgoing, subscriptions }] of sessions.byClientId) {
    const { deliveries, filters } = rows.sessions.get(clientId)
    assert.deepStrictEqual(filters, [...subscriptions?.keys() ?? []].sort())
    for (const { record } of lazyOutgoing?.queue.toArray() ?? []) {
      const isStored = record === null || deliveries.some(({ sequence }) => sequence === record.sequence)
      rule(isStored, "the store has each queued delivery of a durable session")
    }
  }
}
