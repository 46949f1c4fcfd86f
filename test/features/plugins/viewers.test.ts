// The error of a hook may quote a payload, so a viewer who may not see payloads does not get it.
import { assert, it } from "@effect/vitest"
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { EmqttdProcess } from "../../cli/EmqttdProcess.ts"
import { eventually } from "../../support/eventually.ts"
import { freePort } from "../../support/freePort.ts"
import { basic } from "../../support/httpBroker.ts"
import { TestClient } from "../../support/TestClient.ts"

const plugin = `export default { api: 1, topics: ["t"], hooks: { onMessage(message) {
  throw new Error("cannot read " + message.text())
} } }`

it("the error of a hook reaches administrators, but not viewers", async () => {
  const folder = mkdtempSync(join(tmpdir(), "emqttd-viewers-"))
  const [port, httpPort] = [await freePort(), await freePort()]
  mkdirSync(join(folder, "plugins"))
  writeFileSync(join(folder, "plugins", "reader.js"), plugin)
  writeFileSync(join(folder, "keys"), "admin:0123456789abcdef\nview:0123456789abcdef:viewer\n", { mode: 0o600 })
  writeFileSync(
    join(folder, "node.toml"),
    `node.data_dir = "data"
plugins = { directory = "plugins", time_limit = "30s", max_failures = 1 }
http = { port = ${httpPort}, keys_file = "keys" }
listeners = { tcp = { address = "127.0.0.1", port = ${port} }, ws = { enabled = false } }`
  )
  const broker = new EmqttdProcess(["--config", "node.toml"], {
    cwd: folder,
    environment: { EMQTTD_HTTP__ENABLED: "true" }
  })
  const ask = async (user: string, path: string) =>
    (await fetch(`http://127.0.0.1:${httpPort}/api/v1/${path}`, { headers: basic(`${user}:0123456789abcdef`) })).text()
  try {
    await broker.told(/is ready/)
    const sender = await (await TestClient.open(port, 5)).connect({ clientId: "sender" })
    await sender.publish("t", "SESAME", { qos: 1 })
    sender.drop()
    for (const path of ["log", "plugins", "diagnostics?names=true"]) {
      await eventually(`${path} has the error`, async () => (await ask("admin", path)).includes("cannot read SESAME"))
      const seen = await ask("view", path)
      assert.match(seen, /plugin failed|1 failures in a row/, path)
      assert.notInclude(seen, "SESAME", path)
    }
    const alerts = await ask("view", "alerts")
    assert.include(alerts, "plugin_failing")
    assert.notInclude(alerts, "SESAME")
  } finally {
    broker.kill()
    await broker.ended
    rmSync(folder, { recursive: true, force: true })
  }
})
