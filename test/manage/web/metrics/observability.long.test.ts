// The Grafana board and the alert rules of etc/observability: each name and label in them exists, and a real Prometheus
// understands them.
import { assert, describe, it } from "@effect/vitest"
import { Result } from "effect"
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { resolve } from "node:path"
import { afterAll, beforeAll } from "vitest"
import { readUpload } from "../../../../src/access/uploads/Upload.ts"
import { defaultListener } from "../../../../src/config/Settings.ts"
import { bridgeDefaults, bridgeTopicDefaults } from "../../../../src/features/bridges/settings/bridges.ts"
import { messageRuleDefaults } from "../../../../src/features/messageRules/settings/messageRules.ts"
import { streamDefaults } from "../../../../src/config/sections/streams.ts"
import { makeCa, makeCertificate } from "../../../../src/broker/listener/certificates/makeCertificate.ts"
import { acmeStem } from "../../../../src/broker/listener/renewedCertificates.ts"
import { adminCall } from "../../../support/adminCall.ts"
import { certificates, opensslMissing } from "../../../support/certificates.ts"
import { eventually } from "../../../support/eventually.ts"
import { type InnerBroker, startInnerBroker } from "../../../support/innerBroker.ts"
import { sinkDefaults } from "../../../support/sinkDefaults.ts"
import { type MetricsBroker, startMetricsBroker, valueOf } from "./metricsBroker.ts"
import { prometheusMissing, PrometheusServer } from "./PrometheusServer.ts"

const folder = resolve(import.meta.dirname, "../../../../etc/observability")
const rulesFile = resolve(folder, "alerts.yml")

interface Panel {
  readonly title: string
  readonly type: string
  readonly fieldConfig?: { readonly defaults: { readonly noValue?: string } }
  readonly targets?: ReadonlyArray<{ readonly expr: string; readonly legendFormat: string }>
}

const panels: ReadonlyArray<Panel> = JSON.parse(readFileSync(resolve(folder, "grafana.json"), "utf8")).panels
const targets = panels.flatMap((panel) => panel.targets ?? [])
const rules = readFileSync(rulesFile, "utf8").split("- alert: ").slice(1)
const expressionOf = (rule: string): string => /expr: (.*)/.exec(rule)?.[1] ?? ""

/** What Prometheus adds to each sample, and what a histogram has in addition. */
const givenLabels = ["job", "instance", "le"]

/** The names of metrics in a query, and the labels that it and its texts read. */
const readBy = (expression: string, texts: string) => ({
  names: [...expression.matchAll(/\bemqttd_\w+/g)].map(([name]) => name),
  labels: [
    ...[...expression.matchAll(/(\w+)\s*(?:=~|!~|!=|=)\s*"/g)].map((match) => match[1] ?? ""),
    ...[...expression.matchAll(/\bby \(([^)]*)\)/g)].flatMap((match) => (match[1] ?? "").split(/,\s*/)),
    ...[...texts.matchAll(/\{\{\s*(?:\$labels\.)?(\w+)\s*\}\}/g)].map((match) => match[1] ?? "")
  ]
})

it("each panel of the board says why it is empty", () => {
  const silent = panels.filter(({ fieldConfig, type }) => type !== "row" && !fieldConfig?.defaults.noValue)
  assert.deepStrictEqual(silent.map(({ title }) => title), [])
  // The quantile of no samples is NaN. Grafana would take that for a value, and draw nothing.
  const quantiles = targets.map(({ expr }) => expr).filter((expr) => expr.startsWith("histogram_quantile"))
  assert.deepStrictEqual(quantiles.filter((expr) => !expr.endsWith(" >= 0")), [])
})

describe.skipIf(opensslMissing !== undefined)("the board and the alert rules", () => {
  let broker: MetricsBroker
  let remote: InnerBroker
  let plugins = ""
  beforeAll(async () => {
    plugins = mkdtempSync(resolve(tmpdir(), "emqttd-plugins-"))
    writeFileSync(resolve(plugins, "p.js"), `export default { api: 1, topics: ["p"], hooks: { onMessage() {} } }`)
    const { folder: files } = certificates()
    remote = await startInnerBroker()
    broker = await startMetricsBroker({}, (settings) => ({
      ...settings,
      store: { ...settings.store, maxBytes: 100_000_000 },
      cluster: {
        ...settings.cluster,
        listen: "127.0.0.1:0",
        secret: "a secret of this test",
        tls: true,
        certificate: `${files}/server.crt`,
        key: `${files}/server.key`,
        ca: `${files}/ca.crt`
      },
      listeners: [...settings.listeners, {
        ...defaultListener,
        name: "encrypted",
        type: "tls",
        address: "127.0.0.1",
        port: 0,
        certificate: `${files}/server.crt`,
        key: `${files}/server.key`
      }, { ...defaultListener, name: "ordered", type: "tls", address: "127.0.0.1", port: 0 }],
      // The port is in use, so ACME fails before its first request.
      acme: {
        ...settings.acme,
        domains: ["a.test"],
        directory: "https://127.0.0.1:1/",
        httpAddress: "127.0.0.1",
        httpPort: remote.broker.addresses[0]?.port ?? 0
      },
      plugins: { ...settings.plugins, directory: plugins },
      // A result waits for its batch during the whole test.
      sinks: [{ ...sinkDefaults, name: "slow", type: "file", path: resolve(plugins, "results"), batchMillis: 60_000 }],
      message_rules: [{ ...messageRuleDefaults, name: "r", sql: `SELECT * FROM "later"`, sink: "slow" }],
      streams: [{ ...streamDefaults, name: "s", filters: ["later"] }],
      bridges: [{
        ...bridgeDefaults,
        name: "cloud",
        addresses: [`mqtt://127.0.0.1:${remote.broker.addresses[0]?.port}`],
        topics: [{ ...bridgeTopicDefaults, filter: "out/#" }]
      }, {
        ...bridgeDefaults,
        name: "stopped",
        addresses: ["mqtt://127.0.0.1"],
        start: "manual",
        topics: [{ ...bridgeTopicDefaults, filter: "later" }]
      }]
    }))
    const { builtIn, currentSettings } = broker.broker
    const { certificate, key } = makeCertificate(makeCa(Date.now()), ["a.test"], Date.now())
    builtIn.uploads.put(Result.getOrThrow(readUpload(acmeStem(currentSettings.acme), Buffer.from(certificate + key))))
    await eventually(
      "ACME has its certificate",
      () => broker.broker.listeners.examined.flatMap(({ expiries }) => expiries).some(({ isFromAcme }) => isFromAcme)
    )
    // The size of the store is known after its first commit.
    const durable = await broker.connect(5, { clean: false, properties: { sessionExpiryInterval: 100 } })
    await durable.subscribe("t", 1)
    await durable.publish("later", "waits", { qos: 1 })
    await durable.publish("out/a", "goes", { qos: 1 })
    await eventually("the bridge has sent a message", async () => {
      const { text } = await broker.get("/metrics")
      return valueOf(text, `emqttd_bridge_publish_seconds_count{bridge="cloud"}`) === 1
    })
  })
  afterAll(async () => {
    await broker.stop()
    await remote.stop()
    rmSync(plugins, { recursive: true })
  })

  it("read only metrics and labels that the broker has", async () => {
    const { text } = await broker.get("/metrics")
    const samples = text.split("\n").filter((line) => line !== "" && !line.startsWith("#"))
    const labelsOf = new Map<string, Set<string>>()
    for (const sample of samples) {
      const [, name = "", labels = ""] = /^(\w+)(?:\{(.*)\})? \S+$/.exec(sample) ?? []
      const found = labelsOf.get(name) ?? new Set(givenLabels)
      labelsOf.set(name, found)
      for (const [, label = ""] of labels.matchAll(/(\w+)="/g)) found.add(label)
    }
    const queries = [
      ...targets.map(({ expr, legendFormat }) => readBy(expr, legendFormat)),
      ...rules.map((rule) => readBy(expressionOf(rule), rule))
    ]
    assert.isAbove(queries.length, 40)
    const unknown = queries.flatMap(({ labels, names }) =>
      names.flatMap((name) => {
        const known = labelsOf.get(name)
        if (known === undefined) return [name]
        return labels.filter((label) => !known.has(label)).map((label) => `${name}{${label}}`)
      })
    )
    assert.deepStrictEqual(unknown, [])
    for (const table of ["listeners.encrypted", "cluster"]) {
      const sample = `emqttd_certificate_expiry_timestamp_seconds{setting="${table}.certificate",of=""}`
      assert.isAbove(valueOf(text, sample) ?? 0, Date.now() / 1000, table)
    }
  })

  it("a bridge that is stopped has no value for its connection, but for what waits in it", async () => {
    const { text } = await broker.get("/metrics")
    const figures = {
      [`connected{bridge="cloud"}`]: 1,
      [`connected{bridge="stopped"}`]: undefined,
      [`messages_total{bridge="cloud",direction="out"}`]: 1,
      [`queued_messages{bridge="cloud"}`]: 0,
      [`queued_messages{bridge="stopped"}`]: 1,
      [`queue_nearly_full{bridge="stopped",limit="queue_messages"}`]: 0,
      [`dropped_total{bridge="stopped",reason="queue_full"}`]: 0,
      [`reconnects_total{bridge="cloud"}`]: 0,
      [`oldest_seconds{bridge="cloud"}`]: undefined
    }
    for (const [name, value] of Object.entries(figures)) {
      assert.strictEqual(valueOf(text, `emqttd_bridge_${name}`), value, name)
    }
    assert.isAtLeast(valueOf(text, `emqttd_bridge_oldest_seconds{bridge="stopped"}`) ?? -1, 0)
  })

  it.skipIf(prometheusMissing !== undefined)("a real Prometheus reads the metrics with a viewer's key", async () => {
    const { body } = await adminCall(broker, "POST", "/api/v1/keys", { name: "prometheus", role: "viewer" })
    const prometheus = await PrometheusServer.start(`
global: { scrape_interval: 1s, scrape_timeout: 1s, evaluation_interval: 1s }
rule_files: ["${rulesFile}"]
scrape_configs:
  - job_name: emqttd
    basic_auth: { username: prometheus, password: "${body.secret}" }
    static_configs: [{ targets: ["127.0.0.1:${broker.httpPort}"] }]
`)
    try {
      for (;;) {
        const [clients] = await prometheus.query("emqttd_clients")
        if (clients === undefined) continue
        assert.deepInclude(clients.metric, { job: "emqttd", instance: `127.0.0.1:${broker.httpPort}` })
        assert.strictEqual(clients.value[1], "1")
        break
      }
      for (const { expr } of targets) {
        await prometheus.query(
          expr.replaceAll("$job", "emqttd").replaceAll("$instance", ".*").replaceAll("$__rate_interval", "1m")
        )
      }
      for (;;) {
        const { groups } = await prometheus.get("/api/v1/rules")
        const states = groups[0].rules.map(({ health, lastError }: Record<string, string>) => lastError ?? health)
        if (states.includes("unknown")) continue
        assert.deepStrictEqual([...new Set(states)], ["ok"])
        assert.strictEqual(states.length, rules.length)
        return
      }
    } finally {
      await prometheus.stop()
    }
  })
})
