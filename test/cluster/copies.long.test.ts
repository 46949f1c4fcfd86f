// The copies for overlapping subscriptions have one message id. No move or merge may take them for duplicates.
import { assert, it, onTestFinished } from "vitest"
import { sessionRowOf } from "../../src/broker/session/life/restore.ts"
import { takeSubscriptions } from "../../src/broker/session/subscriptions/subscriptionRequests.ts"
import { eventually } from "../support/eventually.ts"
import { TestClient } from "../support/TestClient.ts"
import { BrokerCluster, until, withoutWait } from "./BrokerCluster.ts"
import { connectDevice, StoredNode } from "./StoredNode.ts"

const clientId = "flows"

/** Three stored copies, so that a page of 1,024 rows ends within a message. */
const subscribe = async (client: TestClient): Promise<void> => {
  await client.subscribe("a/b", 1, { identifier: 1 })
  await client.subscribe("a/#", 1, { identifier: 2 })
  await client.subscribe("+/b", 1)
}

const publish = async (client: TestClient, first: number, end: number, bytes = 0): Promise<void> => {
  for (let number = first; number < end; number++) {
    const payload = `${number}`.padEnd(bytes)
    client.send({ cmd: "publish", topic: "a/b", payload, qos: 1, messageId: number + 1, dup: false, retain: false })
  }
  for (let number = first; number < end; number++) await client.receive("puback", { reasonCode: 0 })
}

/** Each subscription gets exactly these messages, in their order. Copies with QoS 0 do not count. */
const expectCopies = async (client: TestClient, first: number, end: number): Promise<void> => {
  const got: Array<Array<number>> = [[], [], []]
  for (let left = 3 * (end - first); left > 0;) {
    const packet = await client.receive("publish")
    if (packet.qos === 0) continue
    left--
    got[Number(packet.properties?.subscriptionIdentifier ?? 0)]?.push(Number(packet.payload))
    await client.acknowledge(packet)
  }
  assert.deepStrictEqual(got, Array(3).fill(Array.from({ length: end - first }, (_, at) => first + at)))
  await client.expectNothing()
}

const start = async (change?: typeof withoutWait) => {
  const cluster = new BrokerCluster(change)
  onTestFinished(() => cluster.stop())
  const [a, b] = await cluster.start("a", "b")
  if (a === undefined || b === undefined) throw new Error("no nodes")
  const client = await a.durable(clientId)
  await subscribe(client)
  await client.disconnect()
  await cluster.settled()
  return { a, b, cluster }
}

it.for([3, 1_100])("copies of %i messages move, and those of new messages follow", async (count) => {
  const { a, b } = await start()
  const publishers = [await a.connect(5), await b.connect(5)]
  await publish(await b.connect(5), 0, count)
  const client = await b.durable(clientId)
  await expectCopies(client, 0, count)
  for (const publisher of publishers) {
    await publish(publisher, count, count + 2)
    await expectCopies(client, count, count + 2)
  }
})

it("copies wait on disk behind a long queue, also if another copy has QoS 0", async () => {
  const { a, b } = await start()
  await publish(await a.connect(5), 0, 20, 200_000)
  const { arrivals } = b.broker.clusteredNode.takeover
  const release = arrivals.budget.request(Infinity, () => {})
  const client = await b.durable(clientId)
  await until("the sender waits for room", () => [...arrivals.moves.all][0]?.room === "queued")
  await new Promise<void>((done) => {
    const row = { topicFilter: "#", qos: 0, noLocal: false, retainAsPublished: false, retainHandling: 2 } as const
    const session = b.broker.sessions.get(clientId)
    takeSubscriptions(session, sessionRowOf(session), [{ ...row, subscriptionIdentifier: 3 }], done)
  })
  await publish(await b.connect(5), 20, 25)
  release()
  await expectCopies(client, 0, 25)
})

it("copies of an older session merge into the new one", async () => {
  const { a, b, cluster } = await start(withoutWait)
  await publish(await a.connect(5), 0, 400)
  await cluster.kill("a")
  await cluster.sees("b", "a", false)
  const client = await b.durable(clientId)
  await subscribe(client)
  await cluster.start("a")
  await expectCopies(client, 0, 400)
})

it("copies survive a kill of workers, and a start with fewer of them", async () => {
  using node = await StoredNode.make()
  const ids = Array.from({ length: 6 }, (_, at) => `flows-${at}`)
  await node.start(2)
  const publisher = await (await TestClient.open(node.port, 5)).connect()
  for (const id of ids) {
    const { client } = await connectDevice(node.port, id)
    await subscribe(client)
    await client.subscribe(id, 0)
    await client.disconnect()
    // The publisher's worker learns the subscriptions in their order.
    await eventually("the routes are known", async () => {
      publisher.send({ cmd: "publish", topic: id, payload: "", qos: 1, messageId: 1, dup: false, retain: false })
      return (await publisher.receive("puback")).reasonCode === 0
    })
  }
  await publish(publisher, 0, 5)
  await node.stop("SIGKILL")
  await node.start(2)
  for (const id of ids.slice(0, 3)) await expectCopies((await connectDevice(node.port, id)).client, 0, 5)
  await node.stop()
  await node.start(1)
  for (const id of ids.slice(3)) await expectCopies((await connectDevice(node.port, id)).client, 0, 5)
})
