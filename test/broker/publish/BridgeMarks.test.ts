// The marks by which brokers recognise copies, and the memory of them.
import { assert, describe, it } from "@effect/vitest"
import { fittingMark, markSize, writeMark } from "../../../src/mqtt/bridgeMark.ts"
import { hashPayload } from "../../../src/mqtt/hashPayload.ts"
import { markApart } from "../../../src/mqtt/markApart.ts"
import { Message } from "../../../src/mqtt/Message.ts"
import { TopicTable } from "../../../src/mqtt/TopicTable.ts"
import { BridgeMarks } from "../../../src/broker/publish/BridgeMarks.ts"
import { contentOf, messageOf } from "../../../src/store/storedMessage.ts"

const topics = new TopicTable({ slots: 16 })

interface Options {
  readonly topic?: string
  readonly qos?: 0 | 1 | 2
  readonly retain?: boolean
  readonly payload?: string
  readonly publisher?: string
  /** The text of a mark among the properties. */
  readonly mark?: string
}

const message = ({ mark, payload = "7", publisher = "c", qos = 1, retain = false, topic = "a" }: Options = {}) => {
  const properties = { userProperties: [mark === undefined ? ["unit", "mm"] : ["emqttd-bridge", mark]] } as const
  return Message.make({ topic, payload: Buffer.from(payload), qos, retain, publisher, properties, now: 5 })
}

/** The message as the decoder of a connection gives it. */
const received = (options: Options): Message => {
  const read = markApart(message(options))
  read.mark &&= fittingMark(read.mark, read)
  return read
}

const textOf = ({ mark = assert.fail("no mark") }: Message): string => {
  const bytes = Buffer.alloc(markSize(mark))
  writeMark(mark, bytes, 0)
  return bytes.toString("latin1", "\x26\0\x0demqttd-bridge\0\0".length)
}

class TestedBroker {
  readonly journal = { committed: 0, announced: 0, announce: () => ++this.journal.announced }
  readonly counters = { messages_bridged_repeated_total: 0 }
  readonly names: { current: string; former: Array<string> }
  readonly marks: BridgeMarks

  constructor(name: string, capacity = 10_000) {
    this.names = { current: name, former: [] }
    const { counters, journal } = this
    this.marks = new BridgeMarks({
      names: () => this.names,
      journal,
      counters,
      history: { droppedFrom: () => {} },
      capacity
    })
  }

  publish(options: Options = {}): Message {
    const made = message(options)
    this.marks.mark(made)
    return made
  }

  /** What the network does to a message. */
  get(sent: Message, batch = 1): { readonly isNew: boolean; readonly message: Message } {
    const message = carried(sent)
    return { isNew: this.marks.enter(message, batch, false), message }
  }

  /** A client publishes a message with the text of a mark. */
  takes(options: Options): boolean {
    return this.marks.enter(received(options), 0, false)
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
    assert.strictEqual(atC.message.mark?.trail.visits.map(({ name }) => name).join(), "a,b,c")
    assert.isFalse(c.get(sent).isNew, "the direct way")
    assert.isFalse(a.get(atC.message).isNew, "round")
    assert.isFalse(b.get(atC.message).isNew, "back")
    assert.isTrue(b.get(a.publish()).isNew, "another one")
    assert.strictEqual(b.counters.messages_bridged_repeated_total, 2)
  })

  it("let a message in under each of its topics", () => {
    const [a, b] = [new TestedBroker("a"), new TestedBroker("b")]
    const sent = a.publish()
    const under = (topic: string) => b.takes({ topic, mark: textOf(sent) })
    assert.deepStrictEqual(["x", "y", "x", "z", "y"].map(under), [true, true, false, true, false])
  })

  it("take a copy with QoS 1 after one with QoS 0, which may have got lost on its way to a subscriber", () => {
    const [a, b] = [new TestedBroker("a"), new TestedBroker("b")]
    const sent = a.publish()
    assert.isTrue(b.takes({ qos: 0, mark: textOf(sent) }))
    assert.isTrue(b.get(sent).isNew)
    assert.isFalse(b.get(sent).isNew)
  })

  it("take a copy with RETAIN after one without", () => {
    const [a, b] = [new TestedBroker("a"), new TestedBroker("b")]
    const mark = textOf(a.publish())
    assert.deepStrictEqual([false, true, true, false].map((retain) => b.takes({ retain, mark })), [
      true,
      true,
      false,
      false
    ])
  })

  it("take another payload with a copied mark as a new message, also where the mark has been", () => {
    const [a, b] = [new TestedBroker("a"), new TestedBroker("b")]
    const mark = textOf(b.get(a.publish()).message)
    for (const broker of [a, b]) {
      for (const payload of ["8", "", "7\0", "77"]) assert.isTrue(broker.takes({ mark, payload }), payload)
    }
  })

  it("take a message that returns under another topic, also after a restart, but not for ever", () => {
    let mark = textOf(new TestedBroker("a").publish({ topic: "command" }))
    const returns = (topic: string) => {
      const again = received({ mark, topic })
      const isNew = new TestedBroker("a").marks.enter(again, 0, false)
      mark = textOf(again)
      return isNew
    }
    const topics = ["command", "state", "state", "command", "x/state", "x/x/state"]
    assert.deepStrictEqual(topics.map(returns), [false, true, false, false, true, false])
    assert.strictEqual(received({ mark }).mark?.trail.hops, 1)
  })

  it("take a name without the hash of a topic for any topic", () => {
    assert.isFalse(new TestedBroker("a").takes({ mark: "k3J9x0Qa0000000000b8 a", topic: "any" }))
  })

  it("are not fooled by the next numbers with the right topic and payload", () => {
    const [a, b] = [new TestedBroker("a"), new TestedBroker("b")]
    const first = a.publish({ payload: "ON" })
    const { salt, topics, trail } = first.mark ?? assert.fail("no mark")
    for (let number = 2; number < 12; number++) {
      const forged = message({ payload: "ON" })
      forged.mark = { trail, topics, number, salt, high: 0, low: 0 }
      hashPayload(forged, salt, number, forged.mark)
      for (const mark of [textOf(forged), textOf(forged).replace(/\.\w+$/, "")]) {
        assert.isTrue(b.takes({ mark, payload: "ON" }))
        assert.isFalse(b.takes({ mark, payload: "ON" }), "the forged mark is valid")
      }
      assert.isTrue(b.get(a.publish({ payload: "ON" })).isNew)
    }
  })

  it("remember the messages of a bridge while other clients invent marks", () => {
    const [a, b] = [new TestedBroker("a"), new TestedBroker("b", 64 * 1_024)]
    const sent = a.publish()
    assert.isTrue(b.get(sent).isNew)
    for (let count = 0; count < 1_000; count++) {
      const publisher = `guest ${count % 5}`
      b.takes({ publisher, mark: `${String(count).padStart(8, "s")}000000000001 x` })
      b.takes({ publisher, mark: textOf(sent).slice(0, 20) + " x", payload: `${count}` })
    }
    assert.isFalse(b.get(sent).isNew)
  })

  it("recognise copies that a plugin changes, and pass them on with a seal for the new payload", () => {
    const [a, b] = [new TestedBroker("a"), new TestedBroker("b")]
    const mark = textOf(a.publish())
    const changed = ["7 at noon", "7 at night"].map((payload) => {
      const made = message({ payload })
      made.mark = received({ mark }).mark
      return made
    })
    assert.deepStrictEqual(changed.map((one) => b.marks.enter(one, 0, true)), [true, false])
    assert.isFalse(a.takes({ mark: textOf(changed[0] ?? message()), payload: "7 at noon" }))
  })

  it("seal a mark that has no seal", () => {
    const [b, c] = [new TestedBroker("b"), new TestedBroker("c")]
    const old = "k3J9x0Qa0000000000b8 old"
    const atB = received({ mark: old })
    assert.isTrue(b.marks.enter(atB, 0, false))
    assert.match(textOf(atB), /^k3J9x0Qa0000000000b8 old e40c292c~b\.0{8}[\da-f]{16}$/)
    assert.deepStrictEqual([textOf(atB), old].map((mark) => c.takes({ mark })), [true, false])
    assert.isTrue(c.takes({ mark: old, payload: "8" }))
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

  it("ask for the commit of each batch, because they keep its messages until then", () => {
    const [a, b] = [new TestedBroker("a"), new TestedBroker("b")]
    for (const batch of [1, 1, 1, 2]) b.get(a.publish(), batch)
    assert.strictEqual(b.journal.announced, 2)
  })

  it("know the former names of the broker", () => {
    const [a, b] = [new TestedBroker("a"), new TestedBroker("b")]
    const { message: back } = b.get(a.publish())
    a.names.current = "cluster"
    a.names.former.push("a")
    a.marks.renamed()
    assert.isFalse(a.get(back).isNew)
    assert.strictEqual(a.publish().mark?.trail.visits[0]?.name, "cluster")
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
      made.mark = { ...made.mark ?? assert.fail("no mark"), number }
      const stored = contentOf(made)
      assert.include(Buffer.from(stored.packet).toString("latin1"), number.toString(16).padStart(12, "0"))
      const read = messageOf(stored, topics)
      assert.deepStrictEqual(read.mark, made.mark)
      assert.deepStrictEqual(read.properties, made.properties)
      assert.deepStrictEqual(read.payload, made.payload)
      assert.strictEqual(markApart(read), read)
    }
  })

  it("is stored as it was if it has no seal", () => {
    const mark = "k3J9x0Qa0000000000b8 7f3a9c01"
    assert.strictEqual(textOf(carried(received({ mark }))), mark)
  })

  it("has the same hash in every version", () => {
    const digest = { high: 0, low: 0 }
    hashPayload(message({ payload: "seven bytes and more!!!" }), 0x0302_0100, -2, digest)
    assert.deepStrictEqual(digest, { high: -54200500, low: -521871913 })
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
