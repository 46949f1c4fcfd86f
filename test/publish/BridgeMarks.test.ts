// The marks by which brokers recognise copies, and the memory of them.
import { assert, describe, it } from "@effect/vitest"
import { markApart } from "../../src/mqtt/markApart.ts"
import { Message } from "../../src/mqtt/Message.ts"
import { TopicTable } from "../../src/mqtt/TopicTable.ts"
import { BridgeMarks } from "../../src/publish/BridgeMarks.ts"
import { contentOf, messageOf } from "../../src/store/storedMessage.ts"

const topics = new TopicTable({ slots: 16 })

const message = (options: { readonly topic?: string; readonly qos?: 0 | 1 | 2 } = {}): Message => {
  const { qos = 1, topic = "a" } = options
  const properties = { userProperties: [["unit", "mm"]] } as const
  return Message.make({ topic, payload: Buffer.from("7"), qos, retain: false, publisher: "c", properties, now: 5 })
}

class TestedBroker {
  readonly journal = { committed: 0 }
  readonly counters = { messages_bridged_repeated_total: 0 }
  readonly names: { current: string; former: Array<string> }
  readonly marks: BridgeMarks

  constructor(name: string, capacity = 10_000) {
    this.names = { current: name, former: [] }
    const { counters, journal } = this
    this.marks = new BridgeMarks({ names: () => this.names, journal, counters, capacity })
  }

  publish(options: Parameters<typeof message>[0] = {}): Message {
    const made = message(options)
    this.marks.mark(made)
    return made
  }

  /** What the network does to a message. */
  get(sent: Message, batch = 1): { readonly isNew: boolean; readonly message: Message } {
    const message = carried(sent)
    return { isNew: this.marks.enter(message, batch), message }
  }
}

const carried = (sent: Message): Message => messageOf(contentOf(sent), topics)

describe("BridgeMarks", () => {
  it("let a message in once, however many copies come, and not into a broker that it has crossed", () => {
    const [a, b, c] = [new TestedBroker("a"), new TestedBroker("b"), new TestedBroker("c")]
    const sent = a.publish()
    const atB = b.get(sent)
    assert.isTrue(atB.isNew)
    assert.isFalse(b.get(sent).isNew)
    const atC = c.get(atB.message)
    assert.isTrue(atC.isNew)
    assert.strictEqual(atC.message.mark?.way.path, " a b c")
    assert.isFalse(c.get(sent).isNew, "the direct way")
    assert.isFalse(a.get(atC.message).isNew, "round")
    assert.isFalse(b.get(atC.message).isNew, "back")
    assert.isTrue(b.get(a.publish()).isNew, "another one")
    assert.strictEqual(b.counters.messages_bridged_repeated_total, 2)
  })

  it("let a message in under each of its topics", () => {
    const [a, b] = [new TestedBroker("a"), new TestedBroker("b")]
    const sent = a.publish()
    const under = (topic: string) => {
      const copy = message({ topic })
      copy.mark = carried(sent).mark
      return b.marks.enter(copy, 1)
    }
    assert.deepStrictEqual(["x", "y", "x", "z", "y"].map(under), [true, true, false, true, false])
  })

  it("take a copy with QoS 1 after one with QoS 0, which may have got lost on its way to a subscriber", () => {
    const [a, b] = [new TestedBroker("a"), new TestedBroker("b")]
    const sent = a.publish()
    const with0 = message({ qos: 0 })
    with0.mark = carried(sent).mark
    assert.isTrue(b.marks.enter(with0, 1))
    assert.isTrue(b.get(sent).isNew)
    assert.isFalse(b.get(sent).isNew)
  })

  it("let a message in again that the store has lost, and make the acknowledgement of a copy wait for the first one", () => {
    const [a, b] = [new TestedBroker("a"), new TestedBroker("b")]
    const sent = a.publish()
    const { message: first } = b.get(sent, 7)
    first.recorded = { batch: 7, number: 1, users: 1, withdrawn: true }
    assert.isFalse(b.get(sent, 8).isNew)
    assert.strictEqual(b.marks.batch, 7)
    b.journal.committed = 7
    assert.isTrue(b.get(sent, 8).isNew)
    assert.isFalse(b.get(sent, 8).isNew)
  })

  it("know the former names of the broker", () => {
    const [a, b] = [new TestedBroker("a"), new TestedBroker("b")]
    const { message: back } = b.get(a.publish())
    a.names.current = "cluster"
    a.names.former.push("a")
    a.marks.renamed()
    assert.isFalse(a.get(back).isNew)
    assert.strictEqual(a.publish().mark?.way.path, " cluster")
  })

  it("forget the oldest messages above the limit, and no others", () => {
    const [a, b] = [new TestedBroker("a"), new TestedBroker("b", 2_048)]
    const sent = Array.from({ length: 5_000 }, () => a.publish())
    for (const one of sent) assert.isTrue(b.get(one, 0).isNew)
    assert.isTrue(sent.slice(-1_000).every((one) => !b.get(one, 0).isNew))
    assert.isTrue(b.get(sent[0] ?? message(), 0).isNew)
  })
})

describe("the mark of a message", () => {
  it("is among the properties in the store, and beside the bytes in memory", () => {
    const a = new TestedBroker("7f3a9c01")
    for (const number of [1, 0xabcdef, 0xffff_ffff, 0x1234_5678_9abc]) {
      const made = a.publish()
      const way = made.mark?.way ?? assert.fail("no mark")
      made.mark = { way, number }
      const stored = contentOf(made)
      assert.include(Buffer.from(stored.packet).toString("latin1"), number.toString(16).padStart(12, "0"))
      const read = messageOf(stored, topics)
      assert.deepStrictEqual(read.mark, { way, number })
      assert.deepStrictEqual(read.properties, made.properties)
      assert.deepStrictEqual(read.payload, made.payload)
      assert.strictEqual(markApart(read), read)
    }
  })

  it("is an ordinary user property if its text is another one", () => {
    const mark = "k3J9x0Qa0000000000b8 7f3a9c01"
    for (const text of ["", "x", mark.slice(0, 20), mark.replace("b8", "bg"), mark.replace(" ", "-"), `${mark} `]) {
      const userProperties = [["emqttd-bridge", text]] as const
      const made = Message.make({
        ...{ topic: "a", payload: Buffer.from("7"), qos: 0, retain: false, publisher: "c", now: 5 },
        properties: { userProperties }
      })
      assert.strictEqual(markApart(made), made, text)
    }
  })
})
