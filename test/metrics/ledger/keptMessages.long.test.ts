// Retained and delayed messages are charged to their owners, at every entrance and on every node.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import type { Broker } from "../../../src/app/Broker.ts"
import { messageRuleDefaults } from "../../../src/features/messageRules/settings/messageRules.ts"
import type { Settings } from "../../../src/config/Settings.ts"
import type { Resource } from "../../../src/metrics/ledger/Ledger.ts"
import { Message } from "../../../src/mqtt/Message.ts"
import { AckMode, brokerSource } from "../../../src/broker/publish/Source.ts"
import { BrokerCluster } from "../../cluster/BrokerCluster.ts"
import { ackCodeOf, logged, passTime, usingBroker } from "../../broker/publish/rewriteBroker.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { eventually } from "../../support/eventually.ts"

type At = { readonly broker: Broker }
type Limits = { readonly [Section in "delayed" | "quotas" | "retain"]?: Partial<Settings[Section]> }

const local = "address 127.0.0.1"

const limited = ({ delayed, quotas, retain }: Limits) => (all: Settings): Settings => ({
  ...all,
  store: { ...all.store, durability: "memory" },
  delayed: { ...all.delayed, ...delayed },
  quotas: { ...all.quotas, ...quotas },
  retain: { ...all.retain, ...retain }
})

const held = ({ broker }: At, resource: Resource) => Object.fromEntries(broker.services.ledger.held[resource].byOwner)

/** Publishes a retained message of a verified user. Calls without an `await` between them are one turn. */
const accepts = ({ broker: { services } }: At, userName: string, topic: string, payload = "x"): boolean => {
  const publisher = { clientId: userName, userName, address: "10.0.0.1", by: "users" }
  const { now } = services.scheduler
  const message = Message.make({ topic, payload, qos: 1, retain: true, publisher, properties: null, now })
  return services.publish(message, { ...brokerSource, ackMode: AckMode.ReasonCode }).reasonCode < 0x80
}

const takeAll = (at: At, user: string, prefix = user): number => {
  let count = 0
  while (count < 99 && accepts(at, user, `${prefix}/${count}`)) count++
  return count
}

describe("retained messages", () => {
  it("of a modest owner get in when another one has the whole limit", () =>
    usingBroker({ change: limited({ retain: { maxMessages: 40 } }) }, async (at) => {
      assert.deepStrictEqual(["hog", "ann", "bob", "eve"].map((user) => takeAll(at, user)), [40, 2, 1, 1])
      assert.isFalse(accepts(at, "hog", "ann/0"), "that would make the reserve free again")
      assert.isTrue(accepts(at, "ann", "hog/0"))
      await eventually("the topic has changed its owner", () => held(at, "retained_messages")["user ann"] === 3)
      assert.strictEqual(held(at, "retained_messages")["user hog"], 39)
    }))

  it("can be replaced and deleted above a quota", () =>
    usingBroker({ change: limited({ quotas: { retained_messages: 2, retained_bytes: 100 } }) }, async (at) => {
      assert.deepStrictEqual([takeAll(at, "ann"), takeAll(at, "bob")], [2, 2])
      assert.deepStrictEqual([accepts(at, "ann", "ann/0", "x".repeat(80)), accepts(at, "ann", "bob/0")], [false, false])
      const lower = limited({ quotas: { retained_messages: 1, retained_bytes: 1 } })
      await Effect.runPromise(at.broker.reload(lower(at.broker.currentSettings)))
      assert.match(logged(at, "retained message refused"), /"quotas.retained_messages","owner":"user ann"/)
      assert.isTrue(accepts(at, "ann", "ann/0", "y"))
      for (const topic of ["ann/0", "ann/1", "bob/0", "bob/1"]) assert.isTrue(accepts(at, "ann", topic, ""))
      await eventually("all are deleted", () => at.broker.services.retainer.count === 0)
      assert.deepStrictEqual([held(at, "retained_messages"), held(at, "retained_bytes")], [{}, {}])
    }))

  it("count with the levels of their topics towards the memory", () =>
    usingBroker({ change: limited({}) }, async (at) => {
      const { retainer } = at.broker.services
      retainer.settings = { ...retainer.settings, maxMemoryBytes: 100_000 }
      assert.deepStrictEqual([takeAll(at, "hog", "a/".repeat(100)), accepts(at, "ann", "a")], [9, true])
      await eventually("the log", () => logged(at, "retained message refused").includes("memory_high_watermark"))
    }))

  it("that were acknowledged with a delay are retained when due, up to the quota once more", () =>
    usingBroker({ change: limited({ quotas: { retained_messages: 2 } }) }, async (at) => {
      const { retainer } = at.broker.services
      assert.deepStrictEqual([takeAll(at, "ann", "$delayed/600"), takeAll(at, "ann")], [2, 2])
      passTime(at.broker, 600)
      await eventually("all are retained", () => retainer.count === 4)
      assert.deepStrictEqual([retainer.promised.memory.total, takeAll(at, "ann", "$delayed/600/more")], [0, 0])
    }))

  it.each([
    ["quotas.retained_messages", { quotas: { retained_messages: 30 } }],
    ["retain.max_messages", { retain: { maxMessages: 30 } }]
  ])("of a message rule count for the publisher, and %s does not hold up the rule", (limit, limits) => {
    const sql = `SELECT * FROM "in/#"`
    const rule = { ...messageRuleDefaults, name: "copy", sql, publishTopic: "out/${topic}", publishRetain: true }
    const change = (all: Settings) => ({ ...limited(limits)(all), message_rules: [rule] })
    return usingBroker({ change }, async (at) => {
      assert.deepStrictEqual([takeAll(at, "hog", "in"), accepts(at, "ann", "in/ann")], [30, true])
      await eventually("the result is retained", () => at.broker.services.retainer.get("out/in/ann") !== undefined)
      assert.deepStrictEqual(held(at, "retained_messages"), { "user hog": 30, "user ann": 2 })
      await eventually("a dead letter", () => at.lines.join().includes(`user hog has reached ${limit}`))
    })
  })
})

describe("delayed messages", () => {
  it("of others get in when four client ids have the whole limit, also from the same address", () =>
    usingBroker({ change: limited({ delayed: { maxMessages: 40, maxMessagesPerPublisher: 10 } }) }, async (at) => {
      const counts: Array<number> = []
      while (counts.length < 7) {
        const client = await at.connect(5)
        let count = 0
        while (await ackCodeOf(client, "$delayed/600/a") === 0) count++
        counts.push(count)
      }
      assert.deepStrictEqual(counts, [10, 10, 10, 10, 1, 1, 0])
      assert.strictEqual(takeAll(at, "ann", "$delayed/600"), 2)
    }))

  it("have a quota that new client ids do not renew", () =>
    usingBroker({ change: limited({ quotas: { delayed_messages: 1 } }) }, async (at) => {
      for (const code of [0, 0x97]) assert.strictEqual(await ackCodeOf(await at.connect(5), "$delayed/600/a"), code)
      assert.include(logged(at, "delayed message refused"), `"quotas.delayed_messages","owner":"${local}"`)
    }))
})

describe("the owner", () => {
  it("outlives a crash, also that of a will with an unverified user name", async () => {
    const at = await new DurableBroker().start()
    try {
      accepts(at, "ann", "now")
      accepts(at, "bob", "$delayed/600/later")
      const will = { topic: "will", payload: Buffer.from("x"), qos: 1, retain: true } as const
      await (await at.durable(5, "c", { username: "ann", will })).publish("own", "x", { qos: 1, retain: true })
      await at.crash()
      assert.deepStrictEqual(held(at, "delayed_messages"), { "user bob": 1 })
      assert.strictEqual(at.broker.services.retainer.get("own")?.publisher, "c")
      passTime(at.broker, 600)
      await eventually("all are retained", () => at.broker.services.retainer.count === 4)
      assert.deepStrictEqual(held(at, "retained_messages"), { "user ann": 1, "user bob": 1, [local]: 2 })
      assert.deepStrictEqual([held(at, "delayed_messages"), held(at, "delayed_bytes")], [{}, {}])
    } finally {
      await at.stop()
    }
  })

  it("reaches another node, which takes acknowledged messages above its own limits", async () => {
    const cluster = new BrokerCluster()
    try {
      const [a, b] = await cluster.start("a", "b")
      assert(a?.broker.clusteredNode !== undefined && b !== undefined)
      const { retainer } = b.broker.services
      retainer.settings = { ...retainer.settings, maxMessages: 0 }
      for (const topic of ["now", "$delayed/600/later"]) accepts(a, "ann", topic)
      await eventually("the replica is there", () => retainer.count === 1)
      await Effect.runPromise(a.broker.clusteredNode.leave([]))
      assert.deepStrictEqual(held(b, "retained_messages"), { "user ann": 1 })
      assert.deepStrictEqual([held(a, "delayed_messages"), held(b, "delayed_messages")], [{}, { "user ann": 1 }])
    } finally {
      await cluster.stop()
    }
  })
})
