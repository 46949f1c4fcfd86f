// Brokers in this process whose sessions are owned through a real PostgreSQL. They adopt nobody, so an owner that is
// down stays down. The simulator has the races, and `make test-failover` the lost machines.
import { Effect } from "effect"
import { afterEach, beforeAll, describe, expect, it, onTestFinished } from "vitest"
import type { Settings } from "../../src/config/Settings.ts"
import { eventually } from "../support/eventually.ts"
import { asUser, withLogins } from "../support/logins.ts"
import { missingPostgres, PostgresDatabase, PostgresServer } from "../support/PostgresServer.ts"
import { type ConnectOptions, TestClient } from "../support/TestClient.ts"
import { BrokerCluster, type ClusteredBroker, until } from "./BrokerCluster.ts"

let shared: PostgresDatabase
let cluster: BrokerCluster
let serial = 0

const ownershipOf = (node: ClusteredBroker) => node.broker.clusteredNode.takeover.ownership

const makeCluster = (change = (settings: Settings): Settings => settings, database = shared) => {
  const name = `test_${++serial}`
  cluster = new BrokerCluster((settings) =>
    change({
      ...settings,
      store: { ...settings.store, engine: "postgres", url: database.url(`${name}_${settings.node.name}`) },
      cluster: { ...settings.cluster, name, ownership: "database" }
    })
  )
}

const settled = (nodes: ReadonlyArray<ClusteredBroker>) =>
  until(
    "the table is in use",
    () =>
      nodes.every((node) =>
        node.broker.catchUp.closedBecause === undefined && ownershipOf(node).hasBegun && ownershipOf(node).checks.isIdle
      )
  )

const start = async (change?: (settings: Settings) => Settings, database = shared) => {
  makeCluster(change, database)
  const nodes = await cluster.start("a", "b", "c")
  await settled(nodes)
  return nodes
}

/** Leaves the session "meter" on this node, with one message. */
const sleepOn = async (node: ClusteredBroker, options: ConnectOptions = {}) => {
  const meter = await node.durable("meter", options)
  await meter.subscribe("commands", 2)
  await meter.disconnect()
  await (await node.connect(5, { clientId: "operator" })).publish("commands", "open", { qos: 2 })
}

const expectResumed = async (meter: TestClient) => {
  expect(meter.connack.sessionPresent).toBe(true)
  await meter.acknowledge(await meter.receive("publish", { payload: "open" }))
  await meter.expectNothing()
}

const sendConnect = async (node: ClusteredBroker, options: ConnectOptions = {}, version: 4 | 5 = 5) => {
  const client = await TestClient.open(node.broker.addresses[0].port, version)
  node.clients.push(client)
  const properties = version === 5 ? { properties: { sessionExpiryInterval: 1000 } } : {}
  client.sendConnect({ clientId: "meter", clean: false, ...properties, ...options })
  return client
}

/** Holds the node's calls with this kind of change back. Returns the function that lets them reach the database. */
const stall = (node: ClusteredBroker, kind: string) => {
  const [{ table }, gate] = [ownershipOf(node).batches.options, Promise.withResolvers<void>()]
  const change = table.change.bind(table)
  table.change = (changes, token) =>
    changes.some(({ _tag }) => _tag === kind)
      ? Effect.andThen(Effect.promise(() => gate.promise), change(changes, token))
      : change(changes, token)
  return gate.resolve
}

describe.skipIf(missingPostgres)('cluster.ownership = "database"', () => {
  beforeAll(() => void (shared = PostgresDatabase.create()), 60_000)
  afterEach(() => cluster.stop())

  it("[MQTT5-3.1.4-3] a session follows its client, and messages cause no query", async () => {
    const nodes = await start()
    const [a, b, c] = nodes
    await sleepOn(a)
    const meter = await b.durable("meter")
    await expectResumed(meter)
    const again = await c.durable("meter")
    expect(again.connack.sessionPresent).toBe(true)
    await meter.expectRefused(0x8e)
    const operator = await a.connect(5, { clientId: "other" })
    await until("the copies are gone", () => [a, b].every(({ broker }) => broker.sessions.departingCount === 0))
    await settled(nodes)
    const changes = () => nodes.map(({ broker }) => broker.counters.cluster_owner_changes_total)
    const before = changes()
    await operator.publish("commands", "close", { qos: 1 })
    await again.receive("publish", { payload: "close" })
    expect(changes()).toEqual(before)
  })

  it("[MQTT-3.2.2-4] a client whose owner is out of reach gets 'server unavailable', and later its session", async () => {
    const [a, b] = await start((settings) => ({
      ...settings,
      cluster: { ...settings.cluster, claimTimeoutMillis: 1_000 }
    }))
    await sleepOn(a)
    const heal = await cluster.part("a", "b")
    await (await sendConnect(b)).expectConnectRefused(0x88)
    await (await sendConnect(b, {}, 4)).expectConnectRefused(0x88, 3)
    expect([b.broker.counters.sessions_unavailable_total, b.broker.sessions.size]).toEqual([2, 0])
    await heal()
    await expectResumed(await b.durable("meter"))
  })

  it("of two CONNECTs that wait for a node, the later one gets the session", async () => {
    const [a, b, c] = await start((settings) => ({
      ...settings,
      cluster: { ...settings.cluster, claimTimeoutMillis: 30_000 }
    }))
    await sleepOn(a)
    await cluster.kill("a")
    const waits = (node: ClusteredBroker) => ownershipOf(node).claims.get("meter")?.[0].phase === "waiting"
    const first = await sendConnect(b)
    await until("b waits", () => waits(b))
    const second = await sendConnect(c)
    await until("c waits", () => waits(c))
    await cluster.startOne("a")
    await second.receive("connack", { sessionPresent: true })
    await second.receive("publish", { payload: "open" })
    await first.expectConnectRefused(0x88)
  })

  it("[MQTT5-3.1.2-4] a clean start ends a session on a dead node, even if all nodes lose their records", async () => {
    const [a, b] = await start()
    await sleepOn(a)
    await cluster.kill("a")
    await (await b.connect(5, { clientId: "meter" })).disconnect()
    await until("the row is gone", () => !ownershipOf(b).checks.held.has("meter"))
    await cluster.kill("b")
    await cluster.kill("c")
    const returned = await cluster.startOne("a")
    await until("the session has ended", () => returned.broker.sessions.get("meter") === undefined)
    const meter = await returned.durable("meter")
    expect(meter.connack.sessionPresent).toBe(false)
    await meter.expectNothing()
  })

  it("another user does not get the session, and its client notices nothing", async () => {
    const [a, b] = await start(withLogins)
    await sleepOn(a, { ...asUser("ann") })
    const ann = await a.durable("meter", { ...asUser("ann") })
    const readRow = () => new Promise((done) => ownershipOf(a).batches.add({ _tag: "Read", clientId: "meter" }, done))
    const row = await readRow()
    for (const clean of [false, true]) {
      await (await sendConnect(b, { ...asUser("eve"), clean })).expectConnectRefused(0x85)
    }
    expect(await readRow()).toEqual(row)
    await expectResumed(ann)
    expect((await b.durable("meter", { ...asUser("ann") })).connack.sessionPresent).toBe(true)
  })

  it("while the database is down, the clean client of a user connects, but not with the id of another", async () => {
    const server = PostgresServer.start()
    onTestFinished(() => server.stop())
    const [a, b] = await start((settings) => ({
      ...withLogins(settings),
      cluster: { ...settings.cluster, claimTimeoutMillis: 30_000 }
    }), server)
    await sleepOn(a, asUser("ann"))
    server.pause()
    try {
      await b.connect(5, { clientId: "panel", ...asUser("bob") })
      await (await sendConnect(b, { clean: true, properties: {}, ...asUser("bob") })).expectConnectRefused(0x85)
    } finally {
      server.resume()
    }
    await expectResumed(await a.durable("meter", asUser("ann")))
  })

  it("while the database is down, clean clients connect, durable ones wait, and nobody is disconnected", async () => {
    const server = PostgresServer.start()
    onTestFinished(() => server.stop())
    const nodes = await start((settings) => ({
      ...settings,
      cluster: { ...settings.cluster, claimTimeoutMillis: 30_000 }
    }), server)
    const [a, b, c] = nodes
    await sleepOn(a)
    const former = await a.connect(5, { clientId: "panel" })
    server.pause()
    const meter = await sendConnect(c)
    const panel = await b.connect(5, { clientId: "panel" }).finally(() => server.resume())
    await former.expectRefused(0x8e)
    await meter.receive("connack", { sessionPresent: true })
    await settled(nodes)
    await panel.ping()
    // The table has the clean session now, so another node finds it.
    await c.connect(5, { clientId: "panel" })
    await panel.expectRefused(0x8e)
  })

  it("a clean client stays if the database has stalled in the middle of its claim, and the row is gone by then", async () => {
    const nodes = await start()
    const [a, b, c] = nodes
    const former = await a.connect(5, { clientId: "panel" })
    const resume = stall(b, "Take")
    const panel = await b.connect(5, { clientId: "panel" })
    await former.expectRefused(0x8e)
    const rowsOfA = () => Effect.runPromise(a.broker.engine.owners.readOwn("", 10))
    await eventually("a has released the row", async () => (await rowsOfA()).length === 0)
    resume()
    await until("the claim has ended", () => ownershipOf(b).counts.claims === 0)
    await settled(nodes)
    await panel.ping()
    await c.connect(5, { clientId: "panel" })
    await panel.expectRefused(0x8e)
  })

  it("a clean client stays if its claim reaches the database late, and gets a later token than its session", async () => {
    const nodes = await start()
    const [a, b, c] = nodes
    const former = await a.connect(5, { clientId: "panel" })
    const [resumeA, resumeB] = [stall(a, "Release"), stall(b, "Claim")]
    const panel = await b.connect(5, { clientId: "panel" })
    await former.expectRefused(0x8e)
    await c.connect(5, { clientId: "raises the tokens" })
    resumeB()
    await settled([b])
    resumeA()
    await settled(nodes)
    await panel.ping()
    await c.connect(5, { clientId: "panel" })
    await panel.expectRefused(0x8e)
  })

  it("a queue becomes dead letters if a clean session has come and gone while its node was down", async () => {
    const [a, b] = await start()
    await until("the new cluster has its version", () => a.broker.services.deadLetters.keeper.isKeeping)
    await sleepOn(a)
    await cluster.kill("a")
    await cluster.sees("b", "a", false)
    await (await b.connect(5, { clientId: "meter" })).disconnect()
    await until("the row is gone", () => ownershipOf(b).counts.held === 0)
    const { broker: { counters } } = await cluster.startOne("a")
    await until("the session has ended", () => counters.sessions_ended_total === 1)
    expect(counters.dead_letters_kept_total).toBe(1)
  })

  it("many CONNECTs share few transactions, and ended sessions leave no rows", async () => {
    const nodes = await start()
    const [a] = nodes
    const ids = [...Array.from({ length: 200 }, (_, index) => `sensor ${index}`), "'; \\ 温度 😀", "x".repeat(1_000)]
    const clients = await Promise.all(ids.map(() => TestClient.open(a.broker.addresses[0].port, 5)))
    await Promise.all(clients.map((client, index) => client.connect({ clientId: ids[index] })))
    expect(a.broker.counters.cluster_owner_batches_total).toBeLessThan(ids.length / 2)
    const rows = async () => (await Effect.runPromise(a.broker.engine.owners.readOwn("", 1_000))).length
    expect(await rows()).toBe(ids.length)
    for (const client of clients) client.drop()
    await until("the sessions have ended", () => ownershipOf(a).counts.held === 0)
    expect(await rows()).toBe(0)
  })

  it("a CONNECT does not wait behind the checks of many sessions", async () => {
    const nodes = await start()
    const [a] = nodes
    const { batches, checks } = ownershipOf(a)
    a.broker.clusteredNode.cluster.post(() => {
      for (let index = 0; index < 50_000; index++) checks.add(`gone ${index}`)
    })
    await until("the checks have begun", () => !checks.isIdle)
    expect(batches.waiting.length).toBeLessThanOrEqual(1_000)
    await a.durable("meter")
    await settled(nodes)
    expect(a.broker.counters.cluster_owner_changes_total).toBeGreaterThan(50_000)
  })

  it("a check of all sessions reads each row once, and begins with the sessions that have moved", async () => {
    const [a, b] = await start()
    await sleepOn(a)
    await b.durable("resident")
    await b.durable("meter")
    b.broker.sessions.get("resident").move.messages.endDedup()
    b.broker.sessions.get("meter").move.messages.keepDedup()
    const { checks } = ownershipOf(b)
    checks.addAll()
    expect([...checks.sweep]).toEqual(["meter", "resident"])
  })

  it("a cluster goes over from gossip when its last node has the setting, and keeps its sessions", async () => {
    const changed = new Set<string>()
    makeCluster((settings) =>
      changed.has(settings.node.name)
        ? settings
        : { ...settings, cluster: { ...settings.cluster, ownership: "gossip" } }
    )
    await sleepOn((await cluster.start("a", "b", "c"))[0])
    const running = () => [...cluster.nodes.values()]
    for (const name of ["a", "b", "c"]) {
      expect(running().map((node) => ownershipOf(node).name)).toEqual(["gossip", "gossip", "gossip"])
      await cluster.kill(name)
      changed.add(name)
      await cluster.start(name)
    }
    await settled(running())
    await expectResumed(await cluster.nodes.get("c").durable("meter"))
  })
})
