// Mosquitto among brokers of ours. It keeps the marks of messages with MQTT 5. With 3.1.1 there are none, so a loop arises, and the
// bridge notices it.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { Mosquitto, mosquittoMissing } from "../../support/Mosquitto.ts"
import { BridgedBrokers, payloadsOf, publishesOf } from "../../support/bridgedBrokers.ts"
import { eventually } from "../../support/eventually.ts"
import { freePort } from "../../support/freePort.ts"
import { TestClient } from "../../support/TestClient.ts"
import { BridgesService } from "../../../src/features/bridges/BridgesService.ts"

const topics = [{ qos: 1, direction: "both" }] as const

describe.skipIf(mosquittoMissing !== undefined)("bridges in a circle with Mosquitto", () => {
  let net: BridgedBrokers
  let mosquitto: Mosquitto | undefined
  afterEach(async () => {
    await net.stop()
    await mosquitto?.stop()
    mosquitto = undefined
  })

  it("deliver messages of our brokers once to our brokers", async () => {
    mosquitto = await Mosquitto.start()
    const to = mosquitto.addresses[0] ?? ""
    net = new BridgedBrokers()
    await net.start(2, [{ from: 0, to, topics }, { from: 1, to, topics }, { from: 0, to: 1, topics }])
    const subscribers = await Promise.all(net.brokers.map((broker) => broker.connect(5)))
    for (const subscriber of subscribers) await subscriber.subscribe("#", 0)
    const sent: Array<string> = []
    for (let round = 0; round < 5; round++) {
      for (const [index, broker] of net.brokers.entries()) {
        const payload = `round ${round} of ${index}`
        await (await broker.connect(5)).publish("a", payload, { qos: 1 })
        sent.push(payload)
      }
    }
    // What Mosquitto has taken and not passed on comes before a message that it gets later.
    const last = await net.at(0).connect(5)
    await last.publish("last", "last", { qos: 1 })
    await eventually("the last message has come back on all ways", async () => {
      await net.settle()
      return net.brokers.every(({ broker }) => broker.counters.messages_bridged_repeated_total >= sent.length + 1)
    })
    for (const subscriber of subscribers) {
      assert.deepStrictEqual(await payloadsOf(subscriber), [...sent, "last"].sort())
    }
  })

  // The direction of Mosquitto's own bridge, and that of ours.
  for (
    const [name, theirs, ours] of [
      ["both have a bridge for both directions", "both", "both"],
      ["each has a bridge for its messages", "out", "out"]
    ] as const
  ) {
    it(`with 3.1.1 are noticed and stopped: ${name}`, async () => {
      const port = await freePort()
      net = new BridgedBrokers()
      net.reserve(port)
      mosquitto = await Mosquitto.start([
        "connection back",
        "remote_clientid back",
        `address 127.0.0.1:${port}`,
        `topic # ${theirs} 1`,
        "notifications false",
        "restart_timeout 1"
      ])
      const to = mosquitto.addresses[0] ?? ""
      const topics = [{ qos: 1, direction: ours }] as const
      await net.start(1, [{ from: 0, to, topics, more: { protocol: "3.1.1" } }])
      const { broker, connect, lines } = net.at(0)
      await eventually("Mosquitto is connected", () => broker.sessions.get("back")?.connected === true)
      const dropped = () => broker.extensions.get(BridgesService)?.list()[0]?.dropped.loop ?? 0
      const subscriber = await connect(5)
      await subscriber.subscribe("#", 0)
      const publisher = await connect(5)
      // A loop is noticed if it is quick. If this machine was too busy, a later message shows it.
      let publishedAt = -Infinity
      await eventually("the loop is noticed", async () => {
        if (performance.now() - publishedAt > 12_000) {
          publishedAt = performance.now()
          await publisher.publish("a/b", "round and round", { qos: 1 })
        }
        return dropped() > 0
      })
      await net.settle()
      const line = lines.find((one) => one.includes("messages go round")) ?? ""
      for (const part of ["link0", `"filter":"#"`, `"topic":"a/b"`, `"client_id":"back"`, "remote_prefix"]) {
        assert.include(line, part)
      }
      // Later messages still reach the remote broker, and come back from there without going round.
      const there = await (await TestClient.open(Number(new URL(to).port), 4)).connect({ clientId: "there" })
      await there.subscribe("later", 0)
      await publisher.publish("later", "later", { qos: 1 })
      await there.receive("publish", { topic: "later" })
      let quiet = 0
      await eventually("nothing arrives five times in a row", async () => {
        await publishesOf(there)
        await net.settle()
        quiet = (await publishesOf(subscriber)).length === 0 ? quiet + 1 : 0
        return quiet === 5
      })
      there.drop()
    })
  }
})
