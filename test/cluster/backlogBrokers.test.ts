// Whole brokers with SQLite: node c returns, and a client takes its session to node b at once. Node a has kept
// messages for it. BACKLOG=100000 runs the first test with so many messages on a link of full speed.
import { afterEach, assert, beforeEach, describe, it } from "@effect/vitest"
import { FrameKind } from "../../src/cluster/Bus.ts"
import { Refusal } from "../../src/cluster/links/handshake.ts"
import { rendezvous } from "../../src/cluster/sessions/rendezvous.ts"
import { BrokerCluster, type ClusteredBroker, until } from "./BrokerCluster.ts"
import { killAndWait, subscribe } from "./deadMembers.ts"
import { numbered, publishAll, takeUntil } from "./streamsOfMessages.ts"

const backlog = Number(process.env["BACKLOG"] ?? 0)
/** Node b can order the move without node a. */
const clientId = numbered("device", 20).find((id) => rendezvous(["a", "b", "c"], id) === "b")

let cluster: BrokerCluster
beforeEach(() => {
  cluster = new BrokerCluster((settings) => ({
    ...settings,
    queue: { ...settings.queue, capacity: 1_000_000 },
    cluster: { ...settings.cluster, outboxMessages: 1_000_000, takeoverTimeoutMillis: backlog > 0 ? 10_000 : 2_000 }
  }))
})
afterEach(() => cluster.stop())

const keepForC = async (payloads: ReadonlyArray<string>) => {
  const [a, b, c] = await cluster.start("a", "b", "c")
  await subscribe(c, clientId, "t")
  await killAndWait(cluster, "c")
  const publisher = await a.connect(5)
  await publishAll(publisher, () => "t", payloads)
  return { a, b, publisher }
}

/** The node sends one frame of messages to c in 200 ms. */
const slowDown = ({ broker: { clusteredNode: { links } } }: ClusteredBroker): void => {
  const [send, isCongested] = [links.send.bind(links), links.isCongested.bind(links)]
  let freeAt = 0
  links.isCongested = (peer) => isCongested(peer) || (peer === "c" && performance.now() < freeAt)
  links.send = (peer, kind, body) => {
    if (peer === "c" && kind === FrameKind.Messages) freeAt = performance.now() + 200
    return send(peer, kind, body)
  }
}

/** The node refuses links with c. Returns the function that ends this. */
const shutOut = ({ broker: { clusteredNode: { links } } }: ClusteredBroker) => {
  const { admits } = links
  links.admits = (name, version) => name === "c" ? Refusal.Full : admits(name, version)
  return () => void (links.admits = admits)
}

const resumeOn = async (node: ClusteredBroker) => {
  const { remote, broker } = node
  await until(
    "c is back",
    () => remote.routes.isCurrent("c") && broker.clusteredNode.membership.status("c") === "alive"
  )
  const client = await node.durable(clientId)
  assert.isTrue(client.connack.sessionPresent)
  return client
}

const numbersOf = (payloads: ReadonlyArray<string>) => payloads.map((payload) => payload.replace(/^x+/, ""))

describe("a session that leaves a node which has just returned", { timeout: 600_000 }, () => {
  it("gets a long backlog before newer messages", async () => {
    const kept = backlog > 0 ? numbered("x", backlog) : numbered("x".repeat(16_000), 100)
    const { a, b, publisher } = await keepForC(kept)
    if (backlog === 0) slowDown(a)
    await cluster.startOne("c")
    const device = await resumeOn(b)
    await until("a sends to b", () => a.remote.routes.table.match("t").nodes.includes(a.remote.routes.numberOf("b")))
    assert.isAbove(a.remote.forwarder.owedTo("c").messages, 0)
    await publishAll(publisher, () => "t", ["newer"])
    assert.deepStrictEqual(numbersOf(await takeUntil(device, "newer")), numbersOf([...kept, "newer"]))
    await device.expectNothing()
  })

  it("loses nothing if a member gets its link only after the move", async () => {
    const kept = numbered("m", 200)
    const { a, b, publisher } = await keepForC(kept)
    const letIn = shutOut(a)
    const c = await cluster.startOne("c")
    const device = await resumeOn(b)
    assert.isFalse(c.broker.clusteredNode.links.peers.has("a"))
    assert.deepStrictEqual(await takeUntil(device, "m199"), kept)
    letIn()
    await until("c has all", () => a.remote.forwarder.owedTo("c").messages === 0)
    await until("the copy has ended", () => c.broker.clusteredNode.later.takeover.departures.relaying === 0)
    await publishAll(publisher, () => "t", ["newer"])
    assert.deepStrictEqual(await takeUntil(device, "newer"), ["newer"])
  })
})
