// `emqttd ctl dashboard` and a start in a terminal print a link that logs a browser in. A log never has one.
import { afterEach, assert, beforeEach, describe, it } from "@effect/vitest"
import { spawn, spawnSync } from "node:child_process"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { brokerProgram, projectRoot } from "../support/brokerCommand.ts"
import { freePort } from "../support/freePort.ts"
import { EmqttdProcess, run } from "./EmqttdProcess.ts"

/** `script` of util-linux gives a program a terminal. */
const hasTerminal = spawnSync("script", ["--version"]).status === 0

describe("the link to the dashboard", () => {
  let data = ""
  let broker: EmqttdProcess
  beforeEach(() => {
    data = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-dashboard-"))
  })
  afterEach(async () => {
    broker.signal("SIGTERM")
    await broker.ended
    fs.rmSync(data, { recursive: true, force: true })
  })

  const start = (...flags: ReadonlyArray<string>) =>
    new EmqttdProcess([
      ...["--data", data, "--port", "0", "--set", "listeners.ws.enabled=false", "--set", "http.port=0"],
      ...flags
    ])

  it("ctl prints it alone on stdout, and it works", async () => {
    broker = start("--set", "http.enabled=true")
    await broker.told(/is ready/)
    const { code, stdout } = await run(["ctl", "dashboard", "--data", data])
    assert.strictEqual(code, 0)
    assert.match(stdout, /^http:\/\/127\.0\.0\.1:\d+\/login\?token=[\w-]{43}\n$/)
    assert.strictEqual((await fetch(stdout.trim())).status, 200)
    assert.notInclude(broker.stderr, "token=")
  })

  it("without HTTP, ctl names the setting", async () => {
    broker = start()
    await broker.told(/is ready/)
    const { code, stderr } = await run(["ctl", "dashboard", "--data", data])
    assert.strictEqual(code, 1)
    assert.include(stderr, "http.enabled = true")
  })
})

/** Runs the broker in a terminal until its output matches, and then presses Ctrl-C. Returns all that it has printed. */
const inTerminal = (args: ReadonlyArray<string>, until: RegExp, signal: AbortSignal): Promise<string> =>
  new Promise((resolve, reject) => {
    const command = ["exec", brokerProgram.command, ...brokerProgram.args, ...args].join(" ")
    const terminal = spawn("script", ["-qec", command, "/dev/null"], {
      cwd: projectRoot,
      env: { ...process.env, NO_COLOR: undefined, TERM: "xterm-256color" },
      signal,
      stdio: ["pipe", "pipe", "inherit"]
    })
    let text = ""
    terminal.on("error", reject)
    terminal.on("close", () => resolve(text))
    terminal.stdout.setEncoding("utf8").on("data", (part: string) => {
      const isNew = !until.test(text)
      text += part
      if (isNew && until.test(text)) terminal.stdin.write("\x03")
    })
  })

it.skipIf(!hasTerminal).for(["1", "2"])(
  "a start in a terminal with --workers %s prints a link",
  async (workers, { signal }) => {
    const data = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-terminal-"))
    const sets = ["http.port=0", "http.enabled=true", "listeners.ws.enabled=false"].flatMap((one) => ["--set", one])
    const text = await inTerminal(
      ["--data", data, "--workers", workers, "--host", "127.0.0.1", "--port", String(await freePort()), ...sets],
      /\/login\?token=[\w-]{43}\s/,
      signal
    )
    fs.rmSync(data, { recursive: true, force: true })
    assert.match(text, /works once, within ten minutes:\s+http:\/\/127\.0\.0\.1:\d+\/login\?token=/)
    assert.notInclude(text, "\u001b[31m", "red is the colour of errors")
  }
)
