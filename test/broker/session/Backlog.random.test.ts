// A backlog on a real journal, under random steps. It returns its own deliveries once and in order, and no others. It
// knows their size, and keeps only a few in memory.
import { Effect } from "effect"
import { expect, it } from "vitest"
import { Counters } from "../../../src/metrics/Counters.ts"
import { MarkTrail } from "../../../src/mqtt/bridgeMark.ts"
import { Message } from "../../../src/mqtt/Message.ts"
import { TopicTable } from "../../../src/mqtt/TopicTable.ts"
import { Scheduler } from "../../../src/base/otp/Scheduler.ts"
import { Route } from "../../../src/broker/router/Route.ts"
import { DurableState } from "../../../src/broker/session/DurableState.ts"
import { Backlog, type RecordedDelivery } from "../../../src/broker/session/outgoing/Backlog.ts"
import { InflightWindow } from "../../../src/broker/session/outgoing/InflightWindow.ts"
import { OutgoingQueue } from "../../../src/broker/session/outgoing/OutgoingQueue.ts"
import { QueuedMemory } from "../../../src/broker/session/outgoing/QueuedMemory.ts"
import { DurableDelivery } from "../../../src/store/DurableDelivery.ts"
import type { StoredDelivery } from "../../../src/store/Engine.ts"
import { Journal } from "../../../src/store/Journal.ts"
import { openMemory } from "../../../src/store/MemoryEngine.ts"
import { messageOf, storedSize } from "../../../src/store/storedMessage.ts"
import { type DeliveriesWanted, StoreReads } from "../../../src/store/StoreReads.ts"
import { seeded } from "../../base/otp/turns.ts"
import { delivery, session as sessionRow } from "../../store/rows.ts"

const trail = new MarkTrail("12345678", " here")
const route = Route.stored({ clientId: "c", connected: true, deliver: () => {} }, delivery(1, 1, 1))

it.each([1, 2, 3, 4, 5, 6])("a backlog keeps its invariants, seed %i", (seed) => {
  const random = seeded(seed)
  const engine = Effect.runSync(Effect.scoped(openMemory))
  const topics = new TopicTable({ slots: 64 })
  const journal = new Journal({ scheduler: new Scheduler(), counters: new Counters(), enabled: true })
  const services = { journal, reads: new StoreReads(), memory: new QueuedMemory(Infinity) }
  const asked: Array<DeliveriesWanted> = []
  services.reads.request = (wanted) => void asked.push(wanted)
  journal.session(sessionRow(1))
  const durable = new DurableState(journal, 1, 0)
  const queue = new OutgoingQueue(Infinity, "drop_newest", Infinity, services.memory)
  const parts = {
    services,
    durable,
    queue,
    session: { wake: () => {} },
    inflight: new InflightWindow(1),
    keepsExchanges: true
  }
  let backlog = null as Backlog | null
  const expected: Array<Message> = []
  /** These deliveries are in the store, but the session has them elsewhere. */
  const held: Array<RecordedDelivery> = []
  let number = 0

  const recorded = (): RecordedDelivery => {
    const payload = Buffer.alloc(random(40))
    const message = Message.make({
      topic: "a",
      payload,
      qos: 1,
      retain: false,
      publisher: `${++number}`,
      properties: null,
      now: 1
    })
    if (random(2) === 0) message.mark = { trail, topics: [], number, salt: 0, high: 0, low: 0 }
    return { message, route, record: durable.deliver(message, route, false) as DurableDelivery }
  }
  const add = (one: RecordedDelivery) => {
    expected.push(one.message)
    if (backlog === null) queue.push({ message: one.message, route, record: one.record })
    else backlog.add(one)
  }
  const commit = () => {
    journal.commits.park((changes) => Effect.runSync(engine.commit(changes, 0)))
    journal.commits.run()
    journal.commits.batchCommitted()
    journal.commits.unpark()
  }
  const read = () => {
    for (const row of backlog?.take() ?? []) {
      queue.push({ message: messageOf(row.stored, topics), route, record: DurableDelivery.stored(row) })
    }
    if (backlog?.rest) {
      for (const { message, record } of backlog.rest) queue.push({ message, route, record })
      backlog.release()
      backlog = null
    }
    backlog?.readOn(queue.size, true)
    for (const { after, limit, reply } of asked.splice(0)) reply(Effect.runSync(engine.readDeliveries(1, after, limit)))
  }
  const send = () => {
    const sent = queue.first(random(300))
    for (const _ of sent) journal.done(queue.shift()?.record as DurableDelivery)
    expect(sent.map(({ message }) => message.publisher).join()).toBe(
      expected.splice(0, sent.length).map(({ publisher }) => publisher).join()
    )
  }
  /** An administrator reads a page, and deletes some of its rows in a later step. */
  let page = { batch: 0, rows: [] as ReadonlyArray<StoredDelivery> }
  const look = () => {
    const batch = journal.barrier()
    commit()
    page = { batch, rows: Effect.runSync(engine.readDeliveries(1, random(durable.lastSequence + 1), 100)) }
  }
  const erase = () => {
    if (backlog?.isCurrentAt(page.batch) !== true) return
    backlog.leaveFreshOnDisk()
    for (const row of page.rows) {
      if (!backlog.has(row) || random(2) === 0) continue
      journal.done(DurableDelivery.stored(row))
      backlog.remove(row)
      const at = expected.findIndex(({ publisher }) => publisher === row.stored.publisher)
      expect(at).toBeGreaterThanOrEqual(queue.size)
      expected.splice(at, 1)
    }
  }
  const steps = [
    look,
    erase,
    erase,
    commit,
    read,
    read,
    send,
    () => Array.from({ length: random(200) }, () => add(recorded())),
    () => held.push(recorded()),
    () => backlog !== null && held.splice(0, random(3)).forEach(add),
    () => backlog?.refuse(recorded().record),
    () => random(2) === 0 && (backlog = Backlog.fromMemory({ ...parts, backlog, kept: random(2) * 5 }))
  ]
  for (let step = 0; step < 300; step++) {
    steps[random(steps.length)]?.()
    expect(backlog?.bytes ?? 0).toBe(expected.slice(queue.size).reduce((sum, one) => sum + storedSize(one), 0))
    expect(services.memory.used).toBeLessThan((queue.size + 256) * 560)
  }
  for (let round = 0; round < 200; round++) for (const step of [commit, read, send]) step()
  expect([expected.length, backlog]).toEqual([0, null])
})
