// Runs the real Zigbee2MQTT with a stubbed radio (zigbeeRadio.cjs) and paired battery thermometers. `.ci/run` installs
// it into its cache.
import { type ChildProcess, spawn } from "node:child_process"
import * as fs from "node:fs"
import { tmpdir } from "node:os"
import * as path from "node:path"
import { onTestFinished } from "vitest"
import { eventually } from "./eventually.ts"
import { cacheFolder, condaProgram, ended } from "./serverProcess.ts"

const installed = path.join(cacheFolder(), "zigbee2mqtt-2.14.1/node_modules/zigbee2mqtt")
const node = condaProgram("node", "node") ?? ""

/** The options of a test: `it("name", needsZigbee2Mqtt, ...)`. */
export const needsZigbee2Mqtt = { skip: node === "" || !fs.existsSync(installed), timeout: 600_000 }

/** Keys of its configuration.yaml. All others keep their defaults. */
interface Configuration {
  readonly mqtt?: object
  /** The options of single sensors, by name. */
  readonly devices?: Readonly<Record<string, object>>
  readonly [key: string]: unknown
}

const ieeeAddress = (address: number): string => `0x00124b${address.toString(16).padStart(10, "0")}`

/** A line of its database. The coordinator has the address 0. */
const pairedDevice = (address: number): string =>
  JSON.stringify({
    id: address + 1,
    ieeeAddr: ieeeAddress(address),
    nwkAddr: address,
    ...address === 0
      ? { type: "Coordinator" }
      : { type: "EndDevice", manufName: "eWeLink", modelId: "TH01", powerSource: "Battery", lastSeen: Date.now() },
    interviewState: "SUCCESSFUL",
    endpoints: { 1: { epId: 1, profId: 260, inClusterList: [0, 1, 0x402, 0x405], outClusterList: [], clusters: {} } }
  })

export class Zigbee2Mqtt {
  /** The output since the last start. */
  log = ""
  private readonly folder = fs.mkdtempSync(path.join(tmpdir(), "emqttd-zigbee-"))
  private readonly sensors: ReadonlyArray<string>
  private child: ChildProcess | undefined

  /** It ends with the test. */
  constructor(sensors: ReadonlyArray<string>) {
    this.sensors = sensors
    const lines = Array.from({ length: sensors.length + 1 }, (_, address) => pairedDevice(address))
    fs.writeFileSync(path.join(this.folder, "database.db"), lines.join("\n"))
    onTestFinished(async () => {
      await this.stop("SIGKILL")
      fs.rmSync(this.folder, { recursive: true, force: true })
    })
  }

  /** Connects to the broker on this port. A further start keeps the cached states. */
  async start(port: number, given: Configuration = {}): Promise<void> {
    const devices = this.sensors.map((
      name,
      at
    ) => [ieeeAddress(at + 1), { friendly_name: name, ...given.devices?.[name] }])
    const mqtt = { server: `mqtt://127.0.0.1:${port}`, ...given.mqtt }
    const configuration = { version: 5, ...given, mqtt, devices: Object.fromEntries(devices) }
    fs.writeFileSync(path.join(this.folder, "configuration.yaml"), JSON.stringify(configuration))
    const child = this.child = spawn(
      node,
      ["--require", path.join(import.meta.dirname, "zigbeeRadio.cjs"), "index.js"],
      {
        cwd: installed,
        env: { ZIGBEE2MQTT_DATA: this.folder, Z2M_ONBOARD_NO_SERVER: "1" },
        stdio: ["ignore", "pipe", "pipe", "ipc"]
      }
    )
    this.log = ""
    for (const output of [child.stdout, child.stderr]) {
      output?.on("data", (chunk: Buffer) => this.log += chunk.toString())
    }
    await eventually("Zigbee2MQTT has started", () => {
      if (child.exitCode !== null) throw new Error(`Zigbee2MQTT has ended:\n${this.log}`)
      return this.log.includes("Zigbee2MQTT started!")
    }, { patienceMillis: 180_000 })
  }

  /** The sensor sends a temperature over the radio. */
  report(sensor: string, celsius: number): void {
    this.child?.send({ address: this.sensors.indexOf(sensor) + 1, celsius })
  }

  stop(signal: NodeJS.Signals = "SIGTERM"): Promise<void> {
    return ended(this.child, signal)
  }
}
