// The quotas of tenants, and the exemptions for the operator's services.
import { randomUUID } from "node:crypto"
import { describe, expect, it, onTestFinished } from "vitest"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { Ledger } from "../../../src/metrics/ledger/Ledger.ts"
import { planEviction } from "../../../src/broker/session/outgoing/planEviction.ts"
import { alertsOf } from "../alerts/logins.ts"
import { BrokerCluster, until } from "../../cluster/BrokerCluster.ts"
import { withQuotas } from "../../metrics/ledger/quotaSettings.ts"
import { adminCall } from "../../support/adminCall.ts"
import { fromToml } from "../../support/fromToml.ts"
import { basic, startHttpBroker } from "../../support/httpBroker.ts"
import { stopClock } from "../../support/stopClock.ts"
import { type ConnectOptions, TestClient } from "../../support/TestClient.ts"
import { addTenant, loginOf, password } from "./support.ts"

type Node = Parameters<typeof adminCall>[0]

const start = async (toml: string) => {
  const inner = await startHttpBroker(
    fromToml(
      `listeners.ws.enabled = false\naccess.anonymous = "loopback"\nauthentication.links = ["users", "anonymous"]\n${toml}`
    )
  )
  onTestFinished(() => inner.stop())
  await addTenant(inner, "acme", ["a", "b"])
  await addTenant(inner, "zeta", ["a"])
  return inner
}

const codeOf = async ({ broker }: Node, options: ConnectOptions) => {
  const client = await TestClient.open(broker.addresses[0]?.port ?? 0, 5)
  onTestFinished(() => client.drop())
  client.sendConnect(options)
  return (await client.receive("connack")).reasonCode
}

const ackOf = async (client: TestClient, topic: string, retain = false) => {
  client.send({ cmd: "publish", topic, payload: "x", qos: 1, messageId: 1, dup: false, retain })
  return (await client.receive("puback")).reasonCode ?? 0
}

const setQuotas = (node: Node, quotas: object) => adminCall(node, "PATCH", "/api/v1/tenants/acme", { quotas })
const keyOf = async (node: Node, tenant: string) => {
  const name = randomUUID()
  const { body } = await adminCall(node, "POST", "/api/v1/keys/", { name, role: "administrator", tenant })
  return basic(`${body.key.name}:${body.secret}`)
}
const as = (tenant: string, user: string, clientId = user) => ({ clientId, ...loginOf(tenant, user) })
const service = { clientId: "service", username: "ann", password: Buffer.from("secret") }
const durable = { clean: false, properties: { sessionExpiryInterval: 1_000 } }

describe("the quotas of a tenant", () => {
  it("count all its users, change at once, and raise an alert with its name", async () => {
    const inner = await start("tenant_quotas.connections = 1")
    expect(await codeOf(inner, as("acme", "a"))).toBe(0)
    expect(await codeOf(inner, as("acme", "b"))).toBe(0x97)
    for (const other of [as("zeta", "a"), { clientId: "one" }, { clientId: "two" }]) {
      expect(await codeOf(inner, other)).toBe(0)
    }
    expect((await alertsOf(inner)).alerts.filter(({ kind }) => kind === "tenant_quota"))
      .toMatchObject([{ subject: "tenant acme", message: expect.stringContaining("tenant_quotas.connections") }])
    await setQuotas(inner, { connections: 2 })
    expect([await codeOf(inner, as("acme", "b")), await codeOf(inner, as("acme", "b", "c"))]).toEqual([0, 0x97])
    await setQuotas(inner, { connections: 0 })
    expect(await codeOf(inner, as("acme", "b", "c"))).toBe(0)
    await setQuotas(inner, { connections: null })
    expect(await codeOf(inner, as("acme", "b", "d"))).toBe(0x97)
    expect((await adminCall(inner, "GET", "/api/v1/owners?owner=tenant acme")).body.owners)
      .toMatchObject([{ owner: "tenant acme", connections: 3 }])
  })

  it("name the tenant's own value, and make no strangers of its devices", async () => {
    const inner = await start("")
    await setQuotas(inner, { connections: 1 })
    await codeOf(inner, as("acme", "a"))
    for (const id of ["b", "c", "d"]) expect(await codeOf(inner, as("acme", "b", id))).toBe(0x97)
    const { alerts } = await alertsOf(inner)
    expect.soft(alerts.map(({ kind }) => kind)).not.toContain("strangers_refused")
    expect(alerts.find(({ kind }) => kind === "tenant_quota")?.message).toContain("tenant quota connections")
  })

  it("leave room for the bans of others when its clients flap", async () => {
    const inner = await start("bans = { max_bans = 4, flapping_disconnects = 1 }")
    const { bans, counters } = inner.broker.services
    for (const id of ["1", "2", "3", "4"]) await (await inner.connect(5, as("acme", "a", id))).disconnect()
    await (await inner.connect(5, as("zeta", "a"))).disconnect()
    await until("all have flapped", () => counters.flapping_detected_total === 5)
    const ban = { kind: "client_id", value: "thief", reason: "", milliseconds: null }
    expect((await adminCall(inner, "POST", "/api/v1/bans/", ban)).status).toBeLessThan(300)
    expect([bans.size, await codeOf(inner, as("zeta", "a"))]).toEqual([3, 0x8a])
  })

  it("have one message rate for MQTT and HTTP, and leave other tenants alone", async () => {
    const inner = await start("")
    const [acme, zeta] = [await inner.connect(5, as("acme", "a")), await inner.connect(5, as("zeta", "a"))]
    await setQuotas(inner, { message_rate: 2 })
    const post = async (login: object) => {
      const headers = { ...login, "content-type": "application/json" }
      const body = JSON.stringify({ topic: "t", payload: "x" })
      return (await fetch(`${inner.url}/api/v1/publish`, { method: "POST", headers, body })).status
    }
    stopClock(inner.broker)
    expect(await post(basic(`acme/b:${password}`))).toBeLessThan(300)
    expect([await ackOf(acme, "t"), await ackOf(acme, "t"), await post(await keyOf(inner, "acme"))]).toEqual([
      0x10,
      0x97,
      429
    ])
    for (let count = 0; count < 5; count++) expect(await ackOf(zeta, "t")).toBe(0x10)
  })

  it("bound its queues, and its retained and delayed messages", async () => {
    const inner = await start(`[tenant_quotas]\nqueued_bytes = "4KiB"\nretained_messages = 1\ndelayed_messages = 1`)
    for (const options of [as("acme", "a"), as("zeta", "a"), service]) {
      const client = await inner.connect(5, { ...options, ...durable })
      await client.subscribe(options.clientId === "service" ? "tenants/+/q" : "q", 1)
      await client.disconnect()
    }
    const [acme, zeta] = [await inner.connect(5, as("acme", "b")), await inner.connect(5, as("zeta", "a", "b"))]
    for (let count = 0; count < 10; count++) await acme.publish("q", "x".repeat(1_000), { qos: 1 })
    await zeta.publish("q", "y".repeat(1_000), { qos: 1 })
    await (await inner.connect(5, { ...as("zeta", "a"), ...durable })).receivePublishes(1)
    await (await inner.connect(5, { ...service, ...durable })).receivePublishes(11)
    expect([await ackOf(acme, "1", true), await ackOf(acme, "2", true), await ackOf(zeta, "1", true)]).toEqual([
      0x10,
      0x97,
      0x10
    ])
    expect([await ackOf(acme, "$delayed/99/t"), await ackOf(acme, "$delayed/99/t"), await ackOf(zeta, "$delayed/99/t")])
      .toEqual([0, 0x97, 0])
    expect((await alertsOf(inner)).alerts.filter(({ kind }) => kind === "tenant_quota")).toMatchObject([{
      subject: "tenant acme",
      count: 8
    }])
  })

  it("count connections in the whole cluster, and stored state after a restart", async () => {
    const cluster = new BrokerCluster((settings) => ({
      ...settings,
      admin: defaultSettings.admin,
      authentication: { ...settings.authentication, links: ["users"] }
    }))
    onTestFinished(() => cluster.stop())
    const [a, b] = await cluster.start("a", "b")
    await addTenant(a, "acme", ["a"], { connections: 1, delayed_messages: 1, retained_messages: 1 })
    const client = await a.connect(5, as("acme", "a"))
    await until("b knows", () => b.broker.sessions.admission.remote.value.countOf("connections", "tenant acme@1") === 1)
    await until("b has the user", () => b.broker.builtIn.users.size === 1)
    expect(await codeOf(b, as("acme", "a", "second"))).toBe(0x97)
    expect([await ackOf(client, "$delayed/99/t"), await ackOf(client, "1", true)]).toEqual([0, 0x10])
    await cluster.kill("a")
    const again = await (await cluster.start("a"))[0].connect(5, as("acme", "a"))
    expect([await ackOf(again, "$delayed/99/t"), await ackOf(again, "2", true)]).toEqual([0x97, 0x97])
  })

  it("are not needed to make the largest tenant pay for a full disk", () => {
    const queue = (tenant: string | undefined, absentMillis: number) => ({
      tenant,
      absentMillis,
      messages: 10_000,
      bytes: 1e6
    })
    const queues = [queue("zeta", 1e9), queue(undefined, 1e9), ...Array.from({ length: 10 }, () => queue("acme", 1))]
    const { counts } = planEviction(queues, { wantedBytes: 5e6, bytesOfOne: Infinity, shareBytes: 1e6 })
    expect([...counts].map(([{ tenant }, count]) => [tenant, count])).toEqual(Array(10).fill(["acme", 5_000]))
  })
})

describe("exemptions from [quotas]", () => {
  it("apply to addresses and keys, but not to users and tenants", () => {
    const toml = `connections = 1\nexempt_keys = ["backend"]\nexempt_addresses = ["10.0.0.0/8", "fd00::1"]`
    const ledger = new Ledger(withQuotas(toml)(defaultSettings))
    const free = ["address 10.1.2.3", "address fd00:0:0:0::/64", "key backend"] as const
    const bound = ["address 11.1.2.3", "address fd00:0:0:1::/64", "key other", "user backend", "tenant acme@1"] as const
    expect([...free, ...bound].filter((owner) => ledger.quotaOf("connections", owner) === Infinity)).toEqual(free)
    ledger.change(withQuotas("connections = 1")(defaultSettings))
    expect(free.map((owner) => ledger.quotaOf("connections", owner))).toEqual([1, 1, 1])
  })

  it("apply to the clients of a listener, but not to tenants and users with a table", async () => {
    const inner = await start(
      `[quotas]\nconnections = 1\nexempt_listeners = ["tcp"]\nusers = [{ name = "ann", sessions = 5 }]`
    )
    const twice = async (
      options: ConnectOptions
    ) => [
      await codeOf(inner, { ...options, clientId: `${options.username}1` }),
      await codeOf(inner, { ...options, clientId: `${options.username}2` })
    ]
    expect(await twice({})).toEqual([0, 0])
    expect(await twice(loginOf("acme", "a"))).toEqual([0, 0x97])
    expect(await twice({ username: "ann", password: Buffer.from("secret") })).toEqual([0, 0x97])
    expect(() => withQuotas(`exempt_listeners = ["typo"]`)(defaultSettings)).toThrow()
  })
})
