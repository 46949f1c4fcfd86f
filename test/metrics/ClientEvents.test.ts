// The memory of client events: what it keeps, and what goes first at each limit.
import { assert, describe, it } from "@effect/vitest"
import { ClientEvents } from "../../src/metrics/ClientEvents.ts"
import { describeEvent } from "../../src/metrics/describeEvent.ts"

const setUp = (limits = {}) => {
  const clock = { now: 1_000 }
  const events = new ClientEvents(
    { clients: 100, events: 5, maxMemoryBytes: 1024 * 1024, ...limits },
    () => clock.now++
  )
  const texts = (id: string) => events.ofClient(id).map(({ info, times }) => describeEvent(info, times))
  return { clock, events, texts }
}

const disconnected = (reason: string) => ({ event: "disconnected", reason }) as const

describe("ClientEvents", () => {
  it("keeps the latest events of a client, oldest first", () => {
    const { events, texts } = setUp()
    for (let serial = 1; serial <= 7; serial++) events.record("meter", disconnected(`reason ${serial}`))
    assert.deepStrictEqual(texts("meter"), [3, 4, 5, 6, 7].map((serial) => `disconnected: reason ${serial}`))
    assert.deepStrictEqual(texts("other"), [])
  })

  it("forgets the clients whose last event is the oldest", () => {
    const { events, texts } = setUp({ clients: 2 })
    events.record("a", disconnected("1"))
    events.record("b", disconnected("1"))
    events.record("a", disconnected("2"))
    events.record("c", disconnected("1"))
    assert.deepStrictEqual(["a", "b", "c"].map((id) => texts(id).length), [2, 0, 1])
  })

  it("keeps its memory limit, however long the texts of clients are", () => {
    const { events, texts } = setUp({ clients: 1_000_000, maxMemoryBytes: 64 * 1024 })
    for (let serial = 0; serial < 100; serial++) events.record(`c${serial}`, disconnected("x".repeat(4_000)))
    const kept = Array.from({ length: 100 }, (_, serial) => texts(`c${serial}`).length).filter((count) => count > 0)
    assert.isAbove(kept.length, 3)
    assert.isBelow(kept.length, 10)
    assert.strictEqual(texts("c99").length, 1)
    // The next client is larger than everything that may be kept.
    events.record("y".repeat(60_000), disconnected(""))
    assert.strictEqual(texts("c99").length, 0)
  })

  it("makes one event of equal refusals, with their number and both times", () => {
    const { events } = setUp()
    for (let time = 0; time < 20; time++) {
      events.record("thief", { event: "refused", peer: `10.0.0.1:${time}`, reason: "wrong password" })
      events.record("thief", { event: "refused", peer: `10.0.0.1:${time}`, reason: "banned" })
    }
    const [first, second, ...more] = events.ofClient("thief")
    assert.deepStrictEqual([first?.times, second?.times, more.length], [20, 20, 0])
    assert.deepStrictEqual([first?.at, first?.until], [1_000, 1_038])
  })

  it("sums up dropped messages, also after the event was forgotten", () => {
    const { events, texts } = setUp()
    let last = events.dropped(undefined, "slow", "a/b", "the queue is full", "queue.capacity")
    for (let more = 0; more < 9; more++) {
      last = events.dropped(last, "slow", "a/b", "the queue is full", "queue.capacity")
    }
    assert.deepStrictEqual(texts("slow"), ["10 messages for the client dropped: the queue is full (queue.capacity)"])
    for (let serial = 0; serial < 5; serial++) events.record("slow", disconnected(String(serial)))
    events.dropped(last, "slow", "a/b", "the queue is full", "queue.capacity")
    assert.strictEqual(
      texts("slow").at(-1),
      "1 message for the client dropped: the queue is full (queue.capacity)"
    )
  })

  it("keeps addresses apart from client ids, and nothing if the settings say so", () => {
    const { events, texts } = setUp()
    events.turnedAway("10.0.0.1", "its address is banned")
    assert.deepStrictEqual(texts("10.0.0.1"), [])
    assert.deepStrictEqual(events.ofAddress("10.0.0.1").map(({ info }) => info.reason), ["its address is banned"])
    const off = setUp({ clients: 0 })
    off.events.record("a", disconnected("1"))
    assert.deepStrictEqual(off.texts("a"), [])
  })
})
