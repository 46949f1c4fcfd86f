// Real nodes with their stores in one PostgreSQL: a lost machine loses no session and no acknowledged message.
// FORMER names the executable of the previous release, for the tests of a rolling upgrade.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { noChanges } from "../../src/store/Engine.ts"
import { openPostgres } from "../../src/store/postgres/PostgresEngine.ts"
import { exportStore } from "../../src/store/transfer/exportStore.ts"
import { Publisher, Subscriber } from "../product/crash/clients.ts"
import { PostgresStore } from "../store/TestStore.ts"
import { onlyIf } from "../support/applicable.ts"
import { eventually } from "../support/eventually.ts"
import { keepingFormat3 } from "../support/formats/format3.ts"
import { importStore } from "../support/importStore.ts"
import { missingPgBouncer, PgBouncer } from "../support/PgBouncer.ts"
import { missingPostgres, PostgresDatabase } from "../support/PostgresServer.ts"
import { untilStoresKnown } from "../support/untilStoresKnown.ts"
import { type ClusterNode, NodeFarm } from "./ClusterNode.ts"
import { enough } from "./ClusterRun.ts"

let shared: PostgresDatabase
const farms: Array<NodeFarm> = []
const former = process.env["FORMER"]
const withFormer = onlyIf(former !== undefined)

const publish = async (publisher: Publisher, count: number) => {
  for (let sent = 1; sent <= count; sent++) {
    publisher.one()
    if (sent % 50 === 0) await publisher.idle()
  }
  await publisher.idle()
}

/**
 * Nodes that know each other's stores. The last one has the session of the absent subscriber. A name such as "old b"
 * starts the node b with the former release.
 */
const cluster = async (test: string, names: ReadonlyArray<string>, adoptAfter = "1s", database = shared) => {
  const farm = new NodeFarm()
  farms.push(farm)
  const start = (title: string, ...more: ReadonlyArray<string>) => {
    const name = title.replace("old ", "")
    farm.executable = name === title ? undefined : former
    const settings = [
      "http.enabled=false",
      "store.engine=postgres",
      "cluster.ownership=gossip",
      `store.url=${database.url(`${test}_${name}`)}`,
      `cluster.adopt_after=${adoptAfter}`
    ]
    return farm.start(`${name}@test`, ...enough, ...settings.flatMap((one) => ["--set", one]), ...more)
  }
  const nodes: Array<ClusterNode> = []
  for (const name of names) nodes.push(await start(name, ...nodes.flatMap(({ address }) => ["--cluster", address])))
  for (const { name } of nodes) {
    await untilStoresKnown(shared.url(`${test}_${name.replace("@test", "")}`), names.length)
  }
  const subscriber = new Subscriber("meter")
  await subscriber.connect(nodes.at(-1).door)
  await subscriber.subscribe("load/#", 2)
  subscriber.client.drop()
  for (const node of nodes) {
    await eventually("the subscription is known", async () => {
      const { members } = JSON.parse((await node.ctlInProcess("cluster", "status", "--json")).stdout)
      return members.find(({ name }) => name === nodes.at(-1).name).routes > 0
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

const statsOf = ({ read }: PostgresStore) =>
  Effect.runPromise(Effect.scoped(Effect.flatMap(read, ({ stats }) => stats)))

const sessionsIn = async (store: PostgresStore): Promise<number> => (await statsOf(store)).sessions

/** Gives the store of a dead node the format that 0.5.0 would have left. */
const rewriteInFormat3 = Effect.fnUntraced(function* (store: PostgresStore) {
  const lines: Array<string> = []
  yield* Effect.scoped(
    Effect.flatMap(
      store.read,
      (reader) =>
        exportStore(reader, (some) => Effect.sync(() => lines.push(...some.map((line) => JSON.stringify(line)))))
    )
  )
  shared.query(`DROP SCHEMA ${store.schema} CASCADE`)
  yield* importStore(yield* keepingFormat3(store.open()), lines, Date.now())
}, Effect.scoped)

const adoptsAtOnce = ["--set", "cluster.adopt_after=0s"]

/** Starts the adopting node, and kills it when the session is on its way. Its own store refuses the session till then. */
const interruptAdoption = async (own: PostgresStore, start: () => Promise<ClusterNode>) => {
  own.sql(
    "CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE disk_full; END $$; " +
      "CREATE TRIGGER refuse BEFORE INSERT ON log FOR EACH ROW " +
      "WHEN (position('load/#' IN new.body) > 0) EXECUTE FUNCTION refuse()"
  )
  const node = await start()
  await node.logged("cluster: leaving", "stand_in_for=b@test")
  await node.process.told(/store: takes no changes/)
  await node.kill()
  own.sql("DROP TRIGGER refuse ON log")
}

describe.skipIf(missingPostgres !== undefined).concurrent(
  `adoption ${missingPostgres ?? ""}`,
  () => {
    beforeAll(() => void (shared = PostgresDatabase.create()))
    afterAll(() => {
      for (const farm of farms) farm.close()
    })

    it("the session of a killed node gets the messages from before, during and after the adoption", async () => {
      const { nodes: [a, b], start, subscriber } = await cluster("killed", ["a", "b"])
      const publisher = new Publisher("sensor", 2)
      await publisher.connect(a.door)
      await publish(publisher, 100)
      assert.strictEqual((await b.ctlInProcess("publish", "$delayed/3600/later", "kept", "--qos", "1")).code, 0)
      await b.kill()
      publisher.running = true
      publisher.fill()
      await a.logged("cluster: member adopted", "node=b@test sessions=1")
      publisher.running = false
      await publisher.idle()
      await publish(publisher, 100)
      await getsAll(subscriber, a, publisher)
      assert.strictEqual(await sessionsIn(new PostgresStore(shared, "killed_b")), 0)
      assert.strictEqual(JSON.parse((await a.ctlInProcess("delayed", "list", "later", "--json")).stdout).total, 1)

      const back = await start("b", "--cluster", a.address)
      await back.linkedTo("a@test")
      await publish(publisher, 10)
      await getsAll(subscriber, back, publisher)
    })

    const losesItsStore = async (test: string, database = shared) => {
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
      const pooler = await PgBouncer.start(shared.url("pooled"))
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

    /** The node a is killed while it adopts b, whose store has format 3. `finisher` runs in its place afterwards. */
    const finishesAdoption = async (test: string, names: { first: string; dead: string; finisher: string }) => {
      const { nodes: [a, b], start, subscriber } = await cluster(test, [names.first, names.dead], "never")
      const publisher = new Publisher("sensor", 2)
      await publisher.connect(a.door)
      await publish(publisher, 100)
      await b.kill()
      await publish(publisher, 100)
      const store = new PostgresStore(shared, `${test}_b`)
      if (store.version > 3) await Effect.runPromise(rewriteInFormat3(store))
      await a.kill()
      const own = new PostgresStore(shared, `${test}_a`)
      await interruptAdoption(own, () => start(names.first, ...adoptsAtOnce))
      assert.isAbove((await statsOf(store)).deliveries, 0)

      const finisher = await start(names.finisher, ...adoptsAtOnce)
      await finisher.logged("cluster: member adopted", "node=b@test")
      await getsAll(subscriber, finisher, publisher)
      assert.strictEqual(store.version, 3)
      assert.deepInclude(await statsOf(store), { sessions: 0, deliveries: 0 })

      const back = await start(names.dead, "--cluster", finisher.address)
      await back.linkedTo("a@test")
      await publisher.connect(finisher.door)
      await publish(publisher, 10)
      await getsAll(subscriber, back, publisher)
    }

    it("a store of format 3 is adopted in spite of a kill, and keeps its format", () =>
      finishesAdoption("format3", { first: "a", dead: "b", finisher: "a" }))

    it(
      "a new node adopts an old one, which then starts again",
      withFormer,
      () => finishesAdoption("new_old", { first: "a", dead: "old b", finisher: "a" })
    )

    it("a node that still reaches the database keeps its store", () =>
      Effect.runPromise(Effect.scoped(Effect.gen(function* () {
        const options = { url: shared.url("alive"), durability: "process" } as const
        const holder = yield* openPostgres(options)
        const { kind } = yield* Effect.flip(openPostgres({ ...options, adopts: true }))
        assert.strictEqual(kind, "locked")
        yield* holder.commit(noChanges, 1)
      }))))
  }
)
