// Real nodes with `cluster.ownership = "database"` and one address of PostgreSQL for all of them.
import { afterAll, assert, describe, it } from "@effect/vitest"
import { setTimeout as delay } from "node:timers/promises"
import { clusterSchemaOf, derivedSchemaOf } from "../../src/store/postgres/cluster/clusterSchema.ts"
import { Publisher, Subscriber } from "../product/crash/clients.ts"
import { MiniClient } from "../product/crash/MiniClient.ts"
import { eventually } from "../support/eventually.ts"
import { missingPostgres, PostgresDatabase, PostgresServer } from "../support/PostgresServer.ts"
import { type ClusterNode, NodeFarm } from "./ClusterNode.ts"

const sites: Array<Site> = []
const servers: Array<PostgresServer> = []
const set = (...settings: ReadonlyArray<string>) => settings.flatMap((one) => ["--set", one])
const joining = ({ address }: ClusterNode) => ["--cluster", address]

/** For a test that stops the database. */
const ownServer = (): PostgresServer => {
  const server = PostgresServer.start()
  servers.push(server)
  return server
}

/** Each query starts a process, so this asks less often than `eventually`. */
const eventuallyInDatabase = (what: string, holds: () => boolean) => eventually(what, () => delay(300).then(holds))

/** A database and its nodes. The subscriber is absent while the publisher sends. */
class Site {
  readonly database: PostgresDatabase
  readonly farm = new NodeFarm()
  readonly subscriber = new Subscriber("meter")
  readonly publisher = new Publisher("sensor", 2)

  constructor(database = PostgresDatabase.create()) {
    this.database = database
    sites.push(this)
    const url = this.database.sharedUrl
    this.farm.args = set("http.enabled=false", "store.engine=postgres", `store.url=${url}`)
  }

  start(name: string, ...args: ReadonlyArray<string>): Promise<ClusterNode> {
    return this.farm.start(`${name}@test`, ...set("cluster.ownership=database"), ...args)
  }

  /** The node b has the subscriber's session, with messages. The publisher is connected to a. */
  async pair(...args: ReadonlyArray<string>): Promise<readonly [ClusterNode, ClusterNode]> {
    const a = await this.start("a", ...args)
    const b = await this.start("b", ...joining(a))
    await this.subscriber.connect(b.door)
    await this.subscriber.subscribe("load/#", 2)
    await this.publisher.connect(a.door)
    await eventually("a knows the subscription", () => {
      this.publisher.client.send({ cmd: "publish", topic: "load/probe", payload: "probe", qos: 0 })
      return this.subscriber.received.has("probe")
    })
    this.subscriber.client.drop()
    await this.publish()
    return [a, b]
  }

  async publish(): Promise<void> {
    for (let sent = 0; sent < 20; sent++) this.publisher.one()
    await this.publisher.idle()
    assert.deepStrictEqual(this.publisher.refused, [])
  }

  async resumesAt({ door }: ClusterNode): Promise<void> {
    const { publisher, subscriber } = this
    // A device tries again after a refusal, and that must not cost it its session.
    await eventually("the client is accepted", () => subscriber.connect(door).then(() => true, () => false))
    assert.isFalse(subscriber.sessionLost)
    await subscriber.seen([...publisher.acknowledged], 30_000)
    assert.deepStrictEqual(subscriber.order.filter((payload) => payload !== "probe"), [...publisher.acknowledged])
  }

  members(column: string): string {
    return this.database.query(`SELECT ${column} FROM ${clusterSchemaOf("emqttd")}.member ORDER BY 1`)
  }

  get stores(): string {
    return this.database.query("SELECT nspname FROM pg_namespace WHERE nspname LIKE 'emqttd_node_%' ORDER BY 1")
  }
}

describe.skipIf(missingPostgres !== undefined).concurrent(
  `adoption by lease ${missingPostgres ?? ""}`,
  () => {
    afterAll(() => {
      for (const { farm } of sites) farm.close()
      for (const server of servers) server.stop()
    })

    it("a client of a frozen node waits for its session, and the members tell the node to end with code 74", async () => {
      const server = ownServer()
      const site = new Site(server)
      const [a, b] = await site.pair()
      b.process.signal("SIGSTOP")
      await site.publish()
      await site.resumesAt(a)
      server.pause()
      b.process.signal("SIGCONT")
      const { code, stderr } = await b.process.ended
      assert.strictEqual(code, 74)
      assert.include(stderr, "another emqttd has taken over this store")
      server.resume()
    })

    it("a node that reaches neither the database nor the other member disconnects its clients", async () => {
      const server = ownServer()
      const site = new Site(server)
      const [a, b] = await site.pair()
      server.pause()
      await b.kill()
      await site.publisher.client.ended
      await a.logged(
        "cluster: this node reaches neither the database nor all members, so it disconnects its clients",
        ""
      )
      server.resume()
      await site.resumesAt(a)
    })

    it("a recovery broker stays while nobody takes its session, and gives its node the store back", async () => {
      const site = new Site()
      const [a, b] = await site.pair(...set("session.max_sessions=1"))
      await b.kill()
      await a.logged("cluster: the stand-in stays", "sessions: 1 ")
      assert.match((await a.ctlInProcess("cluster", "status")).stdout, /b@test +stand-in on a@test/)
      await site.publish()
      const back = await site.start("b", ...joining(a))
      await back.logged("store: waiting for the lease", "held_by=a@test")
      await a.logged("cluster: the recovery broker gives the store back", "node=b@test")
      await site.publish()
      await site.resumesAt(back)
      assert.strictEqual(a.count("cluster: left", ""), 0)
    })

    it("a node with a new name adopts a dead node and its dead adopter, and their schemas go", async () => {
      const site = new Site()
      const [a, b] = await site.pair(...set("cluster.adopt_after=never"))
      site.publisher.client.send({ cmd: "publish", topic: "state", payload: "on", qos: 0, retain: true })
      assert.strictEqual((await b.ctlInProcess("publish", "$delayed/3600/later", "kept", "--qos", "1")).code, 0)
      await b.kill()
      await site.publish()
      await a.kill()
      const adopter = await site.start("a")
      await adopter.logged("cluster: adopting the sessions of a dead member", "node=b@test")
      await adopter.kill()

      const c = await site.start("c")
      for (const name of ["a", "b"]) await c.logged("cluster: member adopted", `node=${name}@test`)
      assert.deepStrictEqual([site.members("name"), site.stores], ["c@test", derivedSchemaOf("emqttd", "c@test")])
      await site.resumesAt(c)
      assert.strictEqual(JSON.parse((await c.ctlInProcess("delayed", "list", "later", "--json")).stdout).total, 1)
      const retained = new Subscriber("panel")
      await retained.connect(c.door)
      await retained.subscribe("state", 1)
      assert.isTrue(await retained.seen(["on"], 30_000))
    })

    it("the sessions of a node that fails at each start reach a healthy one", async () => {
      const site = new Site()
      const [a, b] = await site.pair()
      await b.kill()
      while (a.count("cluster: member adopted", "") === 0) {
        // The port is taken, so the start fails after the node has got its lease.
        const failing = site.start("b", "--cluster-listen", a.address)
        assert.isTrue(await failing.then(() => false, () => true))
        await delay(2_000)
      }
      await site.resumesAt(a)
    })

    it("a new node whose start has failed does not hold up a node that restarts", async () => {
      const site = new Site()
      const never = set("cluster.adopt_after=never")
      const a = await site.start("a", ...never)
      await site.subscriber.connect(a.door)
      await site.start("c", ...set("cluster.secret_file=missing")).catch(() => {})
      assert.strictEqual(site.members("stage"), "0\n2")
      await a.kill()
      await site.resumesAt(await site.start("a", ...never))
    })

    it("an adoption waits for a backup that reads the store", async () => {
      const site = new Site()
      const [a, b] = await site.pair()
      const dump = site.database.hold(`LOCK ${derivedSchemaOf("emqttd", "b@test")}.log IN ACCESS SHARE MODE`)
      await b.kill()
      const waiting = "SELECT query_start FROM pg_stat_activity WHERE datname = current_database() " +
        "AND wait_event = 'relation' AND query LIKE '%DROP SCHEMA%'"
      const attempts = new Set([""])
      await eventuallyInDatabase("the removal is repeated", () => attempts.add(site.database.query(waiting)).size > 2)
      dump.end()
      await a.logged("cluster: member adopted", "node=b@test")
      assert.strictEqual(a.count("cluster: adopting the sessions of a dead member", ""), 1)
    })

    it("`ctl cluster remove` does not lose the store of a dead node", async () => {
      const site = new Site()
      const [a, b] = await site.pair(...set("cluster.adopt_after=never"))
      // A slow node acknowledges late. Until then its messages are in the outbox, which the removal drops.
      await eventually("b has all messages", async () => {
        const { members } = JSON.parse((await a.ctlInProcess("cluster", "status", "--json")).stdout)
        return members.every(({ owed_messages }) => owed_messages === 0)
      })
      await b.kill()
      await a.logged("cluster: member is dead", "node=b@test")
      assert.strictEqual((await a.ctlInProcess("cluster", "remove", "b@test")).code, 0)
      await site.start("c", ...joining(a))
      await site.resumesAt(a)
    })

    it("nodes that do not see each other keep their stores and clients, also when the database restarts", async () => {
      const server = ownServer()
      const site = new Site(server)
      const nodes = [await site.start("a"), await site.start("b")]
      const client = await MiniClient.connect(nodes[0].door, { clientId: "panel", expiry: 60, onPacket: () => {} })
      const tokens = site.members("token")
      server.pause()
      server.resume()
      const beats = Number(site.members("max(beats)"))
      await eventually("more time than a lease has passed", async () => {
        await delay(1_000)
        return Number(site.members("min(beats)")) > beats + 22
      })
      assert.deepStrictEqual([site.members("token"), client.closed], [tokens, false])
    })

    it("a node with the address of another database is refused", async () => {
      const site = new Site()
      const a = await site.start("a")
      const url = PostgresDatabase.create().url("none")
      const other = await site.start("other", ...joining(a), ...set(`store.url=${url}`))
      await eventually(
        "a log names the cause",
        () => [a, other].every(({ process }) => process.stderr.includes("store.url names another database"))
      )
      assert.strictEqual(a.count("cluster: link up", ""), 0)
      assert.include((await other.ctlInProcess("cluster", "status")).stdout, "gossip still decides")
    })

    it("a node that insists on gossip is refused, and both logs say why", async () => {
      const site = new Site()
      const a = await site.start("a")
      await a.logged("cluster: the database decides which node has a session", "")
      await eventuallyInDatabase("the node has read its own stage", () => site.members("beats > 2") === "t")
      site.farm.executable = process.env["FORMER"]
      const other = await site.farm.start(
        "other@test",
        ...joining(a),
        ...set("cluster.ownership=gossip", `store.url=${site.database.url("other")}`)
      )
      await a.logged("cluster: node refused", "node=other@test.*needs the same store.url")
      await other.logged("cluster: refused by a node", "needs the same store.url")
      assert.strictEqual(a.count("cluster: link up", ""), 0)
    })
  }
)
