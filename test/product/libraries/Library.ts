// Runs a client library as a process. The programs in this folder have one command line: VARIANT PORT NAME QOS.
// A program connects to 127.0.0.1 with the client ID NAME, a persistent session and reconnect. All else is the library's
// default. It subscribes to the topic NAME, publishes each line `TOPIC PAYLOAD` of its input, and ends with its input.
// It prints `ready` once it has subscribed, `received PAYLOAD`, and `failed REASON` for a publish.
// Paho for Python and for Go also print `acknowledged PAYLOAD`, and log in with MQTT_USERNAME and MQTT_PASSWORD if these
// are set. With MQTT_CA, MQTT_CERTIFICATE and MQTT_KEY, Paho for Python uses mutual TLS, and reads them at each connect.
import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { createInterface } from "node:readline"
import { cacheFolder, ended } from "../../support/serverProcess.ts"

/** Where build.sh writes. */
export const built = (file: string): string => path.join(cacheFolder(), "libraries", file)

const java = ["java", "-XX:TieredStopAtLevel=1", "-cp", `${built("java/classes")}:${built("java/dependency/*")}`]
const python = [built("python/bin/python"), path.join(import.meta.dirname, "python/client.py")]

/** A name ends with the version of MQTT. */
export const variants = {
  "HiveMQ 3": [...java, "libraries.Client", "hivemq3"],
  "HiveMQ 5": [...java, "libraries.Client", "hivemq5"],
  "Paho Java 3": [...java, "libraries.Client", "paho3"],
  "Paho Java 5": [...java, "libraries.Client", "paho5"],
  "Paho Go 3": [built("go/client"), "paho3"],
  "autopaho 5": [built("go/client"), "autopaho5"],
  "rumqttc 3": [built("rust/debug/libraries"), "rumqttc3"],
  "rumqttc 5": [built("rust/debug/libraries"), "rumqttc5"],
  "Paho Python 3": [...python, "paho3"],
  "Paho Python 5": [...python, "paho5"],
  "aiomqtt 3": [...python, "aiomqtt3"],
  "gmqtt 5": [...python, "gmqtt5"]
}

export type Variant = keyof typeof variants

export class Library {
  readonly received: Array<string> = []
  readonly acknowledged: Array<string> = []
  readonly failures: Array<string> = []
  readonly ready: Promise<void>
  /** The end of its error output. */
  errors = ""
  private readonly child: ChildProcessWithoutNullStreams
  /** Paho for Java keeps its state in the working directory. Each process starts without one. */
  private readonly folder = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-library-"))

  constructor(variant: Variant, port: number, name: string, qos: number, environment: NodeJS.ProcessEnv = {}) {
    const [command, ...args] = variants[variant]
    const child = this.child = spawn(command!, [...args, `${port}`, name, `${qos}`], {
      cwd: this.folder,
      env: { ...process.env, ...environment }
    })
    child.stderr.on("data", (chunk) => this.errors = `${this.errors}${chunk}`.slice(-2000))
    child.stdin.on("error", (error) => this.errors += error.message)
    this.ready = new Promise((resolve, reject) => {
      child.once("error", reject)
      child.once("close", () => reject(new Error(`${variant} ended before it was ready: ${this.errors}`)))
      createInterface(child.stdout).on("line", (line) => {
        const rest = line.slice(line.indexOf(" ") + 1)
        if (line === "ready") resolve()
        else if (line.startsWith("received ")) this.received.push(rest)
        else if (line.startsWith("acknowledged ")) this.acknowledged.push(rest)
        else this.failures.push(rest)
      })
    })
  }

  publish(topic: string, payloads: ReadonlyArray<string>): void {
    this.child.stdin.write(payloads.map((payload) => `${topic} ${payload}\n`).join(""))
  }

  async kill(): Promise<void> {
    if (this.child.pid !== undefined) await ended(this.child, "SIGKILL")
    fs.rmSync(this.folder, { recursive: true, force: true })
  }
}
