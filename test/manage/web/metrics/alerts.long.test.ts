// The alert rules, evaluated by promtool over made-up figures: each fires when its limit is passed, and none before.
import { assert, describe, it } from "@effect/vitest"
import { spawnSync } from "node:child_process"
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join, resolve } from "node:path"

const rulesFile = resolve(import.meta.dirname, "../../../../etc/observability/alerts.yml")
const alerts = [...readFileSync(rulesFile, "utf8").matchAll(/- alert: (\w+)/g)].map((match) => match[1] ?? "")

/** A value, or the growth in each minute as "+10". First when all is well, then when it is not. */
const figures: ReadonlyArray<readonly [series: string, well: number | string, ill: number | string]> = [
  [`up{job="emqttd"}`, 1, 0],
  ["emqttd_workers", 2, 2],
  ["emqttd_workers_answering", 2, 1],
  ["emqttd_health", 1, 2],
  [`emqttd_alerts_active{kind="queue_full",severity="error"}`, 0, 1],
  [`emqttd_alerts_active{kind="bridge_down",severity="warning"}`, 0, 1],
  [`emqttd_alerts_active{kind="clock_stepped",severity="info"}`, 1, 1],
  [`emqttd_limit_reached{limit="overload.max_connections"}`, 0, 1],
  [`emqttd_connections{listener="tcp"}`, 80, 95],
  [`emqttd_connections_limit{listener="tcp"}`, 100, 100],
  ["emqttd_open_files", 80, 95],
  ["emqttd_open_files_limit", 100, 100],
  ["emqttd_memory_unreclaimable_bytes", 80, 95],
  ["emqttd_memory_limit_bytes", 100, 100],
  ["emqttd_queued_bytes", 80, 95],
  ["emqttd_queued_limit_bytes", 100, 100],
  ["emqttd_store_failing", 0, 1],
  ["emqttd_backup_failing", 0, 1],
  ["emqttd_store_losses", 0, 1],
  ["emqttd_store_oldest_batch_seconds", 0.1, 65],
  ["emqttd_store_used_bytes", 80, 95],
  ["emqttd_store_limit_bytes", 100, 100],
  [`emqttd_event_loop_delay_seconds_bucket{le="0.1"}`, "+100", "+10"],
  [`emqttd_event_loop_delay_seconds_bucket{le="0.25"}`, "+100", "+100"],
  [`emqttd_event_loop_delay_seconds_bucket{le="+Inf"}`, "+100", "+100"],
  [`emqttd_deliveries_dropped_total{reason="queue_full"}`, 7, "+10"],
  ["emqttd_authentication_failures_total", 7, "+1"],
  [`emqttd_certificate_expiry_timestamp_seconds{setting="listeners.tls.certificate",of=""}`, 1e9, 90_000],
  [`emqttd_certificate_expiry_timestamp_seconds{setting="listeners.acme.certificate",of=""}`, 400_000, 400_000],
  [`emqttd_acme_expiry_timestamp_seconds{setting="listeners.acme.certificate",of=""}`, 400_000, 400_000],
  [`emqttd_acme_failing{reason="unreachable"}`, 0, 1],
  [`emqttd_cluster_nodes{state="stopped"}`, 0, 1],
  [`emqttd_message_rule_running{rule="r"}`, 1, 0],
  [`emqttd_message_rule_set_aside{rule="r"}`, 0, 1],
  [`emqttd_message_rule_dropped_total{rule="r"}`, 7, "+10"],
  [`emqttd_plugin_running{plugin="p"}`, 1, 0],
  [`emqttd_bridge_connected{bridge="cloud"}`, 1, 0],
  [`emqttd_bridge_queue_nearly_full{bridge="cloud",limit="queue_bytes"}`, 0, 1],
  [`emqttd_bridge_dropped_total{bridge="cloud",reason="queue_full"}`, 7, "+10"]
]

/** Returns what promtool says if other alerts fire after 15 minutes than these. */
const errorsOf = (column: 1 | 2, firing: ReadonlyArray<string>): string => {
  const folder = mkdtempSync(join(tmpdir(), "emqttd-alerts-"))
  const file = join(folder, "tests.yml")
  const valuesOf = (value: number | string) => typeof value === "string" ? `0${value}x20` : `${value}x20`
  const tests = {
    rule_files: [rulesFile],
    tests: [{
      interval: "1m",
      input_series: figures.map((one) => ({ series: one[0], values: valuesOf(one[column]) })),
      promql_expr_test: [{
        expr: `count by (alertname) (ALERTS{alertstate="firing"})`,
        eval_time: "15m",
        exp_samples: firing.map((alertname) => ({ labels: `{alertname="${alertname}"}`, value: 1 }))
      }]
    }]
  }
  try {
    // JSON is YAML too.
    writeFileSync(file, JSON.stringify(tests))
    const { status, stderr, stdout } = spawnSync("promtool", ["test", "rules", file], { encoding: "utf8" })
    return status === 0 ? "" : stdout + stderr
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

describe.skipIf(spawnSync("promtool", ["--version"]).error !== undefined)("the alert rules", () => {
  it("fire when something goes wrong, and are silent before", () => {
    assert.isAbove(alerts.length, 10)
    assert.strictEqual(errorsOf(1, []), "")
    assert.strictEqual(errorsOf(2, alerts), "")
  })
})
