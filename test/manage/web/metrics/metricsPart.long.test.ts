// What Prometheus gets at /metrics, and who may read it.
import { assert, describe, it } from "@effect/vitest"
import { spawnSync } from "node:child_process"
import { afterAll, beforeAll } from "vitest"
import { adminCall } from "../../../support/adminCall.ts"
import { type MetricsBroker, startMetricsBroker, valueOf } from "./metricsBroker.ts"

const withKey = async (broker: MetricsBroker, role: string) => {
  const { body } = await adminCall(broker, "POST", "/api/v1/keys", { name: role, role })
  return { authorization: `Basic ${Buffer.from(`${role}:${body.secret}`).toString("base64")}` }
}

describe("GET /metrics", () => {
  let broker: MetricsBroker
  beforeAll(async () => {
    broker = await startMetricsBroker()
  })
  afterAll(() => broker.stop())

  it("counts messages, clients and times, without a client id or a topic", async () => {
    const subscriber = await broker.connect(5, { clientId: "secret-client" })
    await subscriber.subscribe("secret-topic", 1)
    const publisher = await broker.connect(5)
    await publisher.publish("secret-topic", "payload", { qos: 1 })
    await subscriber.receive("publish", { topic: "secret-topic" })
    const { status, text, type } = await broker.get("/metrics")
    assert.deepStrictEqual([status, type], [200, "text/plain; version=0.0.4; charset=utf-8"])
    const values = {
      [`emqttd_messages_total{direction="received",qos="1"}`]: 1,
      [`emqttd_messages_total{direction="sent",qos="1"}`]: 1,
      [`emqttd_packets_total{direction="received",type="connect"}`]: 2,
      [`emqttd_deliveries_dropped_total{reason="queue_full"}`]: 0,
      [`emqttd_connections{listener="${broker.broker.addresses[0]?.name}"}`]: 2,
      emqttd_clients: 2,
      emqttd_sessions: 2,
      emqttd_subscriptions: 1,
      [`emqttd_authentication_seconds_count{authenticator="anonymous"}`]: 2
    }
    for (const [sample, value] of Object.entries(values)) assert.strictEqual(valueOf(text, sample), value, sample)
    assert.isAbove(valueOf(text, "emqttd_memory_resident_bytes") ?? 0, 1_000_000)
    assert.notInclude(text, "secret")
  })

  it("measures some messages from their arrival to the last write and to PUBACK", async () => {
    const publisher = await broker.connect(5)
    const measured = ["publish_delivery", "publish_acknowledgement", "event_loop_delay"]
    for (;;) {
      await publisher.publish("t", "payload", { qos: 1 })
      const { text } = await broker.get("/metrics")
      const counts = measured.map((name) => valueOf(text, `emqttd_${name}_seconds_count`) ?? 0)
      if (counts.includes(0)) continue
      const all = measured.map((name) => valueOf(text, `emqttd_${name}_seconds_bucket{le="+Inf"}`))
      assert.deepStrictEqual(all, counts)
      assert.isAbove(valueOf(text, "emqttd_publish_delivery_seconds_sum") ?? 0, 0)
      return
    }
  })

  it("measures acknowledgements that wait for the store", async () => {
    const durable = await broker.connect(5, { clean: false, properties: { sessionExpiryInterval: 100 } })
    await durable.subscribe("stored", 1)
    const publisher = await broker.connect(5)
    const read = async () => {
      const { text } = await broker.get("/metrics")
      const [acknowledged, committed] = ["publish_acknowledgement", "store_commit"]
        .map((name) => valueOf(text, `emqttd_${name}_seconds_count`) ?? 0)
      return { acknowledged, committed }
    }
    const before = await read()
    for (;;) {
      await publisher.publish("stored", "payload", { qos: 1 })
      const { acknowledged = 0, committed = 0 } = await read()
      if (acknowledged === before.acknowledged) continue
      assert.isAbove(committed, before.committed ?? 0)
      return
    }
  })

  it.skipIf(spawnSync("promtool", ["--version"]).error !== undefined)("promtool finds no error in it", async () => {
    const { text } = await broker.get("/metrics")
    const { status, stderr, stdout } = spawnSync("promtool", ["check", "metrics"], { input: text, encoding: "utf8" })
    assert.deepStrictEqual([status, stdout, stderr], [0, "", ""])
  })

  it("needs a key behind a proxy, and for a page that uses another host name", async () => {
    const statuses = async (headers: Readonly<Record<string, string>>) => (await broker.get("/metrics", headers)).status
    assert.strictEqual(await statuses({ "x-forwarded-for": "192.0.2.1" }), 401)
    assert.strictEqual(await statuses({ forwarded: "for=192.0.2.1" }), 401)
    assert.strictEqual(await statuses({ "x-forwarded-for": "127.0.0.1" }), 200)
    assert.strictEqual(await statuses({ host: "attacker.example" }), 401)
    assert.strictEqual(await statuses({ host: "localhost:18083" }), 200)
  })

  it("accepts keys of viewers and administrators, and refuses publishers and wrong keys", async () => {
    const elsewhere = { "x-forwarded-for": "192.0.2.1" }
    const found: Array<number> = []
    for (const role of ["viewer", "administrator", "publisher"]) {
      found.push((await broker.get("/metrics", { ...elsewhere, ...await withKey(broker, role) })).status)
    }
    const wrong = { authorization: `Basic ${Buffer.from("viewer:wrong").toString("base64")}` }
    found.push((await broker.get("/metrics", wrong)).status)
    assert.deepStrictEqual(found, [200, 200, 403, 401])
  })

  it("can only be read", async () => {
    assert.strictEqual((await broker.get("/metrics", {}, "POST")).status, 405)
  })
})

describe("http.open_metrics", () => {
  it("none: every HTTP client needs a key; all: no HTTP client does", async () => {
    for (const [openMetrics, status] of [["none", 401], ["all", 200]] as const) {
      const broker = await startMetricsBroker({ openMetrics })
      try {
        const { status: found } = await broker.get("/metrics", { "x-forwarded-for": "192.0.2.1", host: "a.example" })
        assert.strictEqual((await broker.get("/metrics")).status, status)
        assert.strictEqual(found, status)
      } finally {
        await broker.stop()
      }
    }
  })
})
