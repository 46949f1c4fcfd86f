// Scripted runs with a shared database. A node takes messages of a shared group out of its outbox, and fails before it
// has committed that. scenarios.ts plays them.
import assert from "node:assert/strict"
import { RouteLevel } from "../../../src/broker/router/RemoteRoutes.ts"
import type { Client } from "./Client.ts"
import { databaseHost } from "./DatabaseServer.ts"
import type { Stage } from "./Stage.ts"

const payloadsOf = ({ received }: Client) => received.map(({ payload }) => payload)

/** The only member is on a. That node freezes, so b stores these messages in its outbox. Then b loses the database. */
const fillOutbox = async (stage: Stage, levels: ReadonlyArray<1 | 2>) => {
  const { a, b, network, world } = stage
  const [member, publisher] = ["sub0", "pub0"].map((id) => stage.client(id))
  member.topicFilter = "$share/group/data"
  await stage.visit(member, a)
  await stage.visit(publisher, b)
  a.process.frozen = []
  for (const qos of levels) publisher.publish("data", `QoS ${qos}`, qos)
  await world.advance(700)
  assert.ok(publisher.sent.every(({ acknowledgedAt }) => acknowledgedAt < Infinity))
  return { member, heal: network.cut([[b.name, databaseHost]]) }
}

export const groupScenarios: Record<string, (stage: Stage) => Promise<void>> = {
  "group outbox: a later message does not acknowledge one that was given back": async (stage) => {
    const { a, b, c, world } = stage
    const { member } = await fillOutbox(stage, [1, 2])
    a.kill()
    await world.advance(4_000)
    a.start()
    await world.advance(12_000)
    b.kill()
    await world.advance(40_000)
    await stage.visit(member, c)
    assert.deepEqual(payloadsOf(member).sort(), ["QoS 1", "QoS 2"])
  },

  "group outbox: a QoS 2 message arrives once if its receiver is adopted, and then its sender": async (stage) => {
    const { a, b, c, world } = stage
    const { member } = await fillOutbox(stage, [2])
    world.thaw(a.process)
    await world.advance(500)
    a.kill()
    await world.advance(30_000)
    b.kill()
    await world.advance(60_000)
    await stage.visit(member, c)
    assert.deepEqual(payloadsOf(member), ["QoS 2"])
    assert.equal(c.brokers.size, 1, "both adoptions have ended")
  },

  "group outbox: a node leaves although other messages keep coming": async (stage) => {
    const { a, b, world } = stage
    const publisher = stage.client("pub0")
    await stage.visit(publisher, b)
    // This route outlasts the sessions of a.
    const { routes } = b.broker.clusteredNode.routes
    routes.table.set(routes.numberOf("a"), "data", RouteLevel.Assured)
    for (let at = 0; at < 2_500; at += 0.5) world.after(at, () => publisher.publish("data", `pub0#${at}`, 1))
    await world.advance(100)
    const { clusteredNode } = a.broker
    a.run(clusteredNode.leave([]), () => {})
    await world.advance(2_000)
    assert.equal(clusteredNode.state, "left")
  },

  "group outbox: a node leaves only when its peers cannot repeat a message": async (stage) => {
    const { a, world } = stage
    const { heal } = await fillOutbox(stage, [2])
    const { clusteredNode } = a.broker
    world.thaw(a.process)
    await world.advance(500)
    a.leave(["b"], () => {})
    await world.advance(25_000)
    assert.notEqual(clusteredNode.state, "left")
    heal()
    await world.advance(20_000)
    assert.equal(clusteredNode.state, "left")
  }
}
