// What operators see of a bridge: what waits for the remote broker and since when, what was dropped and why, and how
// fast messages go. The bridges with `start = "manual"` keep messages and connect to nobody.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { madeBridgeName } from "../../../src/broker/session/bridges/MadeBridge.ts"
import type { BridgeStatus } from "../../../src/features/bridges/BridgeStatus.ts"
import {
  bridgeDefaults,
  type BridgeSettings,
  bridgeTopicDefaults
} from "../../../src/features/bridges/settings/bridges.ts"
import type { Settings } from "../../../src/config/Settings.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { eventually } from "../../support/eventually.ts"
import { type InnerBroker, startInnerBroker } from "../../support/innerBroker.ts"
import { BridgesService } from "../../../src/features/bridges/BridgesService.ts"

const bridge = (given: Partial<BridgeSettings>): BridgeSettings => ({
  ...bridgeDefaults,
  name: "cloud",
  addresses: ["mqtt://127.0.0.1:1"],
  start: "manual",
  topics: [{ filter: "#", ...bridgeTopicDefaults }],
  ...given
})

const withBridge = (given: Partial<BridgeSettings>) => (settings: Settings): Settings => ({
  ...settings,
  queue: { ...settings.queue, storeQoS0: false },
  bridges: [bridge(given)]
})

/** The status, with the age of messages on disk. */
const statusOf = async ({ broker: { extensions } }: Pick<InnerBroker, "broker">): Promise<BridgeStatus> => {
  await Effect.runPromise(extensions.get(BridgesService)?.readWaiting ?? Effect.void)
  const status = extensions.get(BridgesService)?.list()[0]
  if (status === undefined) throw new Error("the broker has no bridge")
  return status
}

const connectionOf = async (broker: Pick<InnerBroker, "broker">) => {
  const { connections: [connection] } = await statusOf(broker)
  if (connection === undefined) throw new Error("the bridge has no connection")
  return connection
}

describe("the status of a bridge", () => {
  it("has number, size and age of the messages that wait, also if all of them are on disk", async () => {
    const broker = await new DurableBroker(withBridge({})).start()
    try {
      assert.deepInclude(await connectionOf(broker), { state: "stopped", queuedMessages: 0, oldestMillis: undefined })
      const client = await broker.connect(5, { clientId: "sensor" })
      const begun = performance.now()
      for (let n = 0; n < 20; n++) await client.publish("a", "x".repeat(1_000), { qos: 1 })
      const before = await connectionOf(broker)
      assert.strictEqual(before.queuedMessages, 20)
      assert.isAtLeast(before.queuedBytes, 20_000)
      await broker.restart()
      const after = await connectionOf(broker)
      assert.strictEqual(after.queuedMessages, 20)
      assert.approximately(after.queuedBytes, before.queuedBytes, 2_000)
      assert.isAtLeast(after.oldestMillis ?? 0, before.oldestMillis ?? Infinity)
      assert.isAtMost(after.oldestMillis ?? Infinity, performance.now() - begun + 1_000)
    } finally {
      await broker.stop()
    }
  })

  it("counts what the session drops, by reason, also after a restart", async () => {
    const broker = await new DurableBroker(withBridge({ queueMessages: 5 })).start()
    try {
      const publish = async (count: number, qos: 0 | 1) => {
        const client = await broker.connect(5, { clientId: "sensor" })
        for (let n = 0; n < count; n++) await client.publish("a", "x", { qos })
        // The response says that the broker has handled all before it.
        await client.ping()
      }
      await publish(8, 1)
      await publish(2, 0)
      await eventually("three drops", async () => (await statusOf(broker)).dropped.queue_full === 3)
      assert.deepStrictEqual((await statusOf(broker)).dropped, { queue_full: 3, offline_qos0: 2 })
      await broker.restart()
      assert.deepStrictEqual((await statusOf(broker)).dropped, {})
      await publish(2, 1)
      await eventually("two drops", async () => (await statusOf(broker)).dropped.queue_full === 2)
    } finally {
      await broker.stop()
    }
  })

  it("warns once when the queue is nearly full, and says when this is over", async () => {
    const broker = await startInnerBroker(withBridge({ queueMessages: 10 }))
    try {
      const lines = (text: string) => broker.lines.filter((line) => line.includes(text))
      const client = await broker.connect(5)
      for (let n = 0; n < 7; n++) await client.publish("a", "x", { qos: 1 })
      assert.deepStrictEqual((await statusOf(broker)).nearlyFull, [])
      await client.publish("a", "x", { qos: 1 })
      await eventually("the alarm", async () => (await statusOf(broker)).nearlyFull.includes("queue_messages"))
      assert.match(lines("nearly full")[0] ?? "", /bridges\.cloud\.queue_messages.*"reached":8,"allowed":10/)
      await client.publish("a", "x", { qos: 1 })
      const session = broker.session("bridge:cloud")
      session.command({ _tag: "Step", run: () => session.outgoing.release() })
      await eventually("the end of the alarm", async () => (await statusOf(broker)).nearlyFull.length === 0)
      assert.strictEqual(lines("nearly full").length, 1)
      assert.strictEqual(lines("has room again").length, 1)
    } finally {
      await broker.stop()
    }
  })

  it("has the rates of both directions and the time until the remote broker responds", async () => {
    const remote = await startInnerBroker()
    const broker = await startInnerBroker(withBridge({
      start: "automatic",
      addresses: [`mqtt://127.0.0.1:${remote.broker.addresses[0]?.port}`],
      topics: [
        { ...bridgeTopicDefaults, filter: "out" },
        { ...bridgeTopicDefaults, filter: "in", direction: "in" }
      ]
    }))
    try {
      const { clientId } = await connectionOf(broker)
      await eventually("the bridge has subscribed", () => Boolean(remote.broker.sessions.get(clientId)?.subscriptions))
      const [here, there] = [await broker.connect(5), await remote.connect(5)]
      for (let n = 0; n < 20; n++) {
        await here.publish("out", "x", { qos: 1 })
        await there.publish("in", "x", { qos: 1 })
      }
      await eventually("rates", async () => {
        const { inPerSecond, outPerSecond } = await statusOf(broker)
        return inPerSecond > 0 && outPerSecond > 0
      })
      await eventually("all messages have crossed", async () => {
        const { messagesIn, messagesOut } = await statusOf(broker)
        return messagesIn >= 20 && messagesOut >= 20
      })
      const { ackTimes, connections: [connection], messagesIn, messagesOut } = await statusOf(broker)
      assert.deepStrictEqual([messagesIn, messagesOut], [20, 20])
      assert.isAtLeast(ackTimes.counts.reduce((sum, count) => sum + count), 1)
      assert.isNumber(connection?.roundTripMillis)
    } finally {
      await broker.stop()
      await remote.stop()
    }
  })

  it("is a retained message for the tools of Mosquitto, at once when it changes", async () => {
    const remote = await startInnerBroker()
    const broker = await startInnerBroker((settings) => ({
      ...withBridge({ clientId: "plant+1", addresses: [`mqtt://127.0.0.1:${remote.broker.addresses[0]?.port}`] })(
        settings
      ),
      sys: { ...settings.sys, mosquitto: true }
    }))
    try {
      const state = { topic: "$SYS/broker/connection/plant%2B1/state" }
      const present = await broker.connect(5)
      await present.subscribe("$SYS/broker/connection/#")
      await present.receive("publish", { ...state, payload: "0", retain: true })
      broker.broker.extensions.get(BridgesService)?.order("cloud", "started")
      await present.receive("publish", { ...state, payload: "1" })
      const later = await broker.connect(5)
      await later.subscribe("$SYS/broker/connection/#")
      await later.receive("publish", { ...state, payload: "1", retain: true })
      await remote.stop()
      await present.receive("publish", { ...state, payload: "0" })
    } finally {
      await broker.stop()
    }
  })

  it("a bridge that an operator has made is there after a restart, with its messages and its limit", async () => {
    const broker = await new DurableBroker((settings) => ({
      ...settings,
      queue: { ...settings.queue, capacity: 2 }
    })).start()
    try {
      const made = { address: "mqtt://127.0.0.1:1", topic: "a", qos: 1, prefix: "", suffix: "", queue: 3 } as const
      const register = () => broker.broker.sessions.bridges
      register().make(made)
      // It connects to nobody.
      register().order(madeBridgeName(made), "stopped")
      await Effect.runPromise(broker.broker.extensions.of(BridgesService).renew)
      const publish = async () => {
        const client = await broker.connect(5, { clientId: "sensor" })
        for (let n = 0; n < 4; n++) await client.publish("a", "x", { qos: 1 })
      }
      await publish()
      await eventually("a drop", async () => (await statusOf(broker)).dropped.queue_full === 1)
      await broker.restart()
      assert.deepInclude(await connectionOf(broker), { state: "stopped", queuedMessages: 3 })
      await publish()
      await eventually("drops after the restart", async () => (await statusOf(broker)).dropped.queue_full === 4)
      assert.strictEqual((await connectionOf(broker)).queuedMessages, 3)
      register().unmake(madeBridgeName(made))
      await Effect.runPromise(broker.broker.extensions.of(BridgesService).renew)
      assert.deepStrictEqual(broker.broker.extensions.get(BridgesService)?.list(), [])
    } finally {
      await broker.stop()
    }
  })
})
