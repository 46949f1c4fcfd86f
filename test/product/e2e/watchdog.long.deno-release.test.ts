// The watchdog of a real process: it ends a broker whose event loop hangs, and no other.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { setTimeout as pause } from "node:timers/promises"
import { EmqttdProcess, type SpawnOptions } from "../../cli/EmqttdProcess.ts"
import { Publisher } from "../crash/clients.ts"
import { onlyIf } from "../../support/applicable.ts"
import { asFirstProcess, mayBeFirstProcess } from "../../support/firstProcess.ts"
import { freePort } from "../../support/freePort.ts"

let directory = ""
let broker: EmqttdProcess | undefined
afterEach(() => {
  broker?.kill()
  rmSync(directory, { recursive: true, force: true })
})

/** Starts a broker that a message of the publisher "spin" hangs. */
const start = async (flags: ReadonlyArray<string>, options: SpawnOptions = {}) => {
  directory = mkdtempSync(join(tmpdir(), "emqttd-watchdog-"))
  mkdirSync(join(directory, "plugins"))
  writeFileSync(
    join(directory, "plugins", "spin.js"),
    `export default { api: 1, name: "spin", topics: ["load/spin"], hooks: { onMessage() { for (;;); } } }`
  )
  const settings = ["plugins.directory=plugins", "plugin_settings.spin.in_process=true", "listeners.ws.enabled=false"]
  const port = await freePort()
  const args = ["--host", "127.0.0.1", "--port", String(port), "--log-format", "json", ...flags]
  const started = new EmqttdProcess([...args, ...settings.flatMap((one) => ["--set", one])], {
    cwd: directory,
    ...options
  })
  broker = started
  await started.told(flags.includes("--workers") ? /all workers are ready/ : /is ready/)
  return { port, started }
}

const hang = async (port: number) => {
  const spin = new Publisher("spin", 1)
  await spin.connect(port)
  spin.one()
}

const lastLine = (stderr: string): unknown => JSON.parse(stderr.trim().split("\n").at(-1) ?? "")

const inThreeSeconds = ["--set", "node.watchdog=3s"]

describe("the watchdog", () => {
  it("ignores a pause of the whole process, and ends an endless loop with the name of its actor", async () => {
    const { port, started } = await start(inThreeSeconds)
    started.signal("SIGSTOP")
    await pause(3_500)
    started.signal("SIGCONT")
    const harmless = new Publisher("harmless", 1)
    await harmless.connect(port)
    harmless.one()
    await harmless.idle()

    await hang(port)
    const { code, stderr } = await started.ended
    assert.notStrictEqual(code, 0)
    assert.deepInclude(lastLine(stderr), { level: "fatal", actor: "Connection", seconds: 3, limit: "node.watchdog" })
  })

  it("comes before the watchdog of systemd", async () => {
    const { port, started } = await start([], { environment: { WATCHDOG_USEC: "6000000" } })
    await hang(port)
    assert.deepInclude(lastLine((await started.ended).stderr), {
      actor: "Connection",
      seconds: 3,
      limit: "WatchdogSec"
    })
  })
})

describe("the watchdog of process 1", onlyIf(mayBeFirstProcess), () => {
  it("ends the broker", async () => {
    const { port, started } = await start(inThreeSeconds, { within: asFirstProcess })
    await hang(port)
    const { code, stderr } = await started.ended
    assert.strictEqual(code, 137)
    assert.deepInclude(lastLine(stderr), { level: "fatal", actor: "Connection" })
  })

  it("ends a worker, which starts again", async () => {
    const { port, started } = await start([...inThreeSeconds, "--workers", "2"], { within: asFirstProcess })
    await hang(port)
    await started.told(/the event loop hangs[^]*worker ended and will be restarted[^]*is ready/)
  })
})
