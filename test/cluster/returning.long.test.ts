// Whole brokers with SQLite: a node returns after its clients have gone on without it.
import { afterEach, beforeEach, describe, expect, it } from "vitest"
import { FrameKind } from "../../src/cluster/Bus.ts"
import { rendezvous } from "../../src/base/std/hash.ts"
import { BrokerCluster, until, withoutWait } from "./BrokerCluster.ts"

let cluster: BrokerCluster
beforeEach(() => {
  cluster = new BrokerCluster(withoutWait)
})
afterEach(() => cluster.stop())

const kill = async (name: string) => {
  await cluster.kill(name)
  for (const other of cluster.nodes.keys()) await cluster.sees(other, name, false)
}

const hasLeft = (node, clientId: string) =>
  until(
    `${clientId} has left`,
    () => node.broker.sessions.get(clientId) === undefined && node.broker.sessions.departingCount === 0
  )

describe("a node that returns", () => {
  it.each([0, 1000])("leaves the status of a device alone that is connected elsewhere (expiry %i)", async (expiry) => {
    const [a, b] = await cluster.start("a", "b", "c")
    const will = { topic: "status", payload: Buffer.from("offline"), qos: 1, retain: true }
    const options = { clientId: "device", clean: false, will, properties: { sessionExpiryInterval: expiry } }
    await (await a.connect(5, options)).publish("status", "online", { qos: 1, retain: true })
    await kill("a")
    await (await b.connect(5, options)).publish("status", "online again", { qos: 1, retain: true })
    const [back] = await cluster.start("a")
    await hasLeft(back, "device")
    await until(
      "all nodes have the status",
      () =>
        [...cluster.nodes.values()].every(({ broker }) =>
          String(broker.services.retainer.get("status")?.payload) === "online again"
        )
    )
    expect(back.broker.counters.wills_published_total).toBe(0)
  })

  it("does not bring an ended session back, even if the only witness was restarted", async () => {
    const [a, b] = await cluster.start("a", "b")
    await (await a.durable("s")).subscribe("t", 1)
    await cluster.settled()
    await kill("a")
    await (await b.connect(5, { clientId: "s", clean: true })).disconnect()
    await (await b.durable("p")).publish("t", "old", { qos: 1 })
    await kill("b")
    await cluster.start("b")
    const [back] = await cluster.start("a")
    await hasLeft(back, "s")
    const again = await back.durable("s")
    expect(again.connack.sessionPresent).toBe(false)
    await again.expectNothing()
  })

  it("does not pass off its copy as the session, if it was killed during the move", async () => {
    const [a, b, c] = await cluster.start("a", "b", "c")
    const id = [..."stuvwxyz0123456789"].find((one) => rendezvous(["a", "b", "c"], one) === "a")
    await a.durable(id)
    // Node a never hears that b has the session.
    const { links } = b.broker.clusteredNode
    const send = links.send.bind(links)
    links.send = (peer, kind, body) => kind === FrameKind.SessionTaken || send(peer, kind, body)
    const moved = await b.durable(id)
    await moved.subscribe("t", 1)
    await moved.disconnect()
    await kill("a")
    links.send = send
    await cluster.start("a")
    const again = await c.durable(id)
    expect(again.connack.sessionPresent).toBe(true)
    expect(c.broker.sessions.get(id).subscriptions?.topicFilters()).toEqual(["t"])
  })

  it("keeps the messages of a client that has sent two CONNECTs at once to another node", async () => {
    const [a, b] = await cluster.start("a", "b")
    const first = await a.durable("s")
    await first.subscribe("t", 1)
    await first.disconnect()
    await (await a.durable("p")).publish("t", "kept", { qos: 1 })
    await kill("a")
    // The registry gets the response to the first claim and the second CONNECT in one turn.
    const { sessions } = b.broker
    const cast = sessions.cast.bind(sessions)
    const held = []
    sessions.cast = (message) =>
      message._tag === "Step" ? held.push(message) > 0 : [...held.splice(0), message].every(cast)
    b.durable("s").catch(() => {})
    await until("the claim gets a response", () => held.length > 0)
    const second = await b.durable("s")
    sessions.cast = cast
    await cluster.start("a")
    await second.receive("publish", { payload: "kept" })
  })

  it("knows that an absent member may keep messages for it, even one without durable sessions", async () => {
    const [a] = await cluster.start("a", "b")
    await (await a.durable("s")).subscribe("t", 1)
    await kill("a")
    await kill("b")
    const [back] = await cluster.start("a")
    expect([...back.broker.clusteredNode.reconciler.absences.absent]).toEqual(["b"])
  })

  it("gives the new session only the messages that it has not had", async () => {
    const [a, b, c] = await cluster.start("a", "b", "c")
    const first = await a.durable("s")
    await first.subscribe("t", 1)
    await first.disconnect()
    await cluster.settled()
    const publisher = await c.durable("p")
    await publisher.publish("t", "missed", { qos: 1 })
    await kill("a")
    const second = await b.durable("s")
    const take = async (payload: string) => {
      const { messageId } = await second.receive("publish", { payload })
      second.send({ cmd: "puback", messageId })
    }
    await second.subscribe("t", 1)
    await cluster.settled()
    await publisher.publish("t", "had", { qos: 1 })
    await take("had")
    const [back] = await cluster.start("a")
    await take("missed")
    await hasLeft(back, "s")
    await publisher.publish("t", "end", { qos: 1 })
    await take("end")
  })
})
