// Network namespaces with wires that can be cut. hub.py carries the packets in a child process. Invariants: a command
// is in force when its promise resolves. The namespaces have no names, so they end with their processes.
import { type ChildProcess, spawn, spawnSync } from "node:child_process"
import { join } from "node:path"
import { createInterface } from "node:readline"

const hub = join(import.meta.dirname, "hub.py")

const trial = spawnSync("python3", [hub], { input: "node 10.99.0.1\n", encoding: "utf8", timeout: 60_000 })

/** This user may not make network namespaces, or the system has no /dev/net/tun. */
export const isNetworkDenied = !trial.stdout?.startsWith("ok") &&
  (process.getuid?.() !== 0 || /^error \[Errno (?:1|2|13|19)\]/.test(trial.stdout ?? ""))

/** The reason why this machine cannot make such networks, or undefined. */
export const networkMissing: string | undefined = (() => {
  const wants = "networks of namespaces (root, /dev/net/tun, nsenter and python3)"
  if (trial.error !== undefined) return `${wants}: ${trial.error.message}`
  if (!trial.stdout.startsWith("ok")) return `${wants}: ${(trial.stdout + trial.stderr).trim()}`
  const entered = spawnSync("nsenter", ["--version"])
  return entered.error === undefined ? undefined : `${wants}: ${entered.error.message}`
})()

/** A missing field has the value of a good wire. */
export interface WireQuality {
  readonly cut?: 1
  /** ms. */
  readonly delay?: number
  readonly jitter?: number
  /** Percent of packets. */
  readonly loss?: number
  readonly reorder?: number
  /** Bytes a second. */
  readonly rate?: number
}

export class Network {
  private readonly child: ChildProcess
  private readonly waiting: Array<(response: string) => void> = []

  constructor() {
    this.child = spawn("python3", [hub], { stdio: ["pipe", "pipe", "inherit"] })
    const { stdout } = this.child
    if (stdout === null) throw new Error("no output of the hub")
    createInterface({ input: stdout }).on("line", (line) => this.waiting.shift()?.(line))
    this.child.on("close", () => {
      for (const respond of this.waiting.splice(0)) respond("error the hub has ended")
    })
  }

  /** A new namespace at this address; returns the command that runs something in it. */
  async node(address: string): Promise<ReadonlyArray<string>> {
    return ["nsenter", `--net=${await this.command(`node ${address}`)}`]
  }

  /** One way. "*" is every node. */
  async wire(from: string, to: string, quality: WireQuality = {}): Promise<void> {
    const pairs = Object.entries(quality).map(([key, value]) => `${key}=${value}`)
    await this.command(["wire", from, to, ...pairs].join(" "))
  }

  /** Sets the seed for the random faults of the wires. */
  async seed(number: number): Promise<void> {
    await this.command(`seed ${number}`)
  }

  async traffic(): Promise<{ readonly carried: number; readonly lost: number }> {
    const [carried, lost] = (await this.command("traffic")).split(" ").map(Number)
    return { carried: carried ?? 0, lost: lost ?? 0 }
  }

  close(): void {
    this.child.stdin?.end()
  }

  private command(line: string): Promise<string> {
    return new Promise((resolve, reject) => {
      this.waiting.push((response) =>
        response.startsWith("ok") ? resolve(response.slice(3)) : reject(new Error(`${line}: ${response}`))
      )
      this.child.stdin?.write(`${line}\n`)
    })
  }
}
