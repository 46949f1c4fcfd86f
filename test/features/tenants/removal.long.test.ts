// The removal of a tenant, and of a user with its data, on whole brokers with their stores.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { globSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { sessionIdOf } from "../../../src/config/sessionIds.ts"
import type { Settings } from "../../../src/config/Settings.ts"
import { recordKinds } from "../../../src/app/recordKinds.ts"
import { recordsOfTenants } from "../../../src/manage/removal/recordsOfTenants.ts"
import { recordPolicies, statePolicies } from "./removalPolicies.ts"
import { isLoss } from "../../../src/metrics/Alerts.ts"
import { queueFull } from "../../../src/broker/session/alerts.ts"
import { stateKinds } from "../../../src/store/StoredState.ts"
import { BrokerCluster, type ClusteredBroker, until, withoutWait } from "../../cluster/BrokerCluster.ts"
import { killAndWait } from "../../cluster/deadMembers.ts"
import { payloads } from "../../broker/stream/reading.ts"
import { projectRoot } from "../../support/brokerCommand.ts"
import { jumpClock } from "../../support/jumpClock.ts"
import { missingPostgres, PostgresDatabase } from "../../support/PostgresServer.ts"
import { slowDownEnds } from "../../support/slowDownEnds.ts"
import {
  addCustomer,
  addOperator,
  call,
  device,
  historyOf,
  ok,
  service,
  withHistory,
  withNodes
} from "./removalSupport.ts"
import { loginOf, password } from "./support.ts"
import { devicesOn } from "../../../src/features/devices/DevicesService.ts"
import { features } from "../../../src/app/features.ts"

await import("../../../src/manage/server/webHandler.ts")

let cluster: BrokerCluster | undefined
afterEach(() => cluster?.stop())

const start = async (names: ReadonlyArray<string>, change = (settings: Settings) => settings) => {
  const all = cluster = new BrokerCluster((settings) =>
    change(withNodes(names.length, withoutWait(withHistory(settings))))
  )
  const nodes = await all.start(...names)
  const [a, b] = nodes
  assert(a !== undefined)
  await until("changes are allowed", () => nodes.every(({ broker }) => broker.catchUp.closedBecause === undefined))
  await until(
    "the owners are known",
    () =>
      nodes.every(({ broker }) =>
        broker.currentSettings.cluster.ownership !== "database" || broker.clusteredNode?.takeover.ownership.hasBegun
      )
  )
  await Promise.all([addCustomer(a, "acme"), addCustomer(a, "beta"), addOperator(a)])
  await until("all nodes have the users", () => (b ?? a).broker.builtIn.users.size === 3)
  return { a, b: b ?? a, all }
}

const withMaxExpiry = (maxExpiryMillis: number) => (settings: Settings): Settings => ({
  ...settings,
  session: { ...settings.session, maxExpiryMillis }
})

const will = { topic: "t/will", payload: Buffer.from("old"), qos: 1, retain: true } as const

/** Leaves one of each kind that a client can make. Returns the client that stays connected. */
const fill = async (node: ClusteredBroker, tenant: string) => {
  const sleeper = await device(node, tenant, "sleeper")
  await sleeper.subscribe("t/queued", 1)
  await sleeper.subscribe("$share/g/t/job", 1)
  await sleeper.disconnect()
  const online = await device(node, tenant, "online", { will })
  for (const topic of ["t/queued", "t/job", "$delayed/1000/t/later", "spBv1.0/g/NBIRTH/n"]) {
    await online.publish(topic, "old", { qos: 1 })
  }
  await online.publish("t/state", "old", { qos: 1, retain: true })
  return online
}

const preview = async (node: ClusteredBroker, name: string) => (await ok(node, `GET /tenants/${name}/removal`)).counts

const remove = (node: ClusteredBroker, name: string) => ok(node, `DELETE /tenants/${name}?confirm=${name}@1`)

const expectNothingInherited = async (node: ClusteredBroker, retained: ReadonlyArray<string> = []) => {
  const sleeper = await device(node, "acme", "sleeper")
  assert.isFalse(sleeper.connack.sessionPresent)
  await sleeper.subscribe("$share/g/t/job", 1)
  await sleeper.subscribe("#", 1)
  assert.deepStrictEqual(await payloads(sleeper, retained.length), retained)
  await sleeper.expectNothing()
  await sleeper.disconnect({ properties: { sessionExpiryInterval: 0 } })
  for (
    const history of [
      await historyOf(node, "history/messages", "acme"),
      await historyOf(node, "all/messages?filter=tenants/acme/%23")
    ]
  ) {
    assert.deepStrictEqual(history.map((line) => line.split(" ")[1]), retained)
  }
}

const lossesOf = ({ broker }: ClusteredBroker) =>
  broker.services.log.alerts.active.filter(isLoss).map(({ kind }) => kind.name)

const hasPurged = ({ broker: { services: { removals } } }: ClusteredBroker) =>
  removals.hasTenants && removals.unfinished.length === 0

describe("the removal of a tenant", () => {
  it("ends all its sessions before it deletes the rest, also on a busy node", async () => {
    // The wait for a commit would give the sessions their turns.
    const { a } = await start(
      ["a"],
      (settings) => ({ ...settings, store: { ...settings.store, durability: "memory" } })
    )
    for (let number = 0; number < 40; number++) await (await device(a, "acme", `meter-${number}`)).disconnect()
    const { services: { delayed, removals }, sessions } = a.broker
    const values = delayed.values.bind(delayed)
    const left = Promise.withResolvers<number>()
    delayed.values = () => {
      if (removals.unfinished.length > 0) {
        left.resolve([...sessions.ofClients()].filter(({ isFinished }) => !isFinished).length)
      }
      return values()
    }
    slowDownEnds(sessions.ofClients())
    await remove(a, "acme")
    assert.strictEqual(await left.promise, 0)
  })

  it("shows and deletes all that it has, and nothing of others", async () => {
    const { a, all } = await start(["a"])
    const online = await fill(a, "acme")
    await fill(a, "beta")
    const operator = await service(a, "s")
    await operator.publish("tenants/acme/t/config", "old", { qos: 1, retain: true })
    await operator.subscribe("tenants/acme/t/will", 1)
    for (const tenant of ["acme", "beta"]) {
      await ok(a, "POST /keys/", { name: "backend", role: "viewer", tenant })
      await ok(a, "POST /accounts/", { name: "ann", role: "viewer", password: "a long password", tenant })
      await ok(a, "POST /bans/", { kind: "user_name", value: `${tenant}/thief`, reason: "", milliseconds: null })
      await ok(a, "PUT /devices/sleeper", { display_name: "Pump" }, tenant)
      const { accounts, logins } = a.broker.builtIn
      logins.open({ by: "account", ...accounts.find(`${tenant}/ann`) })
    }
    for (const user of ["acme/dev", ["acme/dev", "ops"]]) {
      a.broker.builtIn.rules.add({ effect: "allow", user, topics: ["x"] }, undefined)
    }
    a.broker.builtIn.rules.add({ effect: "allow", tenant: "acme", topics: ["y"] }, undefined)
    const certificate = { serial: "0A", id: "ca Cg==", name: "acme/dev", tenant: "acme@1", key_type: "ec" } as const
    a.broker.builtIn.clientCertificates.put({ ...certificate, issued_at: 1, expires_at: 4e12, revoked_at: null })
    a.broker.services.log.alerts.reportOfClient(queueFull, sessionIdOf("sleeper", "acme@1"), "a test")
    await ok(a, "POST /bans/", { kind: "client_id", value: "thief", tenant: "acme", reason: "", milliseconds: null })
    const others = await preview(a, "beta")
    assert.deepStrictEqual(await preview(a, "acme"), {
      users: 1,
      accounts: 1,
      api_keys: 1,
      logins: 1,
      connections: 1,
      sessions: 2,
      queued_messages: 1,
      group_messages: 1,
      wills: 1,
      retained_messages: 2,
      delayed_messages: 1,
      history_messages: 5,
      devices: 2,
      device_labels: 1,
      sparkplug_births: 1,
      certificates: 1,
      alerts: 1,
      access_rules: 3,
      bans: 2
    })
    for (const query of ["", "?confirm=acme", "?confirm=acme@2"]) {
      assert.strictEqual((await call(a, `DELETE /tenants/acme${query}`)).status, 409)
    }
    assert.deepStrictEqual(await remove(a, "acme"), { name: "acme", pending: [] })
    await online.receive("disconnect")
    await operator.expectNothing()
    assert.deepStrictEqual(lossesOf(a), [])
    assert.include(JSON.stringify(await ok(a, "GET /log/audit")), "tenant removed")
    assert.deepStrictEqual(await preview(a, "beta"), others)
    assert.deepStrictEqual(a.broker.builtIn.rules.list.map(({ table }) => table["user"]), [["ops"]])

    await all.kill("a")
    const again = await all.startOne("a")
    await ok(again, "POST /tenants/", { name: "acme" })
    assert.isTrue(again.broker.builtIn.clientCertificates.isRevoked(certificate))
    assert.deepStrictEqual([lossesOf(again), again.broker.services.bans.list.size], [[], 1])
    assert.deepStrictEqual(await preview(again, "acme"), {})
    const { builtIn, services, sessions } = again.broker
    const devices = devicesOn(again.broker)
    const sizes = [
      builtIn.users,
      builtIn.keys,
      builtIn.accounts,
      builtIn.logins,
      devices.labels,
      sessions,
      services.delayed
    ]
    assert.deepStrictEqual(sizes.map(({ size }) => size), [2, 1, 1, 1, 1, 3, 1])
    assert.deepStrictEqual([...services.streams.ofTenants.keys()], ["beta@1"])
    await ok(again, "POST /users/", { name: "dev", password, tenant: "acme" })
    await expectNothingInherited(again)
  })

  it("goes on after a crash right after its marker", async () => {
    const { a, all } = await start(["a"])
    await fill(a, "acme")
    const { journal, removals, tenants } = a.broker.services
    removals.learned.emit = () => {}
    const { batch } = tenants.remove("acme", Date.now())
    await until("the marker is on disk", () => journal.committed >= batch)
    await all.kill("a")
    const again = await all.startOne("a")
    assert.deepStrictEqual([again.broker.sessions.size, again.broker.services.delayed.size], [0, 0])
    await addCustomer(again, "acme")
    await expectNothingInherited(again)
  })

  it("spares the operator's later group queue, whose member is on another node", async () => {
    const { a, all, b } = await start(["a", "b"])
    await remove(a, "acme")
    const worker = await service(b, "worker")
    await worker.subscribe("$share/g/tenants/acme/job", 1)
    await worker.disconnect()
    await all.settled()
    const heal = await all.part("a", "b")
    await (await service(a, "sender")).publish("tenants/acme/job", "new", { qos: 1 })
    await remove(a, "beta")
    assert.strictEqual(a.broker.counters.deliveries_dropped_session_ended_total, 0)
    await heal()
    assert.deepStrictEqual(await payloads(await service(b, "worker"), 1), ["new"])
  })

  it("does not hide the loss of the operator's later group queue", async () => {
    const { a } = await start(["a"], withMaxExpiry(2_000))
    await remove(a, "acme")
    const worker = await service(a, "worker")
    await worker.subscribe("$share/g/tenants/acme/job", 1)
    await worker.disconnect()
    await (await service(a, "sender")).publish("tenants/acme/job", "new", { qos: 1 })
    await until("the queue has ended", () => a.broker.services.groups.size === 0)
    assert.isTrue(a.broker.services.log.alerts.active.some(({ subject }) => subject === "$share/g/tenants/acme/job"))
  })

  it("reports no loss of its group queue on disk, whose member expires while the removal runs", async () => {
    const { a, all } = await start(["a"], withMaxExpiry(600_000))
    await fill(a, "acme")
    await all.kill("a")
    const { broker, broker: { services: { groups, log, removals, tenants } } } = await all.startOne("a")
    removals.learned.emit = () => {}
    tenants.remove("acme", Date.now())
    jumpClock(broker, 86_400_000)
    await until("the queue has ended", () => groups.size === 0)
    assert.isEmpty(log.alerts.active.filter(({ subject }) => subject.startsWith("$share/")))
  })

  it("shows the operator's history from before the tenant", async () => {
    const { a } = await start(["a"])
    const operator = await service(a, "s")
    await operator.publish("tenants/late/t/x", "before", { qos: 1 })
    for (const generation of [1, 2]) {
      await addOperator(a, `pause${generation}`)
      await addCustomer(a, "late")
      await operator.publish("tenants/late/t/x", "during", { qos: 1 })
      await ok(a, `DELETE /tenants/late?confirm=late@${generation}`)
      assert.deepStrictEqual(await historyOf(a, "all/messages"), ["tenants/late/t/x before"])
    }
  })

  it("works without a store", async () => {
    const { a } = await start(
      ["a"],
      (settings) => ({ ...settings, store: { ...settings.store, durability: "memory" } })
    )
    await fill(a, "acme")
    assert.deepStrictEqual((await remove(a, "acme")).pending, [])
    await addCustomer(a, "acme")
    await expectNothingInherited(a)
  })

  it("lets other clients go on while it deletes", async () => {
    const { a } = await start(["a"])
    const [client, other] = [await device(a, "acme", "d"), await device(a, "beta", "d")]
    for (let number = 0; number < 5_000; number++) {
      client.send({ cmd: "publish", topic: `r/${number}`, payload: "x", qos: 0, retain: true, dup: false })
    }
    const { retainer } = a.broker.services
    await until("all are retained", () => retainer.count === 5_000)
    const [removal, seen] = [remove(a, "acme"), new Set<number>()]
    for (const end = performance.now() + 30_000; retainer.count > 0 && performance.now() < end; await other.ping()) {
      seen.add(retainer.count)
    }
    await removal
    assert.strictEqual(retainer.count, 0)
    assert.isAbove(seen.size, 3)
  })

  const inDatabase = () => {
    const database = PostgresDatabase.create()
    return (settings: Settings): Settings => ({
      ...settings,
      store: { ...settings.store, engine: "postgres", url: database.url(`removal_${settings.node.name}`) },
      cluster: { ...settings.cluster, name: "removal", ownership: "database" }
    })
  }

  for (const ownership of ["gossip", "database"]) {
    it.skipIf(ownership === "database" && missingPostgres)(
      `reaches a node that was down, with ${ownership}`,
      async () => {
        const { a, all, b } = await start(["a", "b"], ownership === "database" ? inDatabase() : undefined)
        await fill(b, "acme")
        await until("a has the retained message", () => a.broker.services.retainer.count === 1)
        assert.deepInclude(await preview(a, "acme"), {
          users: 1,
          sessions: 2,
          retained_messages: 1,
          history_messages: 4
        })
        await killAndWait(all, "b")
        assert.deepStrictEqual((await remove(a, "acme")).pending.map(({ node }: { node: string }) => node), ["b"])
        await addCustomer(a, "acme")
        const client = await device(a, "acme", "new")
        await client.publish("t/state", "new", { qos: 1, retain: true })
        await client.subscribe("t/will", 1)
        const [back] = await all.start("b")
        await until("b has purged", () => hasPurged(back))
        await until(
          "b has the new message",
          () => String(back.broker.services.retainer.get("tenants/acme/t/state")?.payload) === "new"
        )
        await until("b has the new user", () => back.broker.builtIn.users.find("acme/dev")?.tenant === "acme@2")
        assert.deepStrictEqual([back.broker.sessions.size, back.broker.services.delayed.size], [0, 0])
        for (const node of [a, back]) await expectNothingInherited(node, ["new"])
        await client.expectNothing()
        assert.deepStrictEqual([a, back].flatMap(lossesOf), [])
      }
    )
  }

  it("drops what its clients have published on a node that was cut off", async () => {
    const { a, all, b } = await start(["a", "b"])
    const listener = await device(a, "acme", "listener")
    await listener.subscribe("t/#", 1)
    const old = await device(b, "acme", "old", { will })
    await old.subscribe("t/state", 1, { nl: true })
    await all.settled()
    const heal = await all.part("a", "b")
    await remove(a, "acme")
    await addCustomer(a, "acme")
    const client = await device(a, "acme", "listener")
    await client.publish("t/state", "new", { qos: 1, retain: true })
    await client.subscribe("t/#", 1)
    assert.deepStrictEqual(await payloads(client, 1), ["new"])
    await old.publish("t/state", "old", { qos: 1, retain: true })
    const received = a.broker.counters.forward_received_total
    await heal()
    await until("the outbox has arrived", () => a.broker.counters.forward_received_total > received)
    await until("b has purged", () => hasPurged(b))
    await old.receive("disconnect")
    await client.expectNothing()
    await until(
      "b has the new message",
      () => String(b.broker.services.retainer.get("tenants/acme/t/state")?.payload) === "new"
    )
    for (const node of [a, b]) await expectNothingInherited(node, ["new"])
  })

  it("has a policy for each kind of state and record", () => {
    const declared = globSync(join(projectRoot, "src/**/*.ts")).flatMap((file) =>
      Array.from(readFileSync(file, "utf8").matchAll(/^(?:export )?const \w+Kind = "([^"]+)"$/gm), ([, name]) => name)
    )
    const decided = [
      ...recordsOfTenants({ features }).map(({ kind }) => kind.name),
      ...Object.values(recordPolicies).flat()
    ]
    assert.sameMembers(
      decided,
      [...new Set([...recordKinds.map(({ name }) => name), ...declared])],
      "see removalPolicies.ts"
    )
    assert.sameMembers(Object.keys(statePolicies), [...stateKinds])
  })
})

describe("the removal of a user with its data", () => {
  it("reaches a node that was down, and spares other users", async () => {
    const { a, all, b } = await start(["a", "b"])
    await addOperator(a, "ann")
    await until("b has the user", () => b.broker.builtIn.users.find("ann") !== undefined)
    for (const username of ["ann", "ops"]) {
      const client = await service(b, username, { username, will })
      await client.subscribe("inbox", 1)
      await client.publish(`state/${username}`, "old", { qos: 1, retain: true })
      await client.publish("$delayed/1000/x", "old", { qos: 1 })
      await client.disconnect()
    }
    await (await service(b, "sender")).publish("inbox", "old", { qos: 1 })
    const expected = {
      users: 1,
      sessions: 1,
      queued_messages: 1,
      retained_messages: 1,
      delayed_messages: 1,
      devices: 1
    }
    assert.deepStrictEqual((await ok(a, "GET /user-removal?name=ann")).counts, expected)
    assert.strictEqual((await call(a, "DELETE /user-removal?name=ann")).status, 409)
    await all.kill("b")
    await ok(a, "DELETE /user-removal?name=ann&confirm=ann")
    await addOperator(a, "ann")
    await (await service(a, "new", { username: "ann" })).publish("state/new", "new", { qos: 1, retain: true })
    const [back] = await all.start("b")
    await until(
      "b has purged",
      () => back.broker.sessions.ofClient("ann") === undefined && back.broker.services.removals.unfinished.length === 0
    )
    for (const { broker } of [a, back]) {
      await until("they agree", () => [...broker.services.retainer.topics()].sort().join() === "state/new,state/ops")
    }
    assert.isFalse((await service(back, "ann", { username: "ann" })).connack.sessionPresent)
    assert.deepStrictEqual(await payloads(await service(back, "ops"), 1), ["old"])
    assert.strictEqual(back.broker.services.delayed.size, 1)
  })

  it("spares what is newer than the removal on a node that was cut off", async () => {
    const { a, all, b } = await start(["a", "b"])
    await service(b, "old")
    const heal = await all.part("a", "b")
    await ok(a, "DELETE /user-removal?name=ops&confirm=ops")
    await addOperator(a)
    const client = await service(b, "new")
    await client.publish("$delayed/1000/x", "new", { qos: 1 })
    await client.disconnect()
    await heal()
    const { services: { delayed, removals }, sessions } = b.broker
    const devices = devicesOn(b.broker)
    await until("b has purged", () => sessions.ofClient("old") === undefined && removals.unfinished.length === 0)
    assert.deepStrictEqual([sessions.size, delayed.size], [1, 1])
    assert.deepStrictEqual([...devices.all()].flatMap((one) => one?.clientId ?? []), ["new"])
  })

  it("bounds the markers and the requests of a tenant", async () => {
    const { a } = await start(["a"])
    const { users } = a.broker.services.removals
    const removal = (tenant?: string) => call(a, "DELETE /user-removal?name=x&confirm=x", undefined, tenant)
    await removal()
    for (let count = 0; count < 1_000; count++) {
      users.put({ name: `acme/${count}`, tenant: "acme@1", removed_at: count })
    }
    for (let count = 0; count < 30; count++) assert.strictEqual((await removal("acme")).status, 200)
    assert.deepStrictEqual([users.size, users.find("acme/0"), users.find("x")?.name], [1_001, undefined, "x"])
    const responses = [await removal("acme"), await removal("beta"), await removal()]
    assert.deepStrictEqual(responses.map(({ status }) => status), [409, 200, 200])
  })

  it("lets a tenant remove its own user, after a restart too", async () => {
    const { a, all } = await start(["a"])
    await ok(a, "POST /users/", { name: "other", password, tenant: "acme" })
    await (await fill(a, "acme")).disconnect()
    await (await fill(a, "beta")).disconnect()
    await (await device(a, "acme", "other", loginOf("acme", "other"))).publish("t/other", "x", { qos: 1, retain: true })
    await ok(a, "POST /bans/", { kind: "user_name", value: "acme/dev", reason: "", milliseconds: null })
    await all.kill("a")
    const again = await all.startOne("a")
    await ok(again, "DELETE /user-removal?name=dev&confirm=dev", undefined, "acme")
    assert.deepStrictEqual((await ok(again, "GET /user-removal?name=dev", undefined, "acme")).counts, {})
    const { builtIn, services, sessions } = again.broker
    assert.sameMembers([...services.retainer.topics()], ["tenants/acme/t/other", "tenants/beta/t/state"])
    assert.deepStrictEqual([builtIn.users.size, sessions.size, services.delayed.size, services.bans.size], [3, 3, 1, 1])
    assert.deepStrictEqual(lossesOf(again), [])
  })
})
