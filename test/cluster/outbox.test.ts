// A full outbox drops from the largest share. The stream has no peer and no store.
import { describe, it } from "@effect/vitest"
import { toRoutes } from "../../src/cluster/forward/Entry.ts"
import { Forwarder } from "../../src/cluster/forward/Forwarder.ts"
import { messagesOf, packetAt } from "../../src/cluster/forward/forwardFrames.ts"
import type { OutboxLimits } from "../../src/cluster/forward/Outbox.ts"
import { Counters } from "../../src/metrics/Counters.ts"
import { Message } from "../../src/mqtt/Message.ts"
import { Shape } from "../../src/mqtt/publishLayout.ts"
import { TopicTable } from "../../src/mqtt/TopicTable.ts"
import { Scheduler } from "../../src/base/otp/Scheduler.ts"
import { RouteLevel } from "../../src/broker/router/RemoteRoutes.ts"
import { Journal } from "../../src/store/Journal.ts"
import { assert } from "../support/quickAssert.ts"
import { forwarderStubs } from "./forwarderStubs.ts"
import { MemoryNetwork } from "./MemoryBus.ts"

const outboxOf = (limits: Partial<OutboxLimits>) => {
  const counts = new Counters()
  const topics = new TopicTable({ slots: 256 })
  const reports: Array<string> = []
  const forwarder = new Forwarder({
    ...forwarderStubs(() => 0),
    bus: new MemoryNetwork({ delayMillis: 1 }).node("a"),
    journal: new Journal({ scheduler: new Scheduler({ clock: () => 0 }), counters: counts, enabled: false }),
    topics,
    limits: {
      outboxMessages: 1_000,
      outboxBytes: 1_000_000,
      outboxWhenFull: "drop_oldest",
      forwardTimeoutMillis: 1_000,
      maxMessageBytes: 10_000_000,
      ...limits
    },
    counts,
    deliver: () => null,
    giveBack: () => null,
    wake: () => {},
    onDefect: () => {},
    subscriptionsOn: (_, { text }) => text,
    onLoss: (_, subscriptions) => reports.push(`${subscriptions} loses`),
    onRoom: (_, losses) => reports.push([...losses].join(" "))
  })
  const stream = forwarder.stream("b")
  /** The messages arrive in one chunk, so they can form a run. Each is "topic payload". */
  const publish = (...lines: ReadonlyArray<string>) => {
    const chunk = Buffer.concat(lines.map((line) => {
      const [topic = "", text = ""] = line.split(" ")
      const made = { topic, payload: Buffer.from(text), retain: false, publisher: "p", properties: null, now: 0 }
      const { buffer, end, start } = Message.make({ ...made, qos: 1 })
      return buffer.subarray(start, end)
    }))
    for (let at = 0; at < chunk.length;) {
      const message = packetAt(chunk, at, chunk.length, Shape.Version5, "p", 0, 0, topics)
      at = message.end
      const how = { target: toRoutes, level: RouteLevel.Durable, recipients: undefined, forward: null }
      forwarder.keep(stream, { ...how, message, sequence: forwarder.nextSequence(), storeFirst: false })
    }
  }
  const kept = () =>
    stream.unsent.flatMap((entry) => Array.from(messagesOf(entry, topics), (one) => `${one.topic} ${one.payload}`))
  const acknowledge = (sequence = Infinity) => stream.onAck({ epoch: stream.epoch, sequence })
  return { acknowledge, counts, kept, publish, reports }
}

const topicOf = (line: string) => line.split(" ")[0]

describe("a full outbox", () => {
  it.each(["drop_oldest", "drop_newest"] as const)("agrees with a plain list, with %s (20 runs)", (outboxWhenFull) => {
    for (let seed = 1; seed <= 20; seed++) {
      let state = seed
      const random = (below: number) => (state = (Math.imul(state, 1664525) + 1013904223) >>> 0) % 65_521 % below
      const { acknowledge, kept, publish } = outboxOf({ outboxMessages: 30, outboxWhenFull })
      let model: Array<string> = []
      for (let sequence = 1; sequence <= 400; sequence++) {
        const line = `t${random(1 + random(2 * seed))} ${sequence}`
        publish(line)
        model.push(line)
        if (model.length > 30) {
          const shares = Map.groupBy(model, topicOf)
          const largest = Math.max(...Array.from(shares.values(), ({ length }) => length))
          const losers = model.filter((one) => shares.get(topicOf(one))?.length === largest)
          model = model.filter((one) => one !== losers.at(outboxWhenFull === "drop_oldest" ? 0 : -1))
        }
        if (random(40) === 0) {
          const acknowledged = sequence - random(60)
          acknowledge(acknowledged)
          model = model.filter((one) => Number(one.split(" ")[1]) > acknowledged)
        }
        assert.deepStrictEqual(kept(), model, `seed ${seed}, message ${sequence}`)
      }
    }
  })

  it("goes by the limit that is reached", () => {
    const large = `large ${"x".repeat(200_000)}`
    const { kept, publish } = outboxOf({ outboxMessages: 100 })
    publish(large, large, large, large)
    for (let index = 0; index < 200; index++) publish(`small${index % 2} ${index}`)
    assert.lengthOf(kept().filter((line) => line === large), 4)
    const other = outboxOf({})
    for (let index = 0; index < 200; index++) other.publish(`small ${index}`)
    for (let index = 0; index < 20; index++) other.publish(large)
    assert.lengthOf(other.kept().filter((line) => line !== large), 200)
  })

  it("keeps a command that has arrived in one chunk with the flood", () => {
    const { kept, publish } = outboxOf({ outboxMessages: 100 })
    for (let index = 0; index < 10; index++) publish(...Array(20).fill("flood x"), `command ${index}`)
    assert.lengthOf(kept().filter((line) => topicOf(line) === "command"), 10)
    assert.lengthOf(kept(), 100)
  })

  it("takes one message that is larger than itself, and keeps the others", () => {
    const { kept, publish } = outboxOf({ outboxBytes: 10_000 })
    publish("command 1")
    for (let index = 0; index < 5; index++) {
      publish(`large ${"x".repeat(20_000 + index)}`)
      assert.deepStrictEqual(kept().map(({ length }) => length), [9, 20_006 + index])
    }
  })

  it("names each subscription that loses messages once, and counts them", () => {
    const { acknowledge, counts, publish, reports } = outboxOf({ outboxMessages: 9 })
    publish("quiet x")
    for (const topic of ["one", "two"]) for (let index = 0; index < 10; index++) publish(`${topic} x`)
    acknowledge()
    assert.deepStrictEqual(reports, ["one loses", "two loses", "one,6 two,6"])
    assert.strictEqual(counts.forward_dropped_full_total, 12)
  })
})
