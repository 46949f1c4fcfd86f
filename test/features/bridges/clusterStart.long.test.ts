// Nodes that start at the same moment, before they know which of them has to run the bridge.
import { it } from "@effect/vitest"
import { bridgeDefaults, bridgeTopicDefaults } from "../../../src/features/bridges/settings/bridges.ts"
import { BrokerCluster, until } from "../../cluster/BrokerCluster.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { BridgesService } from "../../../src/features/bridges/BridgesService.ts"

it("all nodes of a cluster become ready if they start at once, and one of them runs the bridge", async () => {
  const far = await new DurableBroker().start()
  const addresses = [`mqtt://127.0.0.1:${far.broker.addresses[0]?.port}`]
  const topics = [{ ...bridgeTopicDefaults, filter: "load/#" }]
  const bridge = { ...bridgeDefaults, name: "far", addresses, topics }
  const cluster = new BrokerCluster((settings) => ({ ...settings, bridges: [bridge] }))
  try {
    const nodes = await cluster.start("a", "b", "c")
    const states = () =>
      nodes.map(({ broker }) => broker.extensions.get(BridgesService)?.list()[0]?.connections[0]?.state).sort()
    await until("one connected bridge", () => states().join() === "connected,elsewhere,elsewhere")
  } finally {
    await cluster.stop()
    await far.stop()
  }
})
