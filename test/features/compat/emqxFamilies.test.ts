// The metrics under the names of EMQX, as boards that were made for it read them.
import { assert, describe, it } from "@effect/vitest"
import { startBroker } from "../../../scripts/dashboard/startBroker.ts"
import { gauge } from "../../../src/metrics/Family.ts"
import { emqxStats } from "../../../src/features/compat/emqxFamilies.ts"
import { eventually } from "../../support/eventually.ts"
import { type MetricsBroker, startMetricsBroker, valueOf } from "../../manage/web/metrics/metricsBroker.ts"

/** What the board that EMQX ships with reads, and the one of its exporter as far as it reads the broker itself. */
const read = [
  "connections sessions subscriptions subscriptions_shared subscribers suboptions routes retained live_connections"
    .split(" ").flatMap((name) => [`${name}_count`, `${name}_max`]),
  "received sent dropped forward retained delayed dropped_expired dropped_no_subscribers".split(" ")
    .map((name) => `messages_${name}`),
  [0, 1, 2].flatMap((qos) => [`messages_qos${qos}_received`, `messages_qos${qos}_sent`]),
  ["", "_no_local", "_too_large", "_qos0_msg", "_queue_full", "_expired"].map((name) => `delivery_dropped${name}`),
  "bytes_received bytes_sent packets_connect packets_connack_sent packets_connack_error packets_connack_auth_error",
  ["publish", "puback", "pubrel", "pubcomp", "auth"].flatMap((
    type
  ) => [`packets_${type}_received`, `packets_${type}_sent`]),
  "packets_subscribe_received packets_subscribe_error packets_subscribe_auth_error packets_suback_sent",
  "packets_unsubscribe_received packets_unsubscribe_error packets_unsuback_sent packets_pingreq_received",
  "packets_pingresp_sent packets_disconnect_sent cluster_nodes_running cluster_nodes_stopped",
  "connected disconnected subscribe unsubscribe authenticate authorize auth_anonymous".split(" ")
    .map((name) => `client_${name}`)
].flat().flatMap((names) => names.split(" "))

const withBroker = async (test: (broker: MetricsBroker) => Promise<void>) => {
  const broker = await startMetricsBroker()
  try {
    await test(broker)
  } finally {
    await broker.stop()
  }
}

describe("/api/v5/prometheus", () => {
  it("has every name that the boards read, with the same figures as /metrics", () =>
    withBroker(async (broker) => {
      const subscriber = await broker.connect(5)
      await subscriber.subscribe("t", 1)
      const publisher = await broker.connect(5)
      await publisher.publish("t", "payload", { qos: 1 })
      await subscriber.receive("publish", { topic: "t" })
      const { status, text } = await broker.get("/api/v5/prometheus/stats")
      assert.strictEqual(status, 200)
      assert.deepStrictEqual(read.filter((name) => valueOf(text, `emqx_${name}`) === undefined), [])
      const values = {
        connections_count: 2,
        live_connections_count: 2,
        subscriptions_count: 1,
        packets_connect: 2,
        messages_received: 1,
        messages_qos1_received: 1,
        messages_qos1_sent: 1,
        messages_qos0_sent: 0,
        cluster_sessions_count: 2,
        authentication_success_anonymous: 2,
        authorization_deny: 0,
        cluster_nodes_running: 1
      }
      for (const [name, value] of Object.entries(values)) assert.strictEqual(valueOf(text, `emqx_${name}`), value, name)
    }))

  it("counts refusals of the access rules, and leaves out what the broker does not measure", () =>
    withBroker(async (broker) => {
      const client = await broker.connect(5)
      client.send({ cmd: "publish", topic: "$SYS/x", payload: "", qos: 1, dup: false, retain: false, messageId: 1 })
      await client.receive("puback", { reasonCode: 0x87 })
      const { text } = await broker.get("/api/v5/prometheus/stats")
      assert.deepStrictEqual(["deny", "allow"].map((name) => valueOf(text, `emqx_authorization_${name}`)), [
        1,
        undefined
      ])
    }))

  it("keeps the highest values", () =>
    withBroker(async (broker) => {
      const client = await broker.connect(5)
      const figures = async () => {
        const { text } = await broker.get("/api/v5/prometheus/stats")
        return ["count", "max"].map((name) => valueOf(text, `emqx_live_connections_${name}`))
      }
      assert.deepStrictEqual(await figures(), [1, 1])
      await client.disconnect()
      for (;;) {
        const [count, most] = await figures()
        assert.strictEqual(most, 1)
        if (count === 0) return
      }
    }))

  it("responds to /auth and /data_integration", () =>
    withBroker(async (broker) => {
      await broker.connect(5)
      const { text } = await broker.get("/api/v5/prometheus/auth")
      assert.strictEqual(valueOf(text, `emqx_authn_total{id="anonymous"}`), 1)
      assert.strictEqual(valueOf((await broker.get("/api/v5/prometheus/data_integration")).text, "emqx_rules_count"), 0)
    }))
})

it("the expiry of a certificate has the labels of EMQX", () => {
  const expiries = gauge("certificate_expiry_timestamp_seconds", "", [
    [{ setting: "listeners.safe.certificate", of: "" }, 1_900_000_000],
    [{ setting: "listeners.safe.crl", of: "ca" }, 1_800_000_000]
  ])
  const info = { listeners: [{ name: "safe", type: "tls" }], isWholeCluster: true, highest: new Map() } as const
  assert.deepStrictEqual(emqxStats([expiries], info).find(({ name }) => name === "emqx_cert_expiry_at")?.samples, [
    { labels: { listener_type: "ssl", listener_name: "safe" }, value: 1_900_000_000 }
  ])
})

it("/data_integration counts the message rules and their results", async (context) => {
  const { api, stop, url } = await startBroker(`
message_rules.all = { sql = 'SELECT * FROM "r"', sink = "log" }
sinks.log = { type = "file", path = "all.jsonl" }`)
  context.onTestFinished(stop)
  await api("POST", "publish", { topic: "r", payload: "1" })
  const read = async (name: string) =>
    valueOf(await (await fetch(`${url}/api/v5/prometheus/data_integration`)).text(), name)
  await eventually("the result is written", async () => await read(`emqx_rule_actions_success{id="all"}`) === 1)
  assert.deepStrictEqual([await read("emqx_rules_count"), await read(`emqx_rule_passed{id="all"}`)], [1, 1])
})
