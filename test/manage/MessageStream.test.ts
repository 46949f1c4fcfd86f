// The queue of one event stream: its limit, and what leaves it.
import { assert, describe, it } from "@effect/vitest"
import { MessageStream } from "../../src/manage/messages/MessageStream.ts"
import { Message } from "../../src/mqtt/Message.ts"

const message = (topic: string, size = 1, expiry?: number): Message =>
  Message.make({
    topic,
    payload: Buffer.alloc(size),
    qos: 0,
    retain: false,
    publisher: "p",
    properties: expiry === undefined ? null : { messageExpiryInterval: expiry },
    now: 0
  })

const setUp = (maxBytes: number) => {
  const clock = { now: 0, dropped: 0 }
  const stream = new MessageStream({
    clientId: "s",
    subscriptions: [],
    groups: { passOn: () => false, wakeQueuesOf: () => {} },
    window: Infinity,
    maxBytes: () => maxBytes,
    now: () => clock.now,
    onDropped: () => clock.dropped++
  })
  const deliver = (...args: Parameters<typeof message>) => stream.deliver(message(...args), {} as never)
  /** Topics, and the numbers of dropped messages. */
  const all = () => {
    const taken: Array<string | number> = []
    for (let next = stream.take(); next !== undefined && next._tag !== "End"; next = stream.take()) {
      if (next._tag === "Message") taken.push(next.message.topic)
      else if (next._tag === "Dropped") taken.push(next.count)
    }
    return taken
  }
  return { stream, deliver, all, clock }
}

describe("MessageStream", () => {
  it("drops new messages when it is full, and says at which position", () => {
    const { all, clock, deliver, stream } = setUp(1_000)
    for (const topic of ["a", "b", "c"]) deliver(topic, 380)
    deliver("d", 380)
    assert.strictEqual(stream.take()?._tag, "Message")
    deliver("e", 380)
    assert.deepStrictEqual(all(), ["b", 2, "e"])
    assert.strictEqual(clock.dropped, 2)
  })

  it("takes a message that is larger than its limit if no other one waits", () => {
    const { all, deliver } = setUp(100)
    deliver("large", 10_000)
    deliver("small")
    assert.deepStrictEqual(all(), ["large", 1])
    deliver("next")
    assert.deepStrictEqual(all(), ["next"])
  })

  it("keeps back what has expired, and what the reader may not read any more", () => {
    const { all, clock, deliver, stream } = setUp(10_000)
    deliver("expires", 1, 5)
    deliver("secret")
    deliver("open")
    clock.now = 5_000
    stream.mayRead = (topic) => topic !== "secret"
    assert.deepStrictEqual(all(), ["open"])
  })

  it("keeps the order while it is never empty", () => {
    const { deliver, stream } = setUp(1_000_000)
    deliver("t/0")
    for (let i = 1; i < 5_000; i++) {
      deliver(`t/${i}`)
      const next = stream.take()
      assert.strictEqual(next?._tag === "Message" && next.message.topic, `t/${i - 1}`)
    }
    assert.isBelow(Reflect.get(stream, "queue").length, 2_100)
  })
})
