import { assert, describe, it } from "@effect/vitest"
import { expect, onTestFinished, vi } from "vitest"
import { Counters } from "../../src/metrics/Counters.ts"
import { Message } from "../../src/mqtt/Message.ts"
import { TopicTable } from "../../src/mqtt/TopicTable.ts"
import { Scheduler } from "../../src/base/otp/Scheduler.ts"
import { type Changes, DeliveryState, type SessionRow, type StoreFailure } from "../../src/store/Engine.ts"
import { Journal } from "../../src/store/Journal.ts"
import { recordedId, setMessageId } from "../../src/store/messageId.ts"
import { messageOf } from "../../src/store/storedMessage.ts"
import { WriteAdmission } from "../../src/store/WriteAdmission.ts"
import { settle } from "../base/otp/turns.ts"

const messageOn = (topic: string, payload = "x") =>
  Message.make({
    topic,
    payload: Buffer.from(payload),
    qos: 1,
    retain: false,
    publisher: "p",
    properties: null,
    now: 1
  })

const rowOf = (session: number): SessionRow => ({
  session,
  clientId: `c${session}`,
  expiryMillis: 1000,
  expiresAt: Infinity,
  connected: true,
  will: null
})

/** A journal whose writer is this test: it takes a batch when it says so. */
const setup = (enabled = true, maxPendingBytes = Infinity) => {
  const clock = { now: 1_000_000 }
  const scheduler = new Scheduler({ clock: () => clock.now })
  const alarms: Array<string | undefined> = []
  const journal = new Journal({
    scheduler,
    counters: new Counters(),
    enabled,
    maxPendingBytes,
    onAlarm: (failure) => alarms.push(failure?.message)
  })
  const batches: Array<Changes> = []
  const park = () => journal.commits.park((changes) => batches.push(changes))
  let sequence = 0
  const deliver = (message: Message, session = 1) =>
    journal.deliver(session, ++sequence, message, 1, false, "a/+", undefined)
  return { journal, scheduler, batches, park, deliver, alarms, clock, settle: () => settle(scheduler) }
}

const waiter = () => {
  const waiting = { woken: 0, wake: () => void waiting.woken++ }
  return waiting
}

describe("Journal", () => {
  it("the changes of one turn are one batch, with each message once for all its sessions", async () => {
    const { deliver, batches, journal, park, settle } = setup()
    park()
    const message = messageOn("a/b")
    deliver(message, 1)
    deliver(message, 2)
    deliver(messageOn("a/c"), 1)
    assert.strictEqual(batches.length, 0)
    await settle()
    assert.strictEqual(batches.length, 1)
    assert.deepStrictEqual(batches[0]?.messages.map((row) => row.message), [1, 2])
    assert.deepStrictEqual(batches[0]?.deliveries.map((row) => [row.session, row.sequence, row.message]), [
      [1, 1, 1],
      [2, 2, 1],
      [1, 3, 2]
    ])
    assert.strictEqual(journal.committed, 0)
    journal.commits.batchCommitted()
    assert.strictEqual(journal.committed, 1)
  })

  it("changes that arrive while the writer is busy form the next batch", async () => {
    const { deliver, batches, journal, park, settle } = setup()
    park()
    deliver(messageOn("a/1"))
    await settle()
    assert.strictEqual(journal.batch, 2)
    const message = messageOn("a/2")
    deliver(message)
    await settle()
    deliver(message)
    await settle()
    assert.strictEqual(batches.length, 1)
    journal.commits.batchCommitted()
    park()
    await settle()
    assert.strictEqual(batches.length, 2)
    assert.strictEqual(batches[1]?.deliveries.length, 2)
    assert.strictEqual(batches[1]?.messages.length, 1)
  })

  it("a delivery that finishes before its batch is written is never written, and neither is its message", async () => {
    const { deliver, batches, journal, park, settle } = setup()
    const message = messageOn("a/b")
    const first = deliver(message, 1)
    deliver(message, 2)
    const alone = deliver(messageOn("a/c"), 1)
    journal.done(first)
    journal.done(alone)
    park()
    await settle()
    assert.deepStrictEqual(batches[0]?.deliveries.map((row) => row.session), [2])
    assert.deepStrictEqual(batches[0]?.messages.map((row) => row.message), [1])
    assert.deepStrictEqual(batches[0]?.deliveriesDone, [])
  })

  it("an empty batch is committed without the writer", async () => {
    const { deliver, batches, journal, park, settle } = setup()
    const waiting = waiter()
    journal.wait(waiting)
    journal.done(deliver(messageOn("a/b")))
    park()
    await settle()
    assert.strictEqual(batches.length, 0)
    assert.strictEqual(journal.committed, 1)
    assert.strictEqual(waiting.woken, 1)
  })

  it("a message without deliveries is written if a new delivery needs it", async () => {
    const { deliver, batches, journal, park, settle } = setup()
    const message = messageOn("a/b")
    for (let i = 0; i < 1_100; i++) journal.done(deliver(message))
    deliver(message)
    park()
    await settle()
    assert.strictEqual(batches[0]?.deliveries.length, 1)
    assert.deepStrictEqual(batches[0]?.messages.map((row) => row.message), [batches[0]?.deliveries[0]?.message])
  })

  it("a message keeps its id in the cluster when thousands of deliveries finish before their batch", async () => {
    const { batches, deliver, journal, park, settle } = setup()
    const ids = Array.from({ length: 3_000 }, (_, sequence) => ({ node: "a", epoch: 1, sequence }))
    const messages = ids.map(() => messageOn("a/1"))
    const deliveries = messages.map((message) => deliver(message))
    messages.forEach((message, at) => setMessageId(message, ids[at]))
    for (const delivery of deliveries) journal.done(delivery)
    assert.deepStrictEqual(messages.map(({ recorded }) => recordedId(recorded)), ids)
    for (const message of messages) deliver(message)
    park()
    await settle()
    const stored = batches[0].messages.map(({ id }) => id)
    assert.deepStrictEqual(stored.sort((one, other) => one.sequence - other.sequence), ids)
  })

  it("the end or the new state of a written delivery is in a later batch", async () => {
    const { deliver, batches, journal, park, settle } = setup()
    park()
    const one = deliver(messageOn("a/b"))
    const other = deliver(messageOn("a/b"))
    journal.exchange(one, DeliveryState.AwaitingPuback, 7)
    await settle()
    assert.deepStrictEqual(batches[0]?.deliveries.map((row) => [row.state, row.packetIdentifier]), [[1, 7], [0, 0]])
    journal.commits.batchCommitted()
    park()
    journal.exchange(other, DeliveryState.AwaitingPuback, 8)
    journal.done(one)
    journal.done(one)
    // Nobody waits for these: they go with the tick.
    await settle()
    assert.strictEqual(batches.length, 1)
    journal.ticks.tick()
    await settle()
    assert.deepStrictEqual(batches[1]?.deliveryStates, [{ session: 1, sequence: 2, state: 1, packetIdentifier: 8 }])
    assert.deepStrictEqual(batches[1]?.deliveriesDone, [{ session: 1, sequence: 1 }])
  })

  it("an ended session removes its other changes from the same batch", async () => {
    const { deliver, batches, journal, park, settle } = setup()
    journal.session(rowOf(1))
    journal.session(rowOf(2))
    journal.awaitingPubrel(1, 5, 99)
    deliver(messageOn("a/b"), 1)
    journal.sessionEnded(1)
    park()
    await settle()
    assert.deepStrictEqual(batches[0]?.sessionsEnded, [1])
    assert.deepStrictEqual(batches[0]?.sessions.map((row) => row.session), [2])
    assert.deepStrictEqual(batches[0]?.deliveries, [])
    assert.deepStrictEqual(batches[0]?.messages, [])
    assert.deepStrictEqual(batches[0]?.awaitingPubrel, [])
  })

  it("only the last change of a subscription and of a retained topic is written", async () => {
    const { batches, journal, park, settle } = setup()
    const row = {
      session: 1,
      topicFilter: "a/+",
      qos: 1,
      noLocal: false,
      retainAsPublished: false,
      retainHandling: 0,
      subscriptionIdentifier: 0
    } as const
    journal.subscription(row)
    journal.subscription({ ...row, topicFilter: "b" })
    journal.unsubscription(1, "b")
    journal.retained.put("r", messageOn("r", "old"))
    journal.retained.put("r", messageOn("r", "new"))
    journal.retained.put("gone", messageOn("gone"))
    journal.retained.put("gone", null)
    journal.putRecord("user", "a", Uint8Array.of(1))
    journal.putRecordLazily("user", "b", Uint8Array.of(1))
    journal.deleteRecord("user", "a")
    journal.putRecord("user", "b", Uint8Array.of(2))
    park()
    await settle()
    assert.deepStrictEqual(batches[0]?.subscriptions, [row])
    assert.deepStrictEqual(batches[0]?.unsubscriptions, [{ session: 1, topicFilter: "b" }])
    assert.deepStrictEqual(batches[0]?.records, [
      { kind: "user", key: "a", value: null },
      { kind: "user", key: "b", value: Uint8Array.of(2) }
    ])
    const [retained, gone] = batches[0]?.retained ?? []
    assert.deepStrictEqual(gone, { topic: "gone", message: null })
    if (retained === undefined || retained.message === null) throw new Error("nothing retained")
    const message = messageOf(retained.message, new TopicTable())
    assert.strictEqual(message.topic, "r")
    assert.strictEqual(message.payload.toString(), "new")
  })

  it("a failed batch is tried again, its waiters are woken, and the alarm begins and ends once", async () => {
    const { alarms, deliver, batches, journal, park, settle } = setup()
    const full: StoreFailure = { _tag: "StoreFailure", kind: "full", message: "no space" }
    park()
    deliver(messageOn("a/b"))
    await settle()
    const waiting = waiter()
    journal.wait(waiting)
    journal.commits.batchFailed(full)
    journal.commits.batchFailed(full)
    assert.strictEqual(waiting.woken, 1)
    assert.strictEqual(journal.failing, full)
    assert.strictEqual(journal.committed, 0)
    // The writer has crashed: its next life gets the same batch.
    park()
    assert.strictEqual(batches.length, 2)
    assert.strictEqual(batches[1], batches[0])
    journal.commits.batchCommitted()
    assert.strictEqual(journal.failing, null)
    assert.deepStrictEqual(alarms, ["no space", undefined])
  })

  it("a message that is withdrawn while its batch fails is not written, and is deleted if an earlier attempt had succeeded", async () => {
    const { deliver, batches, journal, park, settle } = setup()
    const full: StoreFailure = { _tag: "StoreFailure", kind: "full", message: "no space" }
    const messages = [messageOn("a/1"), messageOn("a/2"), messageOn("a/3")]
    park()
    for (const message of messages) deliver(message)
    const recorded = messages.map((message) => message.recorded)
    await settle()
    const inOpenBatch = deliver(messageOn("a/4"))
    journal.commits.batchFailed(full)
    if (recorded[1] === undefined || recorded[2] === undefined) throw new Error("not recorded")
    journal.withdraw(recorded[1])
    journal.withdraw(inOpenBatch.recorded)
    assert.deepStrictEqual(journal.commits.underWay.deliveries.map(({ sequence }) => sequence), [1, 3])
    assert.deepStrictEqual(journal.commits.underWay.messages.map(({ message }) => message), [1, 3])
    assert.deepStrictEqual(journal.commits.underWay.deliveriesDone.map(({ sequence }) => sequence), [2])
    // Refused while the attempt is under way that succeeds.
    journal.withdraw(recorded[2])
    journal.commits.batchCommitted()
    park()
    journal.ticks.tick()
    await settle()
    assert.deepStrictEqual(batches[1]?.deliveries, [])
    assert.deepStrictEqual(batches[1]?.messages, [])
    assert.deepStrictEqual(batches[1]?.deliveriesDone, [{ session: 1, sequence: 3 }])
  })

  it("spreads many ended sessions over several batches, oldest first, but ends those at once that somebody waits for", async () => {
    const { clock, batches, journal, park, scheduler, settle } = setup()
    for (let session = 1; session <= 600; session++) journal.sessionExpired(session)
    assert.strictEqual(journal.sessionEnded(1_000), 1)
    for (let batch = 0; batch < 3; batch++) {
      park()
      clock.now += 100
      scheduler.refresh()
      journal.ticks.tick()
      await settle()
      journal.commits.batchCommitted()
    }
    const ended = batches.map(({ sessionsEnded }) => sessionsEnded)
    assert.deepStrictEqual(ended.map(({ length }) => length), [257, 256, 88])
    assert.deepStrictEqual(
      ended.flat().filter((session) => session < 1_000),
      Array.from({ length: 600 }, (_, at) => at + 1)
    )
    let idle = 0
    journal.commits.whenIdle(() => idle++)
    assert.strictEqual(idle, 1)
  })

  it("whenIdle calls back when all changes are committed", async () => {
    const { deliver, batches, journal, park, settle } = setup()
    let idle = 0
    journal.commits.whenIdle(() => idle++)
    assert.strictEqual(idle, 1)
    park()
    const delivery = deliver(messageOn("a/b"))
    await settle()
    journal.done(delivery)
    journal.commits.whenIdle(() => idle++)
    journal.commits.batchCommitted()
    park()
    await settle()
    assert.strictEqual(batches.length, 2)
    assert.strictEqual(idle, 1)
    journal.commits.batchCommitted()
    assert.strictEqual(idle, 2)
  })

  it("without a store nothing is recorded and nobody waits", () => {
    const { journal } = setup(false)
    const span = journal.beginSpan()
    assert.strictEqual(journal.committed, Infinity)
    assert.strictEqual(journal.retained.put("a", messageOn("a")), 0)
    assert.strictEqual(journal.putRecord("user", "a", Uint8Array.of(1)), 0)
    assert.strictEqual(journal.deleteRecord("user", "a"), 0)
    assert.strictEqual(journal.batchOf(span), 0)
  })
})

it("after a busy commit, the next batch waits for as many changes, but not for ever", async () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] })
  onTestFinished(() => void vi.useRealTimers())
  const scheduler = new Scheduler({ clock: () => 1 })
  const journal = new Journal({ scheduler, counters: new Counters(), enabled: true })
  const sizes: Array<number> = []
  let session = 0
  const change = async (count: number) => {
    for (let made = 0; made < count; made++) journal.session(rowOf(++session))
    await settle(scheduler)
  }
  const commit = () => {
    journal.commits.batchCommitted()
    journal.commits.park((changes) => sizes.push(changes.sessions.length))
  }
  commit()
  await change(64)
  await change(36)
  commit()
  await change(63)
  assert.deepStrictEqual(sizes, [64])
  await change(1)
  assert.deepStrictEqual(sizes, [64, 100])
  commit()
  await change(1)
  vi.advanceTimersByTime(1)
  await change(0)
  commit()
  await change(1)
  assert.deepStrictEqual(sizes, [64, 100, 1, 1])
})

it("the timestamp of a gathered retained message is in the batch of that message", async () => {
  const scheduler = new Scheduler({ clock: () => 1 })
  const journal = new Journal({ scheduler, counters: new Counters(), enabled: true, gather: 1_000 })
  const batches: Array<Changes> = []
  journal.retained.putLazily("t", messageOn("t"), new Map())
  journal.retained.putRecord("timestamp", "t", Uint8Array.of(1))
  for (const change of [() => journal.session(rowOf(1)), () => journal.barrier()]) {
    journal.commits.park((changes) => batches.push(changes))
    change()
    await settle(scheduler)
    journal.commits.batchCommitted()
  }
  assert.deepStrictEqual(batches.map(({ records, retained }) => [retained.length, records.length]), [[0, 0], [1, 1]])
})

it("the timestamp of a new retained topic starts no commit, and is in the batch of its message", async () => {
  const scheduler = new Scheduler({ clock: () => 1 })
  const journal = new Journal({ scheduler, counters: new Counters(), enabled: true, gather: "auto" })
  const batches: Array<Changes> = []
  journal.commits.park((changes) => batches.push(changes))
  journal.retained.putLazily("t", messageOn("t"), new Map())
  journal.retained.putRecord("timestamp", "t", Uint8Array.of(1))
  await settle(scheduler)
  assert.isEmpty(batches)
  journal.ticks.tick()
  await settle(scheduler)
  assert.deepStrictEqual(batches.map(({ records, retained }) => [retained.length, records.length]), [[1, 1]])
})

it("changes that nobody waits for do not fill the batch", async () => {
  const { batches, journal, park, settle } = setup(true, 10_000)
  park()
  journal.putRecordLazily("test", "key", new Uint8Array(5_000))
  await settle()
  assert.lengthOf(batches, 1)
})

describe("deferred writes on a broker that is never idle", () => {
  const maxPendingBytes = 1_000_000

  /** Begins right after a commit. */
  const start = async () => {
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] })
    onTestFinished(() => void vi.useRealTimers())
    const { batches, clock, deliver, journal, park, scheduler, settle } = setup(true, maxPendingBytes)
    Object.defineProperty(scheduler, "idleMillis", { value: 0 })
    park()
    journal.commits.force()
    await settle()
    journal.commits.batchCommitted()
    park()
    batches.length = 0
    /** Returns the function for the subscriber's PUBACK. That says whether it has released the publisher. */
    const publish = (payload?: string) => {
      const span = journal.beginSpan()
      const delivery = deliver(messageOn("a/b", payload))
      journal.deferred.expectPuback(delivery)
      journal.deferred.defer(span, 25, waiter())
      return () => {
        journal.done(delivery, true)
        return delivery.deferral?.unacknowledged === 0
      }
    }
    const tick = () => {
      clock.now += 100
      scheduler.refresh()
      journal.ticks.tick()
      return settle()
    }
    return { batches, journal, publish, settle, tick }
  }

  it("a delivery without a PUBACK is committed at its second tick", async () => {
    const { batches, publish, tick } = await start()
    const acknowledge = publish()
    await tick()
    acknowledge()
    publish()
    await tick()
    assert.lengthOf(batches, 0)
    await tick()
    assert.deepStrictEqual(batches[0]?.deliveries.map(({ sequence }) => sequence), [2])
  })

  it.each(
    [
      ["a lazy record", "records", (journal: Journal) => journal.putRecordLazily("test", "key", Uint8Array.of(1))],
      ["the row of a will", "sessions", (journal: Journal) => journal.sessionLazily(rowOf(2))]
    ] as const
  )("%s is committed at the next tick", async (_, rows, change) => {
    const { batches, journal, publish, tick } = await start()
    change(journal)
    publish()
    await tick()
    assert.strictEqual(batches[0]?.[rows].length, 1)
  })

  it("[MQTT5-4.6.0-6] a PUBACK does not count while a crash could bring back an older message alone", async () => {
    const { batches, journal, publish, settle } = await start()
    const commit = async () => {
      journal.commits.batchCommitted()
      journal.commits.park((changes) => batches.push(changes))
      await settle()
    }
    const [first, second] = [publish(), publish()]
    journal.barrier()
    await settle()
    // The writer has both, so the store gets both or neither.
    expect([first(), second()]).toEqual([true, true])
    const [third, fourth] = [publish(), publish()]
    expect(third()).toBe(false)
    journal.barrier()
    await commit()
    expect(batches[1]?.deliveriesDone).toHaveLength(2)
    expect(fourth()).toBe(false)
    await commit()
    // This publisher waits, so the commit begins as soon as nothing is in flight.
    expect(publish()()).toBe(false)
    await settle()
    expect(batches).toHaveLength(3)
    await commit()
    expect(publish()()).toBe(true)
  })

  it.each([[0, 5_000], [200_000, 20]])("acknowledged messages of %i bytes do not pile up", async (size, count) => {
    const { batches, journal, publish, settle } = await start()
    for (let sent = 0; sent < count; sent++) {
      publish("x".repeat(size))()
      await settle()
      assert.isBelow(journal.admission.pendingBytes, maxPendingBytes)
    }
    assert.lengthOf(batches, 0)
  })
})

describe("which writes the journal takes", () => {
  const healthy = {
    enabled: true,
    failing: null,
    isFull: false,
    isOverQuota: false,
    isReserveLow: false,
    isStalled: false,
    lacksLease: false
  }
  const troubles = {
    disabled: { enabled: false },
    down: { failing: {} },
    fullBatch: { isFull: true },
    fullStore: { isOverQuota: true },
    lowReserve: { isReserveLow: true },
    stall: { isStalled: true },
    lostLease: { lacksLease: true }
  }
  const admissionWith = (trouble: object) => {
    const { enabled, failing, isFull, isOverQuota, isReserveLow, isStalled, lacksLease } = { ...healthy, ...trouble }
    const parts = { batches: { open: { bytes: isFull ? 100 : 99 } }, lease: { hasLapsed: lacksLease } }
    const admission = new WriteAdmission({ ...parts, outage: { failing, isStalled }, enabled, maxPendingBytes: 100 })
    return Object.assign(admission, { isOverQuota, isReserveLow })
  }

  it.each([
    ["takesDeletions", "down"],
    ["takesMessages", "down fullStore"],
    ["takesReserveWrites", "down lowReserve"],
    ["takesDueMessages", "down fullBatch lostLease"],
    ["takesLazyRecords", "down stall lostLease"],
    ["storesLazyRecords", "disabled down stall lostLease"],
    ["takesOptionalRecords", "down fullStore stall lostLease"],
    ["takesBulkRecords", "down fullStore lowReserve lostLease"]
  ])("%s is false only for: %s", (name, expected) => {
    expect(Object.keys(troubles).filter((one) => !admissionWith(troubles[one])[name]).join(" ")).toBe(expected)
  })
})
