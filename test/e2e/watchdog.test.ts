// The watchdog of a real process: it ends a broker whose event loop hangs, and no other.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { setTimeout as pause } from "node:timers/promises"
import { EmqttdProcess } from "../cli/EmqttdProcess.ts"
import { Publisher } from "../crash/clients.ts"

let directory = ""
let broker: EmqttdProcess | undefined
afterEach(() => {
  broker?.kill()
  rmSync(directory, { recursive: true, force: true })
})

describe("the watchdog", () => {
  it("ignores a pause of the whole process, and ends an endless loop with the name of its actor", async () => {
    directory = mkdtempSync(join(tmpdir(), "emqttd-watchdog-"))
    mkdirSync(join(directory, "plugins"))
    writeFileSync(
      join(directory, "plugins", "spin.js"),
      `export default { api: 1, name: "spin", topics: ["load/spin"], hooks: { onMessage() { for (;;); } } }`
    )
    const settings = ["node.watchdog=3s", "plugins.directory=plugins", "plugin_settings.spin.in_process=true"]
    const args = ["--host", "127.0.0.1", "--port", "0", "--log-format", "json"]
    broker = new EmqttdProcess([...args, ...settings.flatMap((one) => ["--set", one])], { cwd: directory })
    const port = Number((await broker.told(/tcp:\/\/127\.0\.0\.1:(\d+)[^]*is ready/))[1])

    broker.signal("SIGSTOP")
    await pause(3_500)
    broker.signal("SIGCONT")
    const harmless = new Publisher("harmless", 1)
    await harmless.connect(port)
    harmless.one()
    await harmless.idle()

    const spin = new Publisher("spin", 1)
    await spin.connect(port)
    spin.one()
    const { code, stderr } = await broker.ended
    assert.notStrictEqual(code, 0)
    assert.deepInclude(JSON.parse(stderr.trim().split("\n").at(-1)), {
      level: "fatal",
      actor: "Connection",
      seconds: 3,
      limit: "node.watchdog"
    })
  })
})
