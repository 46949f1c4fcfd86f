// A broker process for the tests of bridges: emqttd or Mosquitto, on one folder. It can be killed and started again. Other
// brokers reach it through its link, whose port stays the same. Clients of the tests use `port` and do not cross the link.
import { type ChildProcess, spawn, spawnSync } from "node:child_process"
import * as fs from "node:fs"
import * as net from "node:net"
import * as os from "node:os"
import * as path from "node:path"
import { setTimeout as delay } from "node:timers/promises"
import { brokerProgram, type Program, projectRoot } from "../../../support/brokerCommand.ts"
import { freePort } from "../../../support/freePort.ts"
import { ended, programAt } from "../../../support/serverProcess.ts"
import { Relay } from "../../../support/Relay.ts"

export type Make = "emqttd" | "mosquitto"

/** MOSQUITTO names another build than the one of the system. */
const mosquitto = process.env["MOSQUITTO"] || programAt("mosquitto")

/** The reason to skip a test with this broker, if there is one. */
export const missing = (make: Make): string | undefined =>
  make === "mosquitto" && mosquitto === undefined ? "mosquitto not found" : undefined

const listens = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = net.connect(port, "127.0.0.1")
    socket.once("connect", () => {
      socket.destroy()
      resolve(true)
    })
    socket.once("error", () => resolve(false))
  })

const settingsOf = {
  emqttd: (port: number, folder: string) => `
[node]
data_dir = ${JSON.stringify(path.join(folder, "data"))}
[listeners.tcp]
address = "127.0.0.1"
port = ${port}
[listeners.ws]
enabled = false
[http]
enabled = false
[queue]
capacity = 10_000_000
[session]
max_inflight = 1_000
`,
  // With max_queued_messages 0, Mosquitto has no limit.
  mosquitto: (port: number, folder: string) => `
listener ${port} 127.0.0.1
allow_anonymous true
user root
persistence true
persistence_location ${folder}/
max_queued_messages 0
log_type all
log_dest stderr
`
}

export class RestartedBroker {
  readonly make: Make
  readonly link: Relay
  port = 0
  private readonly folder = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-bridge-"))
  private settings: string
  private child: ChildProcess | undefined
  private printed = ""

  private constructor(make: Make, link: Relay, settings: string) {
    this.make = make
    this.link = link
    this.settings = settings
  }

  /**
   * `settings` are added to those that every test needs. `link` is one that exists already, for brokers that need the
   * port of each other.
   */
  static async start(make: Make, settings = "", link?: Relay): Promise<RestartedBroker> {
    const broker = new RestartedBroker(make, link ?? await Relay.start(), settings)
    await broker.start()
    return broker
  }

  /** Starts it, or starts it again on what it has stored. Resolves when it lets clients in. */
  async start(): Promise<void> {
    this.port = await freePort()
    const child = this.spawn()
    this.child = child
    for (const deadline = Date.now() + 100_000; !await listens(this.port);) {
      if (child.exitCode !== null || child.signalCode !== null || Date.now() > deadline) {
        throw new Error(`${this.make} does not listen on port ${this.port}\n${this.log}`)
      }
      await delay(20)
    }
    this.link.target = this.port
  }

  /** SIGKILL. Connections through the link end too. */
  async kill(): Promise<void> {
    this.link.target = undefined
    await ended(this.child, "SIGKILL")
  }

  /** SIGTERM: Mosquitto writes its messages to disk only then. */
  async terminate(): Promise<void> {
    this.link.target = undefined
    await ended(this.child, "SIGTERM")
  }

  /** Applies other settings without a restart. Only for emqttd. */
  reload(settings: string): void {
    this.settings = settings
    this.write()
    this.child?.kill("SIGHUP")
  }

  async stop(): Promise<void> {
    await this.kill()
    this.link.close()
    fs.rmSync(this.folder, { recursive: true, force: true })
  }

  get pid(): number {
    return this.child?.pid ?? 0
  }

  get log(): string {
    return this.printed
  }

  /** Resolves once its log says so. */
  async logged(pattern: RegExp): Promise<void> {
    for (const deadline = Date.now() + 60_000; !pattern.test(this.printed); await delay(20)) {
      if (Date.now() > deadline) throw new Error(`not in the log: ${pattern}\n${this.printed}`)
    }
  }

  /** Runs `emqttd ctl` on this broker, and returns what it prints. */
  ctl(...args: ReadonlyArray<string>): string {
    const options = ["--config", this.settingsFile]
    const done = spawnSync(brokerProgram.command, [...brokerProgram.args, "ctl", ...args, ...options], {
      cwd: projectRoot,
      encoding: "utf8"
    })
    if (done.status !== 0) throw new Error(`ctl ${args.join(" ")}: status ${done.status}\n${done.stdout}${done.stderr}`)
    return done.stdout
  }

  private get settingsFile(): string {
    return path.join(this.folder, "settings")
  }

  private write(): void {
    fs.writeFileSync(this.settingsFile, `${settingsOf[this.make](this.port, this.folder)}\n${this.settings}\n`)
  }

  private spawn(): ChildProcess {
    this.write()
    const program: Program = this.make === "emqttd"
      ? { command: brokerProgram.command, args: [...brokerProgram.args, "--config", this.settingsFile] }
      : { command: mosquitto ?? "mosquitto", args: ["-c", this.settingsFile] }
    const child = spawn(program.command, program.args, { cwd: this.folder, stdio: ["ignore", "ignore", "pipe"] })
    child.stderr.on("data", (chunk: Buffer) => (this.printed = (this.printed + chunk.toString()).slice(-1_000_000)))
    return child
  }
}
