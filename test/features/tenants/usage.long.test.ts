// The daily usage of tenants: on one node, in a cluster and with workers.
import { Effect } from "effect"
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { randomUUID } from "node:crypto"
import { describe, expect, it, onTestFinished, vi } from "vitest"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import type { Settings } from "../../../src/config/Settings.ts"
import { UsageCalendar } from "../../../src/metrics/ledger/UsageCalendar.ts"
import { EmqttdProcess, run } from "../../cli/EmqttdProcess.ts"
import { BrokerCluster, until, withoutWait } from "../../cluster/BrokerCluster.ts"
import { killAndWait, subscribe } from "../../cluster/deadMembers.ts"
import { adminCall, socketCall } from "../../support/adminCall.ts"
import { eventually } from "../../support/eventually.ts"
import { freePort } from "../../support/freePort.ts"
import { fromToml } from "../../support/fromToml.ts"
import { basic, startHttpBroker } from "../../support/httpBroker.ts"
import { jumpClock } from "../../support/jumpClock.ts"
import { TestClient } from "../../support/TestClient.ts"
import { addTenant, loginOf } from "./support.ts"
import { UsageLogService } from "../../../src/features/tenants/usage/UsageLogService.ts"

const dayMillis = 86_400_000

type Node = Parameters<typeof adminCall>[0]

const usageOf = async (node: Node, query = "") =>
  (await adminCall(node, "GET", `/api/v1/usage?from=2000-01-01${query}`)).body
const keyOf = async (node: Node, tenant: string) => {
  const name = randomUUID()
  const { body } = await adminCall(node, "POST", "/api/v1/keys/", { name, role: "administrator", tenant })
  return basic(`${body.key.name}:${body.secret}`)
}
const recordBytes = ({ broker }: Node, tenant: string) => broker.builtIn.records.bytes.of(tenant)
const as = (tenant: string, clientId = "a") => ({ clientId, ...loginOf(tenant, "a") })

/** Sets the system clock of this process to noon, so that no test crosses midnight. `pass` moves both clocks. */
const atNoon = () => {
  const real = Date.now
  let offset = 1.5 * dayMillis - real() % dayMillis
  const spy = vi.spyOn(Date, "now").mockImplementation(() => real() + offset)
  onTestFinished(() => spy.mockRestore())
  return ({ broker }: Node, millis: number) => {
    offset += millis
    jumpClock(broker, millis)
    broker.services.scheduler.refresh()
    broker.monitor.round()
  }
}

const committed = ({ broker: { services: { journal } } }: Node) => {
  const batch = journal.barrier()
  return until("the commit", () => journal.committed >= batch)
}

const start = async (toml = "") => {
  const inner = await startHttpBroker(
    fromToml(`listeners.ws.enabled = false\nauthentication.links = ["users"]\n${toml}`)
  )
  onTestFinished(() => inner.stop())
  const get = async (path: string, headers = inner.as.viewer) => fetch(inner.url + path, { headers })
  return { ...inner, get, text: async (path: string) => (await get(path)).text() }
}

const addRecorded = async (node: Node, name: string) => {
  await addTenant(node, name, ["a"])
  await until("the recorder", () => node.broker.services.ledger.traffic.recorder.value !== undefined)
}

describe("the usage of tenants", () => {
  it("counts accepted and delivered messages, connections and stored bytes, as JSON, CSV and metrics", async () => {
    atNoon()
    const inner = await start("usage.metric_tenants = 1\ntenant_quotas.retained_messages = 1")
    expect(await inner.text("/metrics")).not.toMatch(/^emqttd_tenant/m)
    for (const name of ["acme", "zeta"]) await addRecorded(inner, name)
    const [reader, writer] = [await inner.connect(4, as("acme", "reader")), await inner.connect(5, as("acme"))]
    await reader.subscribe("t")
    await writer.publish("t", "12345", { qos: 2, retain: true })
    await writer.publish("refused", "12345", { qos: 1, retain: true })
    await writer.disconnect()
    const headers = { ...await keyOf(inner, "acme"), "content-type": "application/json" }
    await fetch(`${inner.url}/api/v1/publish`, { method: "POST", headers, body: `{"topic":"t","payload":"123"}` })
    await reader.receivePublishes(2)
    await (await inner.connect(5, as("zeta"))).publish("t", "1")

    const { complete, usage: [acme, zeta] } = await usageOf(inner)
    expect(complete).toBe(true)
    expect(acme).toMatchObject({
      messages_in: 2,
      messages_out: 2,
      bytes_in: 8,
      bytes_out: 8,
      connects: 2,
      peak_connections: 2
    })
    expect(acme.stored_bytes - recordBytes(inner, "acme@1")).toBeGreaterThan(5)
    expect(await inner.text("/api/v1/usage/csv?tenant=zeta&separator=semicolon")).toBe(
      "day;tenant;generation;removed;messages_in;messages_out;bytes_in;bytes_out;connects;peak_connections;stored_bytes;complete;packet_bytes_in;packet_bytes_out\r\n" +
        `${zeta.day};zeta;1;false;1;0;1;0;1;1;${recordBytes(inner, "zeta@1")};true;7;0\r\n`
    )
    expect(
      (await inner.text("/metrics")).split("\n").filter((line) =>
        /^emqttd_tenant(s_|_connections|_received_bytes)/.test(line)
      )
    ).toEqual([
      "emqttd_tenants_unlabeled 1",
      `emqttd_tenant_received_bytes_total{tenant="acme"} 8`,
      `emqttd_tenant_received_bytes_total{tenant="(other)"} 1`,
      `emqttd_tenant_connections{tenant="acme"} 1`,
      `emqttd_tenant_connections{tenant="(other)"} 1`
    ])
    for (const query of ["from=2026-02-30", "until=today", "from=2026-02-02&until=2026-02-01"]) {
      expect((await inner.get(`/api/v1/usage?${query}`)).status).toBe(400)
    }
  })

  it("shows a tenant only its own, and keeps that of a removed tenant for the operator", async () => {
    atNoon()
    const inner = await start(`[streams.history]\nfilters = ["#"]\nper_tenant = true`)
    for (const name of ["acme", "acme2"]) {
      await addRecorded(inner, name)
      await (await inner.connect(5, as(name))).publish("t", "x".repeat(1_000), { qos: 1 })
    }
    const key = await keyOf(inner, "acme")
    const { usage } = await (await inner.get("/api/v1/usage", key)).json()
    expect(usage).toMatchObject([{ tenant: "acme", messages_in: 1 }])
    expect(usage[0].stored_bytes - recordBytes(inner, "acme@1")).toBeGreaterThan(1_000)
    expect(await (await inner.get("/api/v1/usage/csv", key)).text()).not.toContain("acme2")
    expect([(await inner.get("/api/v1/usage?tenant=acme2", key)).status, (await inner.get("/metrics", key)).status])
      .toEqual([400, 403])

    inner.broker.builtIn.tenants.remove("acme", Date.now())
    await addTenant(inner, "acme")
    expect((await (await inner.get("/api/v1/usage", await keyOf(inner, "acme"))).json()).usage).toMatchObject([{
      messages_in: 0,
      connects: 0,
      stored_bytes: recordBytes(inner, "acme@2")
    }])
    expect((await usageOf(inner, "&tenant=acme")).usage).toMatchObject([{
      generation: 1,
      removed: true,
      messages_in: 1
    }, { generation: 2, removed: false, messages_in: 0 }])
  })

  it.each(["", `store.durability = "memory"`])(
    "has a row for each day, and keeps the newest days whatever their dates %s",
    async (toml) => {
      const pass = atNoon()
      const inner = await start(`usage.retention_days = 3\n${toml}`)
      await addRecorded(inner, "acme")
      const writer = await inner.connect(5, { ...as("acme"), keepalive: 0 })
      const counts = async () =>
        (await usageOf(inner)).usage.map(({ messages_in }: { messages_in: number }) => messages_in)
      for (const [messages, days] of [[1, 1], [2, 3_000]] as const) {
        for (let count = 0; count < messages; count++) await writer.publish("t")
        pass(inner, days * dayMillis)
      }
      await committed(inner)
      expect(await counts()).toEqual([1, 2, 0])
      pass(inner, dayMillis)
      await eventually("the oldest day is deleted", async () => String(await counts()) === "2,0,0")
    }
  )

  it("writes nothing while the tenants are idle", async () => {
    const pass = atNoon()
    const inner = await start()
    await addRecorded(inner, "acme")
    await (await inner.connect(5, { ...as("acme"), keepalive: 0 })).publish("t", "x", { retain: true })
    const put = vi.spyOn(inner.broker.services.journal, "putRecordLazily")
    for (let minute = 0; minute < 5; minute++) pass(inner, 60_000)
    expect(put.mock.calls.filter(([kind]) => kind === "usage")).toHaveLength(1)
  })

  it("follows only a lasting step of the system clock", () => {
    let now = Date.UTC(2030, 0, 1)
    const clock = { now: () => now, behind: -now, isSystemSet: false }
    const calendar = new UsageCalendar(clock)
    const dayAt = (minutes: number, daysAhead: number) => {
      now += minutes * 60_000
      Object.assign(clock, { behind: daysAhead * dayMillis, isSystemSet: true })
      return calendar.today()
    }
    expect(
      [calendar.today(), dayAt(0, 1), dayAt(1, 999), dayAt(59, 999), dayAt(1, 1), dayAt(1, 2), dayAt(60, 2)].map((
        day
      ) => day.slice(5))
    )
      .toEqual(["01-01", "01-02", "01-02", "01-02", "01-02", "01-02", "01-03"])
  })

  it("adds up a cluster through a crash, an absence, an interrupted move and a leave", async () => {
    const pass = atNoon()
    const cluster = new BrokerCluster((settings) => ({
      ...withoutWait(settings),
      admin: defaultSettings.admin,
      authentication: { ...settings.authentication, links: ["users"] }
    }))
    onTestFinished(() => cluster.stop())
    const [a, b] = await cluster.start("a", "b")
    await addRecorded(a, "acme")
    await until(
      "b has the user",
      () => b.broker.builtIn.users.size === 1 && b.broker.services.ledger.traffic.recorder.value !== undefined
    )
    await (await a.connect(5, as("acme", "1"))).publish("r", "x", { qos: 1, retain: true })
    await until("b knows", () => b.broker.sessions.admission.remote.value.countOf("connections", "tenant acme@1") === 1)
    await (await b.connect(5, as("acme", "2"))).publish("$delayed/9999/t", "x", { qos: 1 })
    const { held } = b.broker.services.ledger
    await until("b has the retained message", () => held.retained_bytes.total > 0)
    const sums = {
      connects: 2,
      messages_in: 2,
      peak_connections: 2,
      stored_bytes: held.retained_bytes.total + held.delayed_bytes.total + recordBytes(b, "acme@1")
    }
    expect(await usageOf(a)).toMatchObject({ complete: true, usage: [sums] })

    pass(b, 60_000)
    await committed(b)
    await cluster.kill("b")
    expect(await usageOf(a)).toMatchObject({ complete: false, missing: [{ node: "b" }], usage: [{ messages_in: 1 }] })
    const [back] = await cluster.start("b")
    const whole = await usageOf(a)
    expect(whole).toMatchObject({ complete: true, usage: [sums] })

    for (
      const record of await Effect.runPromise(back.broker.extensions.get(UsageLogService).read(whole.usage[0].day))
    ) {
      a.broker.extensions.get(UsageLogService).put(record)
    }
    expect(await usageOf(a)).toEqual(whole)
    await (await back.connect(5, as("acme", "3"))).publish("t", "x", { qos: 1 })
    expect(await Effect.runPromise(back.broker.clusteredNode.leave([]))).toEqual([])
    await until("b has left", () => a.broker.clusteredNode.otherNodes.members().length === 0)
    expect(await usageOf(a)).toMatchObject({ complete: true, usage: [{ ...sums, connects: 3, messages_in: 3 }] })
    expect(await Effect.runPromise(back.broker.extensions.get(UsageLogService).days())).toEqual([])
  })

  it("survives a stop and a change of workers, and ctl exports it", async () => {
    const [cwd, port] = [mkdtempSync(join(tmpdir(), "emqttd-usage-")), await freePort()]
    onTestFinished(() => rmSync(cwd, { recursive: true, force: true }))
    const flags = ["http.enabled=false", "listeners.ws.enabled=false", "authentication.links=users"].flatMap((
      one
    ) => ["--set", one])
    const startWith = async (workers: number) => {
      const broker = new EmqttdProcess([
        "--port",
        `${port}`,
        "--host",
        "127.0.0.1",
        "--workers",
        `${workers}`,
        ...flags
      ], { cwd })
      onTestFinished(() => broker.kill())
      await broker.told(workers > 1 ? /all workers are ready/ : /is ready/)
      return broker
    }
    const messagesIn = async () => {
      const { stdout } = await run(["ctl", "usage", "export", "--from", "2000-01-01"], { cwd })
      return stdout.trim().split("\n").slice(1).reduce((sum, line) => sum + Number(line.split(",")[4]), 0)
    }
    const first = await startWith(2)
    await socketCall(join(cwd, "data"), "POST", "/api/v1/tenants/", { name: "acme" })
    const { body } = await socketCall(join(cwd, "data"), "POST", "/api/v1/users/generate", {
      names: ["a"],
      tenant: "acme"
    })
    for (let count = 0; count < 12; count++) {
      const client = await TestClient.open(port, 5)
      await client.connect({ ...as("acme", `c${count}`), password: Buffer.from(body.users[0].password) })
      await client.publish("t")
      await client.disconnect()
    }
    expect(await messagesIn()).toBe(12)
    first.signal("SIGTERM")
    await first.ended
    await startWith(1)
    expect(await messagesIn()).toBe(12)
  })
})

describe("the usage after the loss of a store", () => {
  const startThree = async (change: (settings: Settings) => Settings = (same) => same) => {
    atNoon()
    const cluster = new BrokerCluster((settings) => change({ ...withoutWait(settings), admin: defaultSettings.admin }))
    onTestFinished(() => cluster.stop())
    const [a, b, c] = await cluster.start("a", "b", "c")
    await addRecorded(c, "acme")
    await until("all know the tenant", () => [a, b].every(({ broker }) => broker.builtIn.tenants.wereUsed))
    expect(await usageOf(a)).toMatchObject({ complete: true })
    return { a, b, cluster }
  }

  const expectGap = async (...nodes: ReadonlyArray<Node>) => {
    const tomorrow = new Date(Date.now() + dayMillis).toISOString().slice(0, 10)
    for (const node of nodes) {
      await eventually("later days are complete", async () => {
        return (await adminCall(node, "GET", `/api/v1/usage?from=${tomorrow}`)).body.complete
      })
      await eventually("earlier days lack the usage of c", async () => {
        const { complete, missing } = await usageOf(node)
        return !complete && missing.some(({ node, reason }) => node === "c" && reason.endsWith("lost with its store"))
      })
    }
  }

  it("is incomplete on all nodes after a removal", async () => {
    const { a, b, cluster } = await startThree()
    await killAndWait(cluster, "c")
    expect((await adminCall(a, "POST", "/api/v1/cluster/members/c/remove", {})).status).toBe(200)
    await expectGap(a, b)
  })

  it("is incomplete if a node returns empty, and an alert names a clock before its former start", async () => {
    let starts = 0
    const { a, b, cluster } = await startThree((settings) => {
      const { dataDir, name } = settings.node
      if (name !== "c") return settings
      rmSync(dataDir, { recursive: true })
      mkdirSync(dataDir)
      // The first start takes its epoch from a clock that is an hour ahead.
      if (starts++ === 0) writeFileSync(join(dataDir, "cluster-epoch"), `${Date.now() + 3_600_000}`)
      return settings
    })
    await killAndWait(cluster, "c")
    const [c] = await cluster.start("c")
    await expectGap(a, b, c)
    const told = () => a.broker.services.log.alerts.active.find(({ kind }) => kind.name === "member_data_lost")
    await until("the alert", () => told() !== undefined)
    expect(told()).toMatchObject({ subject: "c", detail: expect.stringContaining("a clock before its former start") })

    const reader = await subscribe(a, "reader", "t")
    await cluster.settled()
    await (await c.connect(5)).publish("t", "new", { qos: 1 })
    await reader.receive("publish", { payload: "new" })
  })
})
