// Runs commands in the namespaces of enclose.sh. They have their own network, so brokers use the default ports.
import { type ChildProcess, spawn } from "node:child_process"
import { once } from "node:events"
import * as fs from "node:fs"
import * as path from "node:path"
import { onlyIf } from "../../../support/applicable.ts"
import { untilSocket } from "../../../support/serverProcess.ts"

const script = path.join(import.meta.dirname, "enclose.sh")

/** The options of a suite. Its tests build on each other. */
export const canEnclose = { ...onlyIf(process.platform === "linux" && process.getuid?.() === 0), timeout: 600_000 }

export interface Outcome {
  readonly status: number | null
  /** Standard output and standard error. */
  readonly output: string
}

/** Does not block, so clients go on while the command runs. */
export const outcomeOf = async (child: ChildProcess): Promise<Outcome> => {
  let output = ""
  for (const stream of [child.stdout, child.stderr]) stream?.on("data", (chunk: Buffer) => output += chunk.toString())
  const [status] = await once(child, "close")
  return { status, output: output.trim() }
}

export const outputOf = async (child: ChildProcess): Promise<string> => {
  const { output, status } = await outcomeOf(child)
  if (status !== 0) throw new Error(`${child.spawnargs.join(" ")}: status ${status}\n${output}`)
  return output
}

export class Enclosure {
  /** A temporary folder on a disk. */
  readonly folder: string
  /** A Unix socket that leads to port 1883 inside. */
  readonly mqttSocket: string
  private readonly holder: ChildProcess
  private readonly pid: string

  private constructor(holder: ChildProcess, pid: string) {
    this.holder = holder
    this.pid = pid
    this.folder = fs.mkdtempSync("/var/tmp/emqttd-")
    this.mqttSocket = path.join(this.folder, "mqtt.sock")
  }

  static async open(): Promise<Enclosure> {
    const holder = spawn(script, { stdio: ["pipe", "pipe", "inherit"] })
    const pid = await new Promise<string>((resolve, reject) => {
      holder.stdout.once("data", (chunk: Buffer) => resolve(chunk.toString().trim()))
      holder.once("close", (status) => reject(new Error(`${script}: status ${status}`)))
    })
    const enclosure = new Enclosure(holder, pid)
    const relay = enclosure.spawn(`socat UNIX-LISTEN:mqtt.sock,fork TCP:127.0.0.1:1883,nodelay 2>/dev/null`)
    await untilSocket(relay, enclosure.mqttSocket)
    return enclosure
  }

  /** Starts a shell command in `folder`. */
  spawn(command: string, environment: Readonly<Record<string, string>> = {}): ChildProcess {
    return spawn(script, ["enter", this.pid, "sh", "-ec", command], {
      cwd: this.folder,
      env: { PATH: "/usr/sbin:/usr/bin:/sbin:/bin", HOME: this.folder, ...environment },
      stdio: ["ignore", "pipe", "pipe"]
    })
  }

  /** Throws if a cgroup is left. */
  async close(): Promise<void> {
    const closed = once(this.holder, "close")
    this.holder.stdin?.end()
    const [status] = await closed
    fs.rmSync(this.folder, { recursive: true })
    if (status !== 0) throw new Error(`${script}: status ${status}`)
  }
}
