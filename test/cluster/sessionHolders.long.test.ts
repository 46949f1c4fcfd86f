// Who may take a session, with default settings: on its own node, and on another one with each kind of ownership.
import { afterEach, describe, expect, it } from "vitest"
import { defaultSettings } from "../../src/app/settings/catalog.ts"
import type { Settings } from "../../src/config/Settings.ts"
import { adminCall } from "../support/adminCall.ts"
import { asUser, hash, withLogins } from "../support/logins.ts"
import { missingPostgres, PostgresDatabase } from "../support/PostgresServer.ts"
import { TestClient } from "../support/TestClient.ts"
import { BrokerCluster, type ClusteredBroker, lowerVersion, until } from "./BrokerCluster.ts"

let cluster: BrokerCluster
let database: PostgresDatabase | undefined
let serial = 0
afterEach(() => cluster.stop())

const makeCluster = (ownership: "gossip" | "database", change = (settings: Settings) => settings) => {
  const name = `holders_${++serial}`
  cluster = new BrokerCluster((settings) => {
    const made = change({ ...withLogins(settings), admin: defaultSettings.admin })
    if (ownership === "gossip") return made
    const url = (database ??= PostgresDatabase.create()).url(`${name}_${settings.node.name}`)
    return { ...made, store: { ...made.store, engine: "postgres", url }, cluster: { ...made.cluster, name, ownership } }
  })
}

const start = async (ownership: "gossip" | "database", change?: (settings: Settings) => Settings) => {
  makeCluster(ownership, change)
  const nodes = await cluster.start("a", "b")
  await until(
    "the nodes find sessions",
    () =>
      nodes.every(({ broker: { catchUp, clusteredNode: { takeover: { ownership } } } }) =>
        catchUp.closedBecause === undefined && (ownership.hasBegun ?? ownership.locator.isComplete)
      )
  )
  await until(
    "the ownership is chosen",
    () => nodes.every(({ broker }) => broker.clusteredNode.takeover.ownership.name === ownership)
  )
  return nodes
}

const all = () => [...cluster.nodes.values()]

const addUser = async (name: string, clientId?: string) => {
  all()[0].broker.builtIn.users.put({ name, passwordHash: hash, superuser: false, scram: new Map(), clientId })
  await until(
    "all have the user",
    () =>
      all().every(({ broker: { builtIn: { users } } }) => users.find(name) && users.find(name).clientId === clientId)
  )
}

const deleteUser = async (node: ClusteredBroker, name: string, query = "") => {
  expect((await adminCall(node, "DELETE", `/api/v1/users/${name}${query}`)).status).toBe(204)
  await until("the user is gone", () => all().every(({ broker }) => broker.builtIn.users.find(name) === undefined))
}

/** Leaves the session "meter" with one message. */
const sleepOn = async (node: ClusteredBroker, userName: string | undefined) => {
  const meter = await node.durable("meter", asUser(userName))
  await meter.subscribe("commands", 1)
  await meter.disconnect()
  await until("the client is away", () => !node.broker.sessions.get("meter").connected)
  await (await node.connect(5, { clientId: "operator" })).publish("commands", "open", { qos: 1 })
}

const expectResumed = async (node: ClusteredBroker, userName: string | undefined) => {
  const meter = await node.durable("meter", asUser(userName))
  expect(meter.connack.sessionPresent).toBe(true)
  await meter.acknowledge(await meter.receive("publish", { payload: "open" }))
  return meter
}

const connackOf = async (node: ClusteredBroker, userName: string | undefined, clean: boolean) => {
  const client = await TestClient.open(node.broker.addresses[0].port, 5)
  node.clients.push(client)
  client.sendConnect({ clientId: "meter", clean, ...asUser(userName) })
  return client.receive("connack")
}

const expectRefused = async (node: ClusteredBroker, userName: string | undefined) => {
  for (const clean of [true, false]) {
    const connack = await connackOf(node, userName, clean)
    expect(connack.reasonCode).toBe(0x85)
    expect(JSON.stringify(connack)).not.toMatch(/fleet/)
  }
}

const alertsOf = (name: string) =>
  all().flatMap(({ broker }) => [...broker.services.log.alerts.active]).filter(({ kind }) => kind.name === name)

const messagesOf = async (node: ClusteredBroker, kind: string): Promise<string> =>
  (await adminCall(node, "GET", "/api/v1/alerts")).body.alerts.filter((one) => one.kind === kind)
    .map(({ message }) => message).join()

/** A request on the socket reaches only its own node. */
const assign = async (node: ClusteredBroker, body: object) =>
  (await adminCall(node, "POST", "/api/v1/sessions/assign", body)).body

for (const [ownership, other] of [["gossip", 0], ["gossip", 1], ["database", 1]] as const) {
  describe.skipIf(ownership === "database" && missingPostgres)(`${ownership}, ${other + 1} nodes take part`, () => {
    const startBoth = async () => {
      const nodes = await start(ownership)
      await addUser("fleet")
      return [nodes[0], nodes[other]]
    }

    it("refuses another user, names the holder in an alert, and lets the operator assign the session", async () => {
      const [a, b] = await startBoth()
      await sleepOn(a, "fleet")
      await expectRefused(b, undefined)
      await expectRefused(b, "bob")
      expect(await messagesOf(b, "client_id_taken")).toMatch(/belongs to the user fleet, .* refused the user bob/)
      expect(await assign(a, { client_id: "meter", to: "bob" })).toMatchObject({ sessions: 1, messages: 1 })
      await expectRefused(b, "fleet")
      await expectResumed(b, "bob")
      expect(alertsOf("session_lost")).toEqual([])
    })

    it("gives a session without a user to a verified one, which then holds it", async () => {
      const [a, b] = await startBoth()
      await sleepOn(a, undefined)
      await expectResumed(b, "bob")
      await expectRefused(a, undefined)
    })

    it("lets a bound user win against a squatter that is connected, and reports what a clean start discards", async () => {
      const [a, b] = await startBoth()
      await addUser("pump", "meter")
      await sleepOn(a, "eve")
      const squatter = await a.durable("meter", asUser("eve"))
      await squatter.receive("publish")
      expect((await connackOf(b, "pump", true)).reasonCode).toBe(0)
      await squatter.expectRefused(0x8e)
      expect(await messagesOf(b, "session_lost")).toMatch(/1 message.* the user pump has ended the session/)
      await expectRefused(a, "eve")
    })

    it("moves a device with its queue from a deleted shared login to a bound one", async () => {
      const [a, b] = await startBoth()
      await sleepOn(a, "fleet")
      await deleteUser(b, "fleet")
      await addUser("pump", "meter")
      await expectResumed(b, "pump")
    })

    it("disconnects a deleted user, and keeps its queue from a later one until it is assigned", async () => {
      const [a, b] = await startBoth()
      await sleepOn(a, "fleet")
      const [idle, stays] = [await a.durable("idle", asUser("fleet")), await a.connect(5, asUser("bob"))]
      await idle.subscribe("secret", 1)
      await deleteUser(b, "fleet")
      await idle.expectRefused(0x98)
      await stays.ping()
      await addUser("fleet")
      await expectRefused(b, "fleet")
      expect(await messagesOf(b, "client_id_taken")).toMatch(/belongs to the deleted user fleet/)
      await addUser("fleet", "meter")
      await expectRefused(b, "fleet")
      await addUser("fleet")
      // A session without messages is replaced, and its subscriptions end.
      expect((await b.durable("idle", asUser("fleet"))).connack.sessionPresent).toBe(false)
      expect((await a.durable("idle", asUser("fleet"))).connack.sessionPresent).toBe(true)
      for (const node of all()) await assign(node, { user_name: "fleet", to: "fleet" })
      await expectResumed(b, "fleet")
      expect(alertsOf("session_lost")).toEqual([])
    })
  })
}

describe("a node that is away", () => {
  it("finds the sessions of a user that was deleted and added again meanwhile, also after a restart", async () => {
    const [a, b] = await start("gossip")
    await addUser("fleet")
    await sleepOn(b, "fleet")
    await cluster.kill("b")
    await deleteUser(a, "fleet")
    await addUser("fleet")
    const [returned] = await cluster.start("b")
    await until("b has the marker", () => returned.broker.builtIn.deletions.size === 1)
    await expectRefused(returned, "fleet")
    await assign(returned, { client_id: "meter", to: "fleet" })
    await cluster.kill("b")
    await expectResumed((await cluster.start("b"))[0], "fleet")
  })

  it("disconnects the client of such a user when its link is back", async () => {
    const [a, b] = await start("gossip")
    await addUser("fleet")
    const client = await b.connect(5, asUser("fleet"))
    const heal = await cluster.part("a", "b")
    const user = a.broker.builtIn.users.find("fleet")
    await adminCall(a, "DELETE", "/api/v1/users/fleet")
    a.broker.builtIn.users.put(user)
    await heal()
    await client.expectRefused(0x98)
  })

  it("keeps its persistent session from a clean start while it is awaited", async () => {
    const [a, b] = await start("gossip", (settings) => ({
      ...settings,
      cluster: { ...settings.cluster, waitAfterCrash: true, claimTimeoutMillis: 500 }
    }))
    await sleepOn(b, "ann")
    await until("a has the entry", () => a.broker.clusteredNode.takeover.ownership.isElsewhere("meter"))
    await cluster.kill("b")
    await cluster.sees("a", "b", false)
    expect((await connackOf(a, "eve", true)).reasonCode).toBe(0x88)
    await a.connect(5, { clientId: "other", ...asUser("eve") })
    await expectResumed((await cluster.start("b"))[0], "ann")
  })

  it("lets no clean start pass the holder while the sessions of a third member are unknown", async () => {
    makeCluster("gossip")
    await cluster.start("a", "b", "c")
    for (const name of ["c", "a", "b"]) await cluster.kill(name)
    const [a, b] = await cluster.start("a", "b")
    const ann = await b.connect(5, { clientId: "meter", ...asUser("ann") })
    expect(a.broker.clusteredNode.takeover.ownership.locator.isComplete).toBe(false)
    expect((await connackOf(a, "eve", true)).reasonCode).toBe(0x85)
    await ann.ping()
  })

  for (const ownership of ["gossip", "database"] as const) {
    it.skipIf(ownership === "database" && missingPostgres)(
      `${ownership}: does not hold up a clean start otherwise, and reports the queue that it has ended`,
      async () => {
        const [a, b] = await start(ownership, (settings) => ({
          ...settings,
          cluster: { ...settings.cluster, waitAfterCrash: false }
        }))
        await sleepOn(b, "ann")
        const heal = await cluster.part("a", "b")
        await cluster.sees("a", "b", false)
        await until("a waits no longer", () => !a.broker.services.cluster.reconciler.awaits("b"))
        expect((await connackOf(a, "eve", true)).reasonCode).toBe(0)
        await heal()
        await until("the loss is reported", () => alertsOf("session_lost").length > 0)
      }
    )
  }
})

describe("a deletion", () => {
  it(`keeps the clients with when_revoked = "keep", unless kick is true`, async () => {
    const [a, b] = await start("gossip", (settings) => ({
      ...settings,
      authentication: { ...settings.authentication, whenRevoked: "keep" }
    }))
    for (const name of ["kept", "kicked"]) await addUser(name)
    const [kept, kicked] = [await b.connect(5, asUser("kept")), await a.connect(5, asUser("kicked"))]
    await deleteUser(a, "kept")
    await deleteUser(a, "kicked", "?kick=true")
    await kicked.expectRefused(0x98)
    await kept.ping()
  })

  it("asks an older member to disconnect the clients, and writes no marker", async () => {
    makeCluster("gossip")
    const [a, b] = await Promise.all([cluster.startOne("a"), cluster.startOne("b", lowerVersion)])
    await cluster.settled()
    await addUser("fleet")
    const client = await b.connect(5, asUser("fleet"))
    await deleteUser(a, "fleet")
    await client.expectRefused(0x98)
    expect(a.broker.builtIn.deletions.size).toBe(0)
  })
})
