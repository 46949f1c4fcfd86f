// Signals at each moment of a start.
import { afterEach, assert, beforeEach, describe, it } from "@effect/vitest"
import { execFileSync } from "node:child_process"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { onlyIf } from "../support/applicable.ts"
import { freePort } from "../support/freePort.ts"
import { TestClient } from "../support/TestClient.ts"
import { EmqttdProcess } from "./EmqttdProcess.ts"

let directory = ""
let port = 0
let started: EmqttdProcess | undefined
beforeEach(async () => {
  directory = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-signals-"))
  port = await freePort()
})
afterEach(() => {
  started?.kill()
  fs.rmSync(directory, { recursive: true, force: true })
})

const start = (...args: ReadonlyArray<string>): EmqttdProcess =>
  started = new EmqttdProcess(["--host", "127.0.0.1", "--port", `${port}`, ...args], { cwd: directory })

const withEndlessPlugin = (): ReadonlyArray<string> => {
  fs.mkdirSync(path.join(directory, "plugins"))
  const code = `console.error("the plugin loads"); await new Promise((resolve) => setTimeout(resolve, 600_000))`
  fs.writeFileSync(path.join(directory, "plugins/slow.js"), code)
  return ["--set", "plugins.directory=plugins", "--set", "plugin_settings.slow.in_process=true"]
}

describe("a signal during the start", onlyIf(process.platform !== "win32"), () => {
  it("SIGTERM after the listeners have opened disconnects its clients in order", async () => {
    const emqttd = started = new EmqttdProcess([], { cwd: directory, program: "test/cli/neverReady.ts" })
    const [, open] = await emqttd.told(/port (\d+) is open/)
    const client = await (await TestClient.open(Number(open), 5, "tcp")).connect()
    emqttd.signal("SIGTERM")
    await client.receive("disconnect", { reasonCode: 0x8b })
    const { code, stderr } = await emqttd.ended
    assert.strictEqual(code, 0, stderr)
    assert.match(stderr, /msg="?stopped/)
    assert.notMatch(stderr, /is ready/)
  })

  for (const workers of [1, 2]) {
    it(`SIGTERM while a plugin loads is an orderly end, with --workers ${workers}`, async () => {
      const emqttd = start("--workers", `${workers}`, "--set", "node.shutdown_delay=10m", ...withEndlessPlugin())
      await emqttd.until("the plugins", (stderr) => stderr.split("the plugin loads").length > workers || null)
      emqttd.signal("SIGTERM")
      const { code, stderr } = await emqttd.ended
      assert.strictEqual(code, 0, stderr)
      assert.lengthOf(stderr.match(/msg="?stopped/g) ?? [], workers, stderr)
    })

    it(`SIGHUP while the settings are read causes a reload after the start, with --workers ${workers}`, async () => {
      const pipe = path.join(directory, "emqttd.toml")
      execFileSync("mkfifo", [pipe])
      const emqttd = start("--workers", `${workers}`, "--config", pipe)
      // Opening the pipe waits until the broker reads it.
      const writer = await fs.promises.open(pipe, "w")
      emqttd.signal("SIGHUP")
      fs.rmSync(pipe)
      fs.writeFileSync(pipe, "")
      await writer.close()
      await emqttd.until("the reloads", (stderr) => stderr.split("settings read again").length > workers || null)
      assert.match(emqttd.stderr, /is ready[^]*settings read again/)
      emqttd.signal("SIGTERM")
      assert.strictEqual((await emqttd.ended).code, 0)
    })
  }
})
