// Readers get the messages of all nodes, and logs move to the successor of their store.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { NodeFarm } from "../../cluster/ClusterNode.ts"
import { BrokerCluster } from "../../cluster/BrokerCluster.ts"
import { connectDevice, StoredNode } from "../../cluster/StoredNode.ts"
import { eventually } from "../../support/eventually.ts"
import { missingPostgres, PostgresDatabase } from "../../support/PostgresServer.ts"
import { untilStoresKnown } from "../../support/untilStoresKnown.ts"
import { payloads, publishAll, readAll, withStream } from "./reading.ts"

const numbers = (from: number, count: number) => Array.from({ length: count }, (_, index) => `${from + index}`)
const set = (...settings: ReadonlyArray<string>) => settings.flatMap((one) => ["--set", one])

describe("a stream in a cluster", () => {
  let cluster: BrokerCluster
  const start = () => (cluster = new BrokerCluster(withStream())).start("a", "b", "c")
  afterEach(() => cluster.stop())

  it("keeps the order of a publisher that changes its node, in the past and live", async () => {
    const nodes = await start()
    const live = await nodes[0].connect(4)
    await live.subscribe("$stream/s", 1)
    for (let round = 0; round < 20; round++) {
      const publisher = await nodes[(round * 2) % 3].connect(5, { clientId: "sensor" })
      await publishAll(publisher, "t/a", numbers(round * 3, 3))
      await publisher.disconnect()
    }
    assert.deepStrictEqual(await payloads(live, 60), numbers(0, 60))
    for (const { broker } of nodes) assert.deepStrictEqual((await readAll(broker, "t/a")).payloads, numbers(0, 60))
    assert.deepStrictEqual((await readAll(nodes[1].broker, "#", { _tag: "Last", count: 7 })).payloads, numbers(53, 7))
  })

  it("loses no message while the nodes rename it one after the other", async () => {
    const [a, b] = await (cluster = new BrokerCluster(withStream())).start("a", "b")
    const rename = ({ broker }) => Effect.runPromise(broker.reload(withStream({ name: "new" })(broker.currentSettings)))
    const reader = await a.connect(4)
    await reader.subscribe("$s/latest/t/#", 1)
    await rename(a)
    assert.deepInclude(JSON.parse((await payloads(reader, 1))[0]), { event: "removed", kept_by: ["b"] })
    await publishAll(await a.connect(5), "t/a", ["a"])
    await publishAll(await b.connect(5), "t/a", ["b"])
    await rename(b)
    const [old, moved, next] = await payloads(reader, 3)
    assert.deepStrictEqual([old, JSON.parse(moved).event, next], ["b", "moved", "a"])
  })

  it("names an absent node, and its messages follow later", async () => {
    const [a, b, c] = await start()
    await publishAll(await b.connect(5), "t/b", ["b"])
    await publishAll(await c.connect(5), "t/c", ["c"])
    await cluster.kill("b")
    const before = await readAll(a.broker, "#")
    assert.deepInclude(before, { payloads: ["c"], missing: ["b"] })
    const reader = await a.connect(4)
    await reader.subscribe("$s/earliest/t/#", 1)
    assert.deepStrictEqual(await payloads(reader, 1), ["c"])
    await cluster.start("b")
    assert.deepStrictEqual(await payloads(reader, 1), ["b"])
    assert.deepInclude(await readAll(a.broker, "#", before.position), { payloads: ["b"], missing: [] })
  })

  it("names the members that it remembers after a restart of all", async () => {
    const [a, b] = await start()
    await publishAll(await b.connect(5), "t/a", ["0"])
    await publishAll(await a.connect(5), "t/a", ["1"])
    for (const name of ["a", "b", "c"]) await cluster.kill(name)
    const { payloads: alone, missing } = await readAll((await cluster.startOne("a")).broker, "#")
    assert.deepStrictEqual([alone, missing?.sort()], [["1"], ["b", "c"]])
  })

  it("lets a durable reader take its position to another node, with messages larger than a frame", async () => {
    const [a, b, c] = await start()
    const publisher = await a.connect(5)
    const large = "x".repeat(900_000)
    await publishAll(publisher, "t/a", ["0", large])
    const reader = await b.durable("reader")
    await reader.subscribe("$s/earliest/t/#", 1)
    assert.isTrue((await payloads(reader, 2))[1] === large)
    await reader.disconnect()
    await publishAll(publisher, "t/a", ["2"])
    assert.deepStrictEqual(await payloads(await c.durable("reader"), 1), ["2"])
  })
})

describe("the logs of a store that is given up", () => {
  const stream = set("streams.s.filters=t/#")
  const readsOn = async (port: number, expected: ReadonlyArray<string>) => {
    const { client } = await connectDevice(port, "reader")
    assert.sameMembers(await payloads(client, expected.length), [...expected])
    await client.expectNothing()
  }
  const subscribe = async (port: number) => {
    const { client } = await connectDevice(port, "reader")
    await client.subscribe("$s/earliest/t/#", 1)
    return client
  }

  it("move to the remaining worker, and positions stay valid", async () => {
    using node = await StoredNode.make(...stream)
    await node.start(2)
    const publishFromEach = async (all: ReadonlyArray<string>) => {
      for (const payload of all) {
        const { client } = await connectDevice(node.port, `sensor-${payload}`)
        await publishAll(client, "t/a", [payload])
        await client.disconnect({ properties: { sessionExpiryInterval: 0 } })
      }
    }
    await publishFromEach(numbers(0, 16))
    const reader = await subscribe(node.port)
    await payloads(reader, 16)
    await reader.disconnect()
    await publishFromEach(numbers(16, 16))
    await node.stop()
    await node.start(1)
    await readsOn(node.port, numbers(16, 16))
  })

  it.concurrent.for(["gossip", "database"])(
    "move to the adopter of a dead member (ownership by %s)",
    async (ownership, context) => {
      context.skip(missingPostgres !== undefined, missingPostgres)
      const database = PostgresDatabase.create()
      const farm = new NodeFarm()
      const start = (name: string, ...more: ReadonlyArray<string>) => {
        const own = ownership === "gossip"
          ? set(`store.url=${database.url(name)}`, "cluster.ownership=gossip", "cluster.adopt_after=1s")
          : set(`store.url=${database.sharedUrl}`)
        return farm.start(
          `${name}@test`,
          ...set("http.enabled=false", "store.engine=postgres"),
          ...stream,
          ...own,
          ...more
        )
      }
      try {
        const a = await start("a")
        const b = await start("b", "--cluster", a.address)
        await a.linkedTo(b.name)
        await (await subscribe(a.port)).disconnect()
        await publishAll((await connectDevice(b.port, "sensor")).client, "t/a", numbers(0, 5))
        await eventually("a has stored the member", () => a.count("cluster: member is alive", "") > 0)
        if (ownership === "gossip") await untilStoresKnown(database.url("a"), 2)
        await b.kill()
        await a.logged("cluster: member adopted", "node=b@test")
        await readsOn(a.port, numbers(0, 5))
      } finally {
        farm.close()
      }
    }
  )
})
