// Real nodes with their stores in one PostgreSQL: a lost machine loses no session and no acknowledged message.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { openPostgres } from "../../src/store/postgres/PostgresEngine.ts"
import { noChanges } from "../../src/store/Engine.ts"
import { Publisher, Subscriber } from "../crash/clients.ts"
import { eventually } from "../support/eventually.ts"
import { missingPgBouncer, PgBouncer } from "../support/PgBouncer.ts"
import { missingPostgres, PostgresServer } from "../support/PostgresServer.ts"
import { type ClusterNode, NodeFarm } from "./ClusterNode.ts"
import { enough } from "./ClusterRun.ts"

let server: PostgresServer
const farms: Array<NodeFarm> = []

const publish = async (publisher: Publisher, count: number) => {
  for (let sent = 1; sent <= count; sent++) {
    publisher.one()
    if (sent % 50 === 0) await publisher.idle()
  }
  await publisher.idle()
}

/** Nodes that know each other's stores. The last one has the session of the absent subscriber. */
const cluster = async (test: string, names: ReadonlyArray<string>, adoptAfter = "1s", database = server) => {
  const farm = new NodeFarm()
  farms.push(farm)
  const start = (name: string, ...more: ReadonlyArray<string>) => {
    const settings = [
      "store.engine=postgres",
      `store.url=${database.url(`${test}_${name}`)}`,
      `cluster.adopt_after=${adoptAfter}`
    ]
    return farm.start(`${name}@test`, ...enough, ...settings.flatMap((one) => ["--set", one]), ...more)
  }
  const nodes: Array<ClusterNode> = []
  for (const name of names) nodes.push(await start(name, ...nodes.flatMap(({ address }) => ["--cluster", address])))
  const known = `SELECT count(*) FROM ${test}_a.record WHERE kind = 'cluster_member_store'`
  await eventually("the stores are known", () => Number(server.query(known)) === names.length)
  const subscriber = new Subscriber("meter")
  await subscriber.connect(nodes.at(-1).door)
  await subscriber.subscribe("load/#", 2)
  subscriber.client.drop()
  for (const node of nodes) {
    await eventually("the subscription is known", async () => {
      const { members } = JSON.parse((await node.ctl("cluster", "status", "--json")).stdout)
      return members.at(-1).routes > 0
    })
  }
  return { nodes, start, subscriber }
}

const getsAll = async (subscriber: Subscriber, node: ClusterNode, publisher: Publisher) => {
  await subscriber.connect(node.door)
  assert.isFalse(subscriber.sessionLost)
  await subscriber.seen([...publisher.acknowledged], 30_000)
  assert.deepStrictEqual(subscriber.order, [...publisher.acknowledged])
}

describe.skipIf(missingPostgres !== undefined).concurrent(
  `adoption ${missingPostgres ?? ""}`,
  { timeout: 240_000 },
  () => {
    beforeAll(() => void (server = PostgresServer.start()))
    afterAll(() => {
      for (const farm of farms) farm.close()
      server.stop()
    })

    it("the session of a killed node gets the messages from before, during and after the adoption", async () => {
      const { nodes: [a, b], start, subscriber } = await cluster("killed", ["a", "b"])
      const publisher = new Publisher("sensor", 2)
      await publisher.connect(a.door)
      await publish(publisher, 100)
      await b.kill()
      publisher.running = true
      publisher.fill()
      await a.logged("cluster: member adopted", "node=b@test sessions=1")
      publisher.running = false
      await publisher.idle()
      await publish(publisher, 100)
      await getsAll(subscriber, a, publisher)
      assert.strictEqual(server.query("SELECT count(*) FROM killed_b.session"), "0")

      const back = await start("b", "--cluster", a.address)
      await back.linkedTo("a@test")
      await publish(publisher, 10)
      await getsAll(subscriber, back, publisher)
    })

    const losesItsStore = async (test: string, database = server) => {
      const { nodes: [a, b], subscriber } = await cluster(test, ["a", "b"], "1s", database)
      const publisher = new Publisher("sensor", 2)
      await publisher.connect(a.door)
      await publish(publisher, 100)
      b.process.signal("SIGSTOP")
      await a.logged("cluster: member adopted", "node=b@test sessions=1")
      b.process.signal("SIGCONT")
      const { code, stderr } = await b.process.ended
      assert.strictEqual(code, 74)
      assert.include(stderr, "another emqttd has taken over this store")
      await getsAll(subscriber, a, publisher)
    }

    it("a frozen node loses its store, and ends with code 74 when it runs again", () => losesItsStore("frozen"))

    it.skipIf(missingPgBouncer !== undefined)("a frozen node also loses its store behind a pooler", async () => {
      const pooler = await PgBouncer.start(server.url("pooled"))
      await losesItsStore("pooled", pooler).finally(() => pooler.stop())
    })

    it("after a power failure, one node adopts two others and the messages that they had for each other", async () => {
      const { nodes: [a, b, c], start, subscriber } = await cluster("power", ["a", "b", "c"], "never")
      const publisher = new Publisher("sensor", 2)
      await publisher.connect(b.door)
      await c.kill()
      await publish(publisher, 100)
      await Promise.all([a.kill(), b.kill()])
      const alone = await start("a", "--set", "cluster.adopt_after=0s")
      for (const name of ["b", "c"]) await alone.logged("cluster: member adopted", `node=${name}@test`)
      await getsAll(subscriber, alone, publisher)
    })

    it("a node that still reaches the database keeps its store", () =>
      Effect.runPromise(Effect.scoped(Effect.gen(function* () {
        const options = { url: server.url("alive"), durability: "process" } as const
        const holder = yield* openPostgres(options)
        const { kind } = yield* Effect.flip(openPostgres({ ...options, adopts: true }))
        assert.strictEqual(kind, "locked")
        yield* holder.commit(noChanges, 1)
      }))))
  }
)
