// Runs the real Node-RED with a flow of its own MQTT nodes. `.ci/run` installs it into its cache.
import { type ChildProcess, spawn } from "node:child_process"
import * as fs from "node:fs"
import { tmpdir } from "node:os"
import * as path from "node:path"
import { onTestFinished } from "vitest"
import { eventually } from "./eventually.ts"
import { cacheFolder, condaProgram, ended } from "./serverProcess.ts"

const program = path.join(cacheFolder(), "node-red-5.0.7/node_modules/node-red/red.js")
const node = condaProgram("node", "node") ?? ""

/** The options of a test: `it("name", needsNodeRed, ...)`. */
export const needsNodeRed = { skip: node === "" || !fs.existsSync(program), timeout: 600_000 }

/** The fields of the node "mqtt-broker". All others keep the defaults of the editor. */
export interface BrokerNode {
  readonly port: number
  readonly protocolVersion: 4 | 5
  readonly clientid?: string
  readonly cleansession?: boolean
  readonly autoUnsubscribe?: boolean
  readonly sessionExpiry?: number
}

/** Each filter has an "mqtt in" node. Its messages go to the log, and an "mqtt out" node publishes them to `echo`. */
const flowOf = (broker: BrokerNode, filters: ReadonlyArray<string>) => [
  { id: "tab", type: "tab" },
  { id: "broker", type: "mqtt-broker", broker: "127.0.0.1", keepalive: 60, cleansession: true, ...broker },
  { id: "out", z: "tab", type: "mqtt out", broker: "broker", topic: "echo", qos: "1", retain: "false" },
  ...filters.flatMap((topic, at) => [
    { id: `in${at}`, z: "tab", type: "mqtt in", broker: "broker", topic, qos: "2", rap: true, wires: [[`log${at}`]] },
    {
      id: `log${at}`,
      z: "tab",
      type: "function",
      func: `node.log("got <${topic} " + msg.payload + (msg.retain ? " retained>" : ">")); return msg`,
      outputs: 1,
      wires: [["out"]]
    }
  ])
]

export class NodeRed {
  /** The output of all its starts. */
  log = ""
  private readonly folder = fs.mkdtempSync(path.join(tmpdir(), "emqttd-node-red-"))
  private child: ChildProcess | undefined

  /** It ends with the test. Without its editor, it opens no port. */
  constructor(broker: BrokerNode, filters: ReadonlyArray<string>) {
    const settings = { httpAdminRoot: false, httpNodeRoot: false, telemetry: { enabled: false } }
    fs.writeFileSync(path.join(this.folder, "settings.js"), `module.exports = ${JSON.stringify(settings)}`)
    fs.writeFileSync(path.join(this.folder, "flows.json"), JSON.stringify(flowOf(broker, filters)))
    onTestFinished(async () => {
      await this.stop("SIGKILL")
      fs.rmSync(this.folder, { recursive: true, force: true })
    })
  }

  /** The messages that its nodes have got, as "FILTER PAYLOAD", with " retained" if they had RETAIN. */
  get messages(): ReadonlyArray<string> {
    return Array.from(this.log.matchAll(/got <(.*)>/g), ([, message = ""]) => message)
  }

  start(): void {
    const args = [program, "--userDir", this.folder, "flows.json"]
    const child = this.child = spawn(node, args, { env: { HOME: this.folder }, stdio: ["ignore", "pipe", "pipe"] })
    for (const output of [child.stdout, child.stderr]) {
      output.on("data", (chunk: Buffer) => this.log += chunk.toString())
    }
  }

  /** Waits until its nodes have got all these messages. */
  async hasGot(...wanted: ReadonlyArray<string>): Promise<void> {
    await eventually(`Node-RED has got ${wanted.join(", ")}`, () => {
      if (this.child?.exitCode !== null) throw new Error("Node-RED has ended")
      return wanted.every((one) => this.messages.includes(one))
    }, { patienceMillis: 180_000 }).catch((cause) => Promise.reject(new Error(this.log, { cause })))
  }

  stop(signal: NodeJS.Signals = "SIGTERM"): Promise<void> {
    return ended(this.child, signal)
  }
}
