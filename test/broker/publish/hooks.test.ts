// The hook step of `publish` in a real broker, with a hook that responds when the test says so: order, other
// publishers, and all the ways by which messages come in.
import { assert, describe, it } from "@effect/vitest"
import { messageRuleDefaults } from "../../../src/features/messageRules/settings/messageRules.ts"
import type { Message } from "../../../src/mqtt/Message.ts"
import type { MaybeResult, MessageHooks } from "../../../src/broker/publish/MessageHooks.ts"
import { adminCall } from "../../support/adminCall.ts"
import { eventually } from "../../support/eventually.ts"
import { type InnerBroker, startInnerBroker } from "../../support/innerBroker.ts"

/** Topics that begin with "slow/" wait until `respond` is called. */
class SlowHook implements MessageHooks {
  readonly wantsSystem = true
  readonly batchSize = 1
  readonly seen: Array<string> = []
  private readonly waiting = new Map<object, { result: MaybeResult; done: () => void }>()

  wants(): boolean {
    return true
  }

  takesBatches(): boolean {
    return false
  }

  refused(): void {}

  runAll(): void {
    throw new Error("this hook takes no batches")
  }

  run(message: Message, source: object): MaybeResult {
    const known = this.waiting.get(source)
    if (known?.result !== undefined) {
      this.waiting.delete(source)
      return known.result
    }
    this.seen.push(message.topic)
    if (!message.topic.startsWith("slow/")) return message
    this.waiting.set(source, { result: undefined, done: () => {} })
    this.pending.push(() => {
      const waits = this.waiting.get(source)
      if (waits === undefined) return
      waits.result = message
      waits.done()
    })
    return undefined
  }

  whenDecided(source: object, done: () => void): (() => void) | undefined {
    const waits = this.waiting.get(source)
    if (waits === undefined || waits.result !== undefined) return undefined
    waits.done = done
    return () => {}
  }

  readonly pending: Array<() => void> = []

  respond(): void {
    for (const one of this.pending.splice(0)) one()
  }
}

const withHook = async (
  run: (at: InnerBroker, hook: SlowHook) => Promise<void>,
  change: Parameters<typeof startInnerBroker>[0] = (same) => same
) => {
  const at = await startInnerBroker(change)
  const hook = new SlowHook()
  at.broker.services.publish.hooks.messages = hook
  try {
    await run(at, hook)
  } finally {
    await at.stop()
  }
}

describe("the hook step", () => {
  it("keeps the messages of one publisher in order, and nobody else waits", () =>
    withHook(async (at, hook) => {
      const subscriber = await at.connect(5)
      await subscriber.subscribe("#")
      const slow = await at.connect(5)
      const other = await at.connect(5)
      for (const [index, topic] of ["slow/1", "fast/2", "slow/3", "fast/4"].entries()) {
        slow.send({ cmd: "publish", topic, payload: "", qos: 1, messageId: index + 1, dup: false, retain: false })
      }
      await eventually("the hook has the first message", () => hook.pending.length === 1)
      await other.publish("other/1", "", { qos: 1 })
      await subscriber.receive("publish", { topic: "other/1" })
      await subscriber.expectNothing()
      hook.respond()
      await subscriber.receive("publish", { topic: "slow/1" })
      await subscriber.receive("publish", { topic: "fast/2" })
      await eventually("the hook has the third message", () => hook.pending.length === 1)
      await subscriber.expectNothing()
      hook.respond()
      await subscriber.receive("publish", { topic: "slow/3" })
      await subscriber.receive("publish", { topic: "fast/4" })
      for (const messageId of [1, 2, 3, 4]) await slow.receive("puback", { messageId })
      const seen = hook.seen.filter((topic) => !topic.startsWith("$SYS"))
      assert.deepStrictEqual(seen, ["slow/1", "other/1", "fast/2", "slow/3", "fast/4"])
    }))

  it("a slow QoS 2 message is published once", () =>
    withHook(async (at, hook) => {
      const subscriber = await at.connect(5)
      await subscriber.subscribe("#", 2)
      const client = await at.connect(4)
      const done = client.publish("slow/2", "x", { qos: 2 })
      await eventually("the hook has the message", () => hook.pending.length === 1)
      hook.respond()
      await done
      await subscriber.acknowledge(await subscriber.receive("publish", { topic: "slow/2", payload: "x" }))
      await subscriber.expectNothing()
    }))

  it("a connection that ends in the turn of the result stays closed", () =>
    withHook(async (at, hook) => {
      const subscriber = await at.connect(5)
      await subscriber.subscribe("slow/#")
      const client = await at.connect(5, { clientId: "c" })
      client.send({ cmd: "publish", topic: "slow/1", payload: "", qos: 1, messageId: 1, dup: false, retain: false })
      await eventually("the hook has the message", () => hook.pending.length === 1)
      hook.respond()
      at.connection("c").post({ _tag: "Close", reasonCode: 0x8e, reason: "taken over" })
      await client.expectRefused(0x8e)
      await subscriber.expectNothing()
    }))

  it("wills, $SYS, HTTP and rules pass through it", () =>
    withHook(async (at, hook) => {
      const client = await at.connect(4, {
        will: { topic: "slow/will", payload: Buffer.from("w"), qos: 0, retain: false }
      })
      const subscriber = await at.connect(5)
      await subscriber.subscribe("slow/#")
      client.drop()
      await eventually("the hook has the will", () => hook.pending.length === 1)
      const result = adminCall(at, "POST", "/api/v1/publish/", { topic: "slow/http", payload: "h" })
      await eventually("the hook has the message from HTTP", () => hook.pending.length === 2)
      const publisher = await at.connect(4)
      await publisher.publish("t", "1", { qos: 1 })
      await eventually("the hook has the message of the rule", () => hook.pending.length === 3)
      await subscriber.expectNothing()
      hook.respond()
      const topics = (await subscriber.receivePublishes(3)).map(({ topic }) => topic)
      assert.deepStrictEqual(topics.toSorted(), ["slow/http", "slow/rule", "slow/will"])
      assert.isBelow((await result).status, 300)
      await eventually("the hook has a message under $SYS", () =>
        hook.seen.some((topic) => /^\$SYS\/brokers\/.*\/clients\/.*\/disconnected$/.test(topic)))
    }, (settings) => ({
      ...settings,
      message_rules: [{ ...messageRuleDefaults, name: "r", sql: `SELECT payload FROM "t"`, publishTopic: "slow/rule" }]
    })))
})
