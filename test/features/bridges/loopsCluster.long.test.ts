// A cluster with two bridges to the same broker, on different nodes. Each message has two ways, and arrives once.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { BrokerCluster } from "../../cluster/BrokerCluster.ts"
import { bridgeSettings, payloadsOf } from "../../support/bridgedBrokers.ts"
import { eventually } from "../../support/eventually.ts"
import { type InnerBroker, startInnerBroker } from "../../support/innerBroker.ts"
import { BridgesService } from "../../../src/features/bridges/BridgesService.ts"

let cluster: BrokerCluster | undefined
let remote: InnerBroker | undefined
afterEach(async () => {
  await cluster?.stop()
  await remote?.stop()
  cluster = remote = undefined
})

describe("two bridges of a cluster", () => {
  it("bring each message once, whichever node it was published at", async () => {
    remote = await startInnerBroker((settings) => ({ ...settings, log: { ...settings.log, level: "warning" } }))
    const address = `mqtt://127.0.0.1:${remote.broker.addresses[0]?.port}`
    cluster = new BrokerCluster()
    const nodes = await cluster.start("a", "b", "c")
    const [one, two] = ["one", "two"].map((name) => bridgeSettings(name, address, [{ qos: 1, direction: "both" }]))
    assert.isDefined(one)
    assert.isDefined(two)
    const runs = (index: number, name: string) =>
      nodes[index]?.broker.extensions.get(BridgesService)?.list().some((bridge) =>
        bridge.name === name && bridge.connections.every(({ state }) => state === "connected")
      ) === true
    for (const [index, bridges] of [[one], [two], [one, two]].entries()) {
      const broker = nodes[index]?.broker ?? assert.fail("no node")
      await Effect.runPromise(broker.extensions.of(BridgesService).apply({ ...broker.services.settings, bridges }))
      if (index === 0) await eventually("the first bridge is connected", () => runs(0, "one"))
      if (index === 1) await eventually("the second bridge is connected", () => runs(1, "two"))
    }
    const all = [...nodes, remote]
    const subscribers = await Promise.all(all.map((broker) => broker.connect(5)))
    for (const subscriber of subscribers) await subscriber.subscribe("#", 0)
    await cluster.settled()
    const publishers = await Promise.all(all.map((broker) => broker.connect(5)))
    const sent: Array<string> = []
    for (let round = 0; round < 5; round++) {
      for (const [index, publisher] of publishers.entries()) {
        const payload = `round ${round} of ${index}`
        await publisher.publish(`from/${index}`, payload, { qos: 1 })
        sent.push(payload)
      }
    }
    await eventually(
      "no message is on its way",
      () =>
        all.every(({ broker: { sessions } }) =>
          [...sessions.all()].every(({ inbox, pending }) => pending === 0 && inbox.messageCount === 0)
        )
    )
    assert.isTrue(runs(0, "one") && runs(1, "two"), "each on its node")
    for (const [index, subscriber] of subscribers.entries()) {
      assert.deepStrictEqual(await payloadsOf(subscriber), [...sent].sort(), `subscriber ${index}`)
    }
  })
})
