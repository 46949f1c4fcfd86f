// A leaving node offers its sessions to other nodes while their clients reconnect.
import { afterEach, expect, it } from "vitest"
import { FrameKind } from "../../src/cluster/Bus.ts"
import { Names } from "../../src/cluster/sessions/orderFrames.ts"
import { BrokerCluster } from "./BrokerCluster.ts"

const cluster = new BrokerCluster()
afterEach(() => cluster.stop())

it("a late offer does not disconnect a client that has reached a third node", async () => {
  const [a, b, c] = await cluster.start("a", "b", "c")
  const client = await b.durable("s")
  await client.subscribe("t", 1)
  const responded = new Promise((resolve) => {
    c.broker.clusteredNode.takeover.onTransition = (_, __, event) => resolve(event)
  })
  a.broker.clusteredNode.links.send("c", FrameKind.Offer, Names.write(["s"]))
  expect(await responded).toBe("no session")
  await cluster.settled()
  await (await c.durable("p")).publish("t", "still here", { qos: 1 })
  await client.receive("publish", { payload: "still here" })
  expect((await a.durable("s")).connack.sessionPresent).toBe(true)
})
