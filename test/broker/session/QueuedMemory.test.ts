import { assert, describe, it } from "@effect/vitest"
import { Message } from "../../../src/mqtt/Message.ts"
import type { Owner } from "../../../src/metrics/ledger/Owner.ts"
import { deliveryOverhead, MemoryUsage, messageOverhead } from "../../../src/broker/session/outgoing/MemoryHolder.ts"
import { QueuedMemory } from "../../../src/broker/session/outgoing/QueuedMemory.ts"

const message = (bytes: number) =>
  Message.make({
    topic: "t",
    payload: new Uint8Array(bytes),
    qos: 1,
    retain: false,
    publisher: "p",
    properties: null,
    now: 0
  })

const times = <One>(count: number, make: (index: number) => One) => Array.from({ length: count }, (_, at) => make(at))
const messages = (count: number, bytes = 10_000) => times(count, () => message(bytes))

/** Returns the requests that the holder gets. */
const holder = (memory: QueuedMemory, owner: Owner, held: ReadonlyArray<Message>, kind?: "pinned" | "spillable") => {
  const requests: Array<number> = []
  for (const one of held) memory.hold(one)
  const measure = () => {
    const holding = new MemoryUsage()
    for (const one of held) holding.addDroppable(one)
    return kind === undefined ? holding : Object.assign(new MemoryUsage(), { [kind]: holding.droppable })
  }
  memory.add({ owner, measure, giveBack: (kept) => requests.push(kept) })
  return requests
}

describe("the memory of queued messages", () => {
  it("counts a message once, and each delivery of it", () => {
    const memory = new QueuedMemory(1_000_000)
    const shared = message(10_000)
    const size = shared.end - shared.start
    for (let session = 0; session < 1_000; session++) memory.hold(shared)
    assert.strictEqual(memory.used, size + messageOverhead + 1_000 * deliveryOverhead)
    for (let session = 0; session < 1_000; session++) memory.release(shared)
    assert.strictEqual(memory.used, 0)
  })

  it("asks nobody while there is room, and then only for a spill if that is enough", () => {
    const memory = new QueuedMemory(1_000_000)
    const stored = [60, 1].map((count) => holder(memory, "user a", messages(count), "spillable"))
    memory.watch()
    assert.isEmpty(stored.flat())
    const other = holder(memory, "user a", messages(50))
    memory.watch()
    memory.watch()
    assert.deepStrictEqual([...stored, other], [[Infinity], [], []])
  })

  it("lets the largest owner pay, though another one has the largest session", () => {
    const memory = new QueuedMemory(1_000_000)
    const greedy = times(20, () => holder(memory, "user a", messages(5)))
    const modest = [holder(memory, "user b", messages(20)), holder(memory, "user a", messages(1))]
    memory.watch()
    assert.isEmpty(modest.flat())
    for (const [kept = 0] of greedy) assert.closeTo(kept, 26_500, 500)
  })

  it("charges a fleet once for the messages that its sessions share", () => {
    const memory = new QueuedMemory(1_000_000)
    const shared = messages(10)
    const fleet = times(50, () => holder(memory, "user fleet", shared))
    const greedy = holder(memory, "user a", messages(90))
    memory.watch()
    assert.deepStrictEqual([fleet.flat().length, greedy.length], [0, 1])
  })

  it("drops nothing of others for messages that a client does not acknowledge", () => {
    const memory = new QueuedMemory(1_000_000)
    holder(memory, "user a", messages(200), "pinned")
    const modest = holder(memory, "user a", messages(200, 10))
    memory.watch()
    assert.isEmpty(modest)
  })

  it("spares one large message among many small sessions of its owner", () => {
    const memory = new QueuedMemory(1_000_000)
    const greedy = times(100, () => holder(memory, "user a", messages(1)))
    const modest = holder(memory, "user a", messages(1, 300_000))
    memory.watch()
    assert.deepStrictEqual([greedy.flat().length, modest.length], [100, 0])
  })
})

describe("while sockets hold too much", () => {
  const MB = 1_000_000
  const crowded = () => {
    const memory = new QueuedMemory(64 * MB)
    const sender = (owner: Owner, bytes = 0) => {
      const one = {
        owner,
        sentBytes: bytes,
        unreadBytes: bytes,
        progress: 0,
        events: new Set<string>(),
        measure: () => null,
        giveBack: () => {},
        measureSent: () => bytes,
        wake: () => void one.events.add("woken"),
        disconnectStalled: () => void one.events.add("disconnected")
      }
      memory.add(one)
      memory.unsentChanged(bytes)
      return one
    }
    return { memory, sender, greedy: times(40, () => sender("user a", MB)) }
  }

  it("only the largest owner pauses, and its idle clients get one large message of each topic", () => {
    const { greedy: [greedy], memory, sender } = crowded()
    assert.isTrue(memory.pauses(greedy!, 10, "small"))
    assert.isFalse(memory.pauses(sender("user b", 2 * MB), 15 * MB, "large"))
    assert.isFalse(memory.pauses(sender("user a"), 10, "small"))
    const paused = ["large", "large", "other"].map((topic) => memory.pauses(sender("user a"), 4 * MB, topic))
    assert.deepStrictEqual(paused, [false, true, false])
  })

  it("a stalled client is disconnected only if another one waits for it", () => {
    const { greedy: [stalled, slow], memory, sender } = crowded()
    const [modest, waiting] = [sender("user b", MB), sender("user a")]
    const pass = (from: number) => times(20, (second) => memory.tick((slow!.progress = from + second) * 1000))
    pass(0)
    assert.isEmpty(stalled!.events)
    assert.isTrue(memory.pauses(waiting, 15 * MB, "large"))
    pass(20)
    memory.unsentChanged(-39 * MB)
    const events = [stalled!, slow!, modest, waiting].map(({ events }) => [...events])
    assert.deepStrictEqual(events, [["disconnected"], [], [], ["woken"]])
  })
})

it("an arriving packet displaces the silent ones of the largest owner", () => {
  const { unfinished } = new QueuedMemory(4_000_000)
  const evicted = new Set<string>()
  const begin = (name: string, owner: Owner, bytes: number) =>
    unfinished.change({ owner, evict: () => evicted.add(name) }, 0, bytes)
  begin("other owner", "user b", 200_000)
  begin("small", "user a", 20_000)
  times(29, () => begin("greedy", "user a", 60_000))
  assert.isEmpty(evicted)
  begin("arriving", "user a", 800_000)
  assert.deepStrictEqual([...evicted], ["greedy"])
  assert.isAtMost(unfinished.claims().reduce((sum, { bytes }) => sum + bytes, 0), 1_500_000)
})
