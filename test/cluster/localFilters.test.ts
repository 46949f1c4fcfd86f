// A "$local/" subscription gets only messages that are published on its own node.
import { afterEach, it } from "vitest"
import { BrokerCluster } from "./BrokerCluster.ts"

const cluster = new BrokerCluster()
afterEach(() => cluster.stop())

it("a forwarded message skips $local/ subscriptions, also one that overlaps with another filter", async () => {
  const [a, b] = await cluster.start("a", "b")
  const [local, both] = [await a.durable("local"), await a.durable("both")]
  await local.subscribe("$local/t", 1)
  await both.subscribe("$local/t", 1)
  await both.subscribe("#", 0)
  await cluster.settled()
  await (await b.durable("far")).publish("t", "from b", { qos: 1 })
  await both.receive("publish", { payload: "from b", qos: 0 })
  await (await a.durable("near")).publish("t", "from a", { qos: 1 })
  for (const client of [local, both]) await client.receive("publish", { payload: "from a", qos: 1 })
})
