// Health in `emqttd ctl status`, in its form for Nagios, in `attention` and in the metrics.
import { assert, it } from "@effect/vitest"
import { renameSync } from "node:fs"
import { join } from "node:path"
import { defect } from "../../src/metrics/generalAlerts.ts"
import { adminCall } from "../support/adminCall.ts"
import { eventually } from "../support/eventually.ts"
import { startHttpBroker } from "../support/httpBroker.ts"
import { run } from "./EmqttdProcess.ts"
import { runInProcess } from "./runInProcess.ts"

it("follows the alerts, and only --check changes its exit code for a degraded node", async (context) => {
  const inner = await startHttpBroker((all) => ({ ...all, store: { ...all.store, refuseAfterMillis: 1_000 } }))
  context.onTestFinished(inner.stop)
  const { dataDir, name } = inner.broker.currentSettings.node
  const status = (...args: ReadonlyArray<string>) => runInProcess(["ctl", "status", "--data", dataDir, ...args])
  const get = (path: string) => fetch(inner.url + path, { headers: inner.as.viewer })
  const healthy = await status("--check")
  assert.strictEqual(healthy.code, 0)
  assert.match(healthy.stdout, /^EMQTTD OK - health ok \| connections=0;;;0( \w+=\d+(B|ms)?;;;0(;\d+)?)+\n$/)

  inner.broker.services.log.alerts.report(defect, "a|b\n\u001b[2J", "a crash")
  const [plain, check] = [await status(), await status("--check")]
  assert.deepStrictEqual([plain.code, check.code, (await get("/readyz")).status], [0, 1, 200])
  assert.match(plain.stdout, /^health +degraded\n +The broker has hit an internal error: a\|b\\u000a\\u001b\[2J$/m)
  assert.match(check.stdout, /^EMQTTD WARNING - health degraded: [^|\n]*a\/b[^|\n]* \| .* alerts_warning=1;.*\n$/)
  const quick = await run(["ctl", "status"], { environment: { EMQTTD_NODE__DATA_DIR: dataDir } })
  assert.match(`${quick.code} ${quick.stdout}`, /^0 .*\nhealth +degraded\n/)
  const metrics = await (await get("/metrics")).text()
  assert.match(metrics, /^emqttd_health\S* 1$/m)
  assert.match(metrics, /^emqttd_alerts_active\{kind="defect",severity="warning"\} 1$/m)
  const [concern] = (await (await get("/api/v1/attention")).json()).concerns
  assert.deepInclude(concern, { node: name, kind: "store", alert_kind: "defect", advice: defect.advice })

  await adminCall(inner, "POST", "/api/v1/alerts/silences", { kind: "defect", milliseconds: null })
  assert.strictEqual((await status("--check")).code, 0)
  assert.deepStrictEqual((await (await get("/api/v1/attention")).json()).concerns, [])

  renameSync(join(dataDir, "store.sqlite"), join(dataDir, "moved"))
  await eventually("the store fails", async () => (await status()).code === 1)
  assert.match((await status()).stdout, /^health +failing, not ok: .*the store cannot write/m)
  assert.deepStrictEqual([(await status("--check")).code, (await get("/livez")).status], [2, 200])

  const wrongKey = await runInProcess(["ctl", "status", "--check", "--url", inner.url, "--key", "no:key"])
  assert.match(`${wrongKey.code} ${wrongKey.stdout}`, /^3 EMQTTD UNKNOWN - \S.*\n$/)
  await inner.end()
  const down = await status("--check")
  assert.match(`${down.code} ${down.stdout}`, /^2 EMQTTD CRITICAL - no node responds .*\n$/)
})
