// Runs Debian's InfluxDB 1 for tests, on free loopback ports. It reports nothing to its makers and leaves no files behind.
import { type ChildProcess, spawn } from "node:child_process"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { freePort } from "./freePort.ts"
import { ended, programAt, untilSocket } from "./serverProcess.ts"

const server = programAt("influxd")

/** The reason to skip the tests, if InfluxDB is not installed. */
export const missingInflux = server === undefined ? "InfluxDB is missing: apt-get install influxdb" : undefined

export class InfluxServer {
  readonly origin: string
  private readonly directory: string
  private readonly process: ChildProcess

  private constructor(origin: string, directory: string, process: ChildProcess) {
    this.origin = origin
    this.directory = directory
    this.process = process
  }

  /** The server has the database "d". */
  static async start(): Promise<InfluxServer> {
    const directory = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-influx-"))
    const [port, backupPort] = [await freePort(), await freePort()]
    const inside = (name: string) => JSON.stringify(path.join(directory, name))
    const settings = [
      // Debian's build knows the first key, and that of the makers the second.
      ...["reporting-enabled = false", "reporting-disabled = true", `bind-address = "127.0.0.1:${backupPort}"`],
      ...["[meta]", `dir = ${inside("meta")}`, "[data]", `dir = ${inside("data")}`, `wal-dir = ${inside("wal")}`],
      ...["[monitor]", "store-enabled = false", "[http]", `bind-address = "127.0.0.1:${port}"`],
      ...["unix-socket-enabled = true", `bind-socket = ${inside("socket")}`]
    ]
    fs.writeFileSync(path.join(directory, "settings"), settings.join("\n"))
    const process = spawn(server ?? "", ["run", "-config", path.join(directory, "settings")], { stdio: "ignore" })
    await untilSocket(process, path.join(directory, "socket"))
    const running = new InfluxServer(`http://127.0.0.1:${port}`, directory, process)
    await running.query("CREATE DATABASE d")
    return running
  }

  /** Returns the response in JSON, with times in nanoseconds. */
  async query(q: string): Promise<string> {
    const body = new URLSearchParams({ db: "d", epoch: "ns", q })
    return (await fetch(`${this.origin}/query`, { method: "POST", body })).text()
  }

  async stop(): Promise<void> {
    await ended(this.process, "SIGKILL")
    fs.rmSync(this.directory, { recursive: true, force: true })
  }
}
