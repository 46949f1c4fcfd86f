// A node that cannot renew its lease in the shared database serves no durable session, and disconnects nobody.
import { expect, it, onTestFinished } from "vitest"
import { bridgeSettings } from "../support/bridgedBrokers.ts"
import { DurableBroker } from "../support/durableBroker.ts"
import { publishBytes } from "../support/packets.ts"
import { missingPostgres, PostgresServer } from "../support/PostgresServer.ts"
import { BrokerCluster, until } from "./BrokerCluster.ts"

it.skipIf(missingPostgres !== undefined)("durable clients and bridges wait for the lease of their node", async () => {
  const server = PostgresServer.start()
  const far = await new DurableBroker().start()
  const bridge = bridgeSettings("up", `mqtt://127.0.0.1:${far.broker.addresses[0]?.port}`, [{ filter: "up", qos: 1 }])
  const cluster = new BrokerCluster((settings) => ({
    ...settings,
    store: { ...settings.store, engine: "postgres", url: server.url("emqttd"), refuseAfterMillis: 600_000 },
    cluster: { ...settings.cluster, ownership: "database", peers: [] },
    bridges: [bridge]
  }))
  onTestFinished(async () => {
    await Promise.all([cluster.stop(), far.stop()])
    server.stop()
  })
  const node = await cluster.startOne("a")
  const [durable, clean, behindBridge] = [await node.durable("durable"), await node.connect(5), await far.connect(5)]
  await durable.subscribe("down", 1)
  await clean.subscribe("live", 1)
  await behindBridge.subscribe("up", 1)
  await until("the bridge is up", () => node.broker.sessions.get("bridge:up")?.connected === true)
  await clean.publish("up", "before", { qos: 1 })
  await behindBridge.acknowledge(await behindBridge.receive("publish", { payload: "before" }))

  server.pause()
  await until("the lease lapses", () => node.broker.services.journal.lease.hasLapsed)
  const publisher = await node.connect(5)
  await publisher.publish("down", "QoS 0")
  publisher.send(publishBytes(5, 0x32, "down", { messageId: 1, payload: "QoS 1" }))
  publisher.send(publishBytes(5, 0x32, "up", { messageId: 2, payload: "bridged" }))
  await publisher.expectNothing()
  // This message needs no store, so only the lease holds its PUBACK back.
  durable.send(publishBytes(5, 0x32, "live", { messageId: 1, payload: "from the durable client" }))
  await clean.acknowledge(await clean.receive("publish", { payload: "from the durable client" }))
  await durable.expectNothing()
  await behindBridge.expectNothing()

  server.resume()
  const packets = [await durable.next(), await durable.next(), await durable.next()]
  expect(packets.map((one) => one.cmd === "publish" ? String(one.payload) : one.cmd).sort())
    .toEqual(["QoS 0", "QoS 1", "puback"])
  await behindBridge.receive("publish", { payload: "bridged" })
})
