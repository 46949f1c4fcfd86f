// A broker process in an empty folder, as a newcomer has it: no settings file, no key, and only flags for its ports.
import { assert } from "@effect/vitest"
import { type ChildProcess, execFile, spawn } from "node:child_process"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { promisify } from "node:util"
import { runInProcess } from "../cli/runInProcess.ts"
import { brokerProgram } from "../support/brokerCommand.ts"
import { eventually } from "../support/eventually.ts"
import { freePort } from "../support/freePort.ts"
import { ended } from "../support/serverProcess.ts"

export class FreshNode {
  readonly folder = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-fresh-"))
  /** The port for MQTT. The next two are for HTTP and for the cluster. */
  readonly port: number
  readonly url: string
  /** The log since the last start. */
  log = ""
  private child: ChildProcess | undefined

  private constructor(port: number) {
    this.port = port
    this.url = `http://127.0.0.1:${port + 1}`
  }

  static async make(): Promise<FreshNode> {
    return new FreshNode(await freePort(3))
  }

  get portFlags(): ReadonlyArray<string> {
    return ["--host", "127.0.0.1", "--port", String(this.port), "--set", `http.port=${this.port + 1}`]
  }

  get clusterAddress(): string {
    return `127.0.0.1:${this.port + 2}`
  }

  /** Runs `emqttd` with these arguments in the folder, and returns its output. */
  async run(args: ReadonlyArray<string>, input = ""): Promise<string> {
    const running = promisify(execFile)(brokerProgram.command, [...brokerProgram.args, ...args], { cwd: this.folder })
    running.child.stdin?.end(input)
    return (await running).stdout
  }

  /** Runs `emqttd ctl` in the process of the test, and returns its output. */
  async ask(...args: ReadonlyArray<string>): Promise<string> {
    const { code, stderr, stdout } = await runInProcess(["ctl", ...args, "--data", path.join(this.folder, "data")])
    assert.strictEqual(code, 0, stderr)
    return stdout
  }

  async start(flags: ReadonlyArray<string>): Promise<void> {
    const child = this.child = spawn(brokerProgram.command, [
      ...brokerProgram.args,
      "--set",
      "http.enabled=true",
      ...flags
    ], {
      cwd: this.folder,
      stdio: ["ignore", "ignore", "pipe"]
    })
    this.log = ""
    child.stderr.on("data", (chunk) => this.log += chunk)
    await eventually("the broker is ready", () => {
      assert.isNull(child.exitCode, this.log)
      return fetch(`${this.url}/readyz`).then((response) => response.text().then(() => response.ok), () => false)
    })
  }

  async loginLink(): Promise<string> {
    return /http:\S+/.exec(await this.run(["ctl", "dashboard"]))![0]
  }

  /** The system chooses the port of a new listener, because the nodes of a test share one machine. */
  async portOf(listener: string): Promise<number | undefined> {
    const listed = JSON.parse(await this.ask("listeners", "list", "--json"))
    return listed.find(({ name, state }) => name === listener && state === "running")?.port
  }

  async stop(signal: NodeJS.Signals = "SIGTERM"): Promise<void> {
    if (this.child !== undefined) await ended(this.child, signal)
  }

  async remove(): Promise<void> {
    await this.stop()
    fs.rmSync(this.folder, { recursive: true, force: true })
  }
}
