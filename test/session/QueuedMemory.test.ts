import { assert, describe, it } from "@effect/vitest"
import { Message } from "../../src/mqtt/Message.ts"
import {
  deliveryOverhead,
  type MemoryHolder,
  messageOverhead,
  QueuedMemory
} from "../../src/session/outgoing/QueuedMemory.ts"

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

class Holder implements MemoryHolder {
  readonly heldBytes: number
  readonly isStored: boolean
  asked = 0

  constructor(memory: QueuedMemory, heldBytes: number, isStored: boolean) {
    this.heldBytes = heldBytes
    this.isStored = isStored
    memory.add(this)
  }

  giveBack(): void {
    this.asked++
  }
}

const fill = (memory: QueuedMemory, bytes: number) => memory.hold(message(bytes))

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

  it("asks nobody while there is room", () => {
    const memory = new QueuedMemory(1_000_000)
    const holder = new Holder(memory, 900_000, true)
    fill(memory, 900_000)
    memory.relieve()
    assert.strictEqual(holder.asked, 0)
  })

  it("asks the sessions that hold the most, first those that lose nothing", () => {
    const memory = new QueuedMemory(1_000_000)
    const largeStored = new Holder(memory, 600_000, true)
    const smallStored = new Holder(memory, 1_000, true)
    const largeOther = new Holder(memory, 500_000, false)
    fill(memory, 1_101_000)
    memory.relieve()
    assert.deepStrictEqual([largeStored.asked, smallStored.asked, largeOther.asked], [1, 0, 0])
  })

  it("asks others when what is on disk does not suffice, and nobody twice before the answer", () => {
    const memory = new QueuedMemory(1_000_000)
    const stored = new Holder(memory, 1_000, true)
    const large = new Holder(memory, 900_000, false)
    const small = new Holder(memory, 1_000, false)
    fill(memory, 1_100_000)
    memory.relieve()
    memory.relieve()
    assert.deepStrictEqual([stored.asked, large.asked, small.asked], [1, 1, 0])
    memory.answered(stored)
    memory.answered(large)
    memory.relieve()
    assert.deepStrictEqual([stored.asked, large.asked, small.asked], [2, 2, 0])
  })
})
