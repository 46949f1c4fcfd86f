// Two brokers while another program locks the SQLite file of one or both: clean sessions go on, and durable ones lose nothing.
import { join } from "node:path"
import { DatabaseSync } from "node:sqlite"
import { describe, expect, it, onTestFinished } from "vitest"
import type { ClusterSettings } from "../../src/config/Settings.ts"
import { publishBytes } from "../support/packets.ts"
import type { TestClient } from "../support/TestClient.ts"
import { BrokerCluster, type ClusteredBroker, until } from "./BrokerCluster.ts"

const never = 600_000

/** Publishers connect to the node a. The node b has a sleeping subscriber of "kept". */
const start = async (refuseAfterMillis: number, limits: Partial<ClusterSettings> = {}) => {
  const cluster = new BrokerCluster((settings) => ({
    ...settings,
    store: { ...settings.store, refuseAfterMillis, retryIntervalMillis: 100 },
    cluster: { ...settings.cluster, suspicionTimeoutMillis: never, claimTimeoutMillis: never, ...limits }
  }))
  onTestFinished(() => cluster.stop())
  const [a, b] = await cluster.start("a", "b")
  if (a === undefined || b === undefined) throw new Error("no node")
  const sleeper = await b.durable("sleeper")
  await sleeper.subscribe("kept", 2)
  await sleeper.disconnect()
  const subscriber = await b.connect(5, { clientId: "subscriber" })
  for (const filter of ["live", "$share/group/jobs"]) await subscriber.subscribe(filter, 2)
  await cluster.settled()
  return { a, b, cluster, subscriber }
}

/** Returns the function that ends the outage. */
const lockStores = async (...nodes: ReadonlyArray<ClusteredBroker>): Promise<() => Promise<void>> => {
  const journals = nodes.map(({ broker }) => broker.services.journal)
  const locks = nodes.map(({ folder }) => new DatabaseSync(join(folder, "store.sqlite")))
  for (const lock of locks) lock.exec("PRAGMA busy_timeout = 20000; BEGIN IMMEDIATE")
  return async () => {
    for (const lock of locks) lock.close()
    await until("the stores work", () => journals.every(({ isStalled }) => !isStalled))
  }
}

const isDown = ({ broker }: ClusteredBroker): boolean => broker.services.journal.failing !== null

const expectFlow = async (publisher: TestClient, subscriber: TestClient): Promise<void> => {
  for (const topic of ["live", "jobs"]) {
    for (const qos of [0, 1, 2] as const) {
      await publisher.publish(topic, `QoS ${qos}`, { qos })
      await subscriber.acknowledge(await subscriber.receive("publish", { topic, qos, payload: `QoS ${qos}` }))
    }
  }
}

const expectKept = async (node: ClusteredBroker, ...payloads: ReadonlyArray<string>): Promise<void> => {
  const awake = await node.durable("sleeper")
  for (const payload of payloads) await awake.receive("publish", { payload })
  await awake.expectNothing()
}

describe("while a store of a cluster is down", () => {
  const cases = ["a", "b", "a and b"].flatMap((down) => [[down, "waits"], [down, "refuses"]] as const)
  it.each(cases)("clean sessions go on behind a durable QoS 2 message: the store of %s %s", async (down, state) => {
    const { a, b, subscriber } = await start(state === "waits" ? never : 300, { forwardTimeoutMillis: never })
    const durable = await a.durable("durable")
    const publishers = [await a.connect(5), await a.connect(4)]
    const locked = [a, b].filter(({ name }) => down.split(" ").includes(name))
    const unlock = await lockStores(...locked)
    durable.send(publishBytes(5, 0x34, "kept", { messageId: 1, payload: "durable" }))
    for (const { broker } of locked) broker.services.journal.putRecord("test", "change", Uint8Array.of(1))
    if (state === "refuses") await until("the stores count as down", () => locked.every(isDown))
    for (const publisher of publishers) await expectFlow(publisher, subscriber)
    // Without room in the outbox, the clean messages would push the durable one out.
    await until("only the durable message is kept", () => a.remote.forwarder.pendingFor("b").messages === 1)
    await unlock()
    await until("the stream is empty", () => a.remote.forwarder.pendingFor("b").messages === 0)
    await subscriber.expectNothing()
    await expectKept(b, "durable")
  })

  it("a durable session's message is acknowledged only when one of the two stores has it", async () => {
    const { a, b, subscriber } = await start(never)
    const [publisher, other] = [await a.connect(5), await a.connect(5)]
    const [unlockA, unlockB] = [await lockStores(a), await lockStores(b)]
    publisher.send(publishBytes(5, 0x32, "kept", { messageId: 1, payload: "one" }))
    await until("the sender tries its own store", () => a.broker.services.journal.isStalled)
    await expectFlow(other, subscriber)
    await publisher.expectNothing()
    await unlockA()
    await publisher.receive("puback", { messageId: 1, reasonCode: 0 })
    await unlockB()
    await expectKept(b, "one")
  })

  it("a message that another node keeps is not refused: its publisher is disconnected", async () => {
    const { a, b } = await start(300)
    const [publisher, late] = [await a.connect(5), await a.connect(5)]
    const unlock = await lockStores(a, b)
    publisher.send(publishBytes(5, 0x32, "kept", { messageId: 1, payload: "in doubt" }))
    await publisher.receive("disconnect", { reasonCode: 0x97 })
    await until("the sender knows of the stall", () => a.remote.forwarder.hasStalledPeer)
    late.send(publishBytes(5, 0x32, "kept", { messageId: 1, payload: "refused" }))
    await late.receive("puback", { messageId: 1, reasonCode: 0x97 })
    await unlock()
    await expectKept(b, "in doubt")
  })

  describe.each(["a", "b"])("a QoS 1 message for two connected durable sessions on %s", (home) => {
    const publish = async (topic: string, header = 0x32) => {
      const nodes = await start(never, { forwardTimeoutMillis: never })
      const clients = [await nodes[home].durable("one"), await nodes[home].durable("two")]
      for (const client of clients) await client.subscribe(topic, 1)
      await nodes.cluster.settled()
      const publisher = await nodes.a.connect(5)
      // Otherwise the message would go to the outbox as soon as the store of b stalls.
      nodes.b.remote.forwarder.reportProgress = () => {}
      nodes.a.remote.forwarder.stream("b").isAway = () => false
      const unlock = await lockStores(nodes.a, nodes.b)
      publisher.send(publishBytes(5, header, topic, { messageId: 1, payload: "x" }))
      const acknowledge = async (client: TestClient) => {
        await client.acknowledge(await client.receive("publish", { topic }))
        await client.ping()
      }
      const expectWaitForStore = async () => {
        await publisher.expectNothing()
        await unlock()
        await publisher.receive("puback", { messageId: 1, reasonCode: 0 })
      }
      return { acknowledge, clients, expectWaitForStore, node: nodes[home], publisher, unlock }
    }

    it("is acknowledged when both have acknowledged it", async () => {
      const { acknowledge, clients, publisher, unlock } = await publish("online")
      await acknowledge(clients[0])
      await publisher.expectNothing()
      await acknowledge(clients[1])
      await publisher.receive("puback", { messageId: 1, reasonCode: 0 })
      await unlock()
    })

    it.each([
      ["is retained", "online", 0x33],
      ["is for an absent client too", "kept", 0x32]
    ])("waits for the store if it %s", async (_, topic, header) => {
      const { acknowledge, clients, expectWaitForStore } = await publish(topic, header)
      for (const client of clients) await acknowledge(client)
      await expectWaitForStore()
    })

    it("waits for the store if one leaves without a PUBACK", async () => {
      const { acknowledge, clients, expectWaitForStore, node } = await publish("online")
      await acknowledge(clients[0])
      clients[1].drop()
      await expectWaitForStore()
      await (await node.durable("two")).receive("publish", { payload: "x", dup: true })
    })
  })

  it("a message passes the stream only if no durable session gets it", async () => {
    const { a, b, cluster, subscriber } = await start(never, { forwardTimeoutMillis: never })
    const worker = await b.durable("worker")
    await worker.subscribe("$share/workers/work", 1)
    await subscriber.subscribe("later", 1)
    await cluster.settled()
    const [durable, employer, other] = [await a.durable("durable"), await a.connect(5), await a.connect(5)]
    const unlock = await lockStores(a)
    durable.send(publishBytes(5, 0x34, "kept", { messageId: 1, payload: "first" }))
    await durable.ping()
    employer.send(publishBytes(5, 0x32, "work", { messageId: 1, payload: "for the worker" }))
    employer.send(publishBytes(5, 0x32, "later", { messageId: 2, payload: "behind it" }))
    await employer.ping()
    await expectFlow(other, subscriber)
    await worker.expectNothing()
    await unlock()
    await worker.receive("publish", { payload: "for the worker" })
    await subscriber.receive("publish", { payload: "behind it" })
  })

  it("messages for the node are refused before its outbox would drop acknowledged ones", async () => {
    const { a, b, subscriber } = await start(300, { outboxMessages: 8 })
    const [publisher, old] = [await a.connect(5), await a.connect(4)]
    const unlock = await lockStores(b)
    const payloads = ["1", "2", "3", "4"]
    for (const payload of payloads) await publisher.publish("kept", payload, { qos: 1 })
    await until("the sender knows of the outage", () => a.remote.parts.stores.down.has("b"))
    publisher.send(publishBytes(5, 0x32, "kept", { messageId: 9, payload: "refused" }))
    await publisher.receive("puback", { messageId: 9, reasonCode: 0x97 })
    old.send(publishBytes(4, 0x32, "kept", { messageId: 9, payload: "refused" }))
    await old.expectClosed()
    for (let round = 0; round < 3; round++) await expectFlow(publisher, subscriber)
    await unlock()
    await expectKept(b, ...payloads)
  })

  it("so are they while the clients of that node still wait for its store", async () => {
    const { a, b } = await start(never, { outboxMessages: 8, forwardTimeoutMillis: 100 })
    const publisher = await a.connect(5)
    const unlock = await lockStores(b)
    await publisher.publish("kept", "1", { qos: 1 })
    await until("the sender knows of the stall", () => a.remote.forwarder.hasStalledPeer)
    const payloads = ["2", "3", "4", "5", "6"]
    for (const payload of payloads) await publisher.publish("kept", payload, { qos: 1 })
    publisher.send(publishBytes(5, 0x32, "kept", { messageId: 9, payload: "refused" }))
    await publisher.receive("puback", { messageId: 9, reasonCode: 0x97 })
    await unlock()
    await expectKept(b, "1", ...payloads)
  })

  it("clean clients with wills connect, change their node, and leave nothing in memory", async () => {
    const { a, b, subscriber } = await start(300)
    const options = { clientId: "device", will: { topic: "live", payload: Buffer.from("gone"), qos: 1 } } as const
    const unlock = await lockStores(a, b)
    for (const node of [a, b]) {
      await node.connect(5, options)
      await until("the store counts as down", () => isDown(node))
    }
    await subscriber.acknowledge(await subscriber.receive("publish", { payload: "gone" }))
    const { journal } = b.broker.services
    const before = journal.admission.pendingBytes
    for (let count = 0; count < 50; count++) await (await b.connect(5, options)).disconnect()
    expect(journal.admission.pendingBytes - before).toBeLessThan(50 * 256)
    await unlock()
  })
})
