// Nodes of a cluster as real processes, on ports that the system chooses. Waits on what they log and on the exit, never on time.
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import type { Door } from "../product/crash/MiniClient.ts"
import { EmqttdProcess, type Ended, run } from "../cli/EmqttdProcess.ts"
import { runInProcess } from "../cli/runInProcess.ts"
import { eventually } from "../support/eventually.ts"

/** Where a node runs, if it is not to share this machine's network. */
export interface NodeHost {
  /** The command that runs a program there. */
  readonly within: ReadonlyArray<string>
  readonly environment: { readonly [name: string]: string }
  /** Where the other nodes reach it. */
  readonly listen: string
  /** Arguments for every node of its farm. */
  readonly args: ReadonlyArray<string>
}

export class NodeFarm {
  readonly directory = mkdtempSync(join(tmpdir(), "emqttd-cluster-"))
  readonly nodes: Array<ClusterNode> = []
  /** Another build, and more arguments, for the nodes that start from now on. */
  executable: string | undefined
  args: ReadonlyArray<string> = []

  /** Returns when the node listens for nodes and clients. */
  async start(name: string, ...args: ReadonlyArray<string>): Promise<ClusterNode> {
    const node = new ClusterNode(
      this.directory,
      name,
      [...this.args, ...args],
      await this.hostFor(name),
      this.executable
    )
    this.nodes.push(node)
    await node.process.told(/is ready/)
    return node
  }

  /** Undefined: the node uses the network of this machine. */
  protected hostFor(_name: string): Promise<NodeHost | undefined> {
    return Promise.resolve(undefined)
  }

  close(): void {
    for (const node of this.nodes) node.process.kill()
    rmSync(this.directory, { recursive: true, force: true })
  }
}

export class ClusterNode {
  readonly name: string
  readonly process: EmqttdProcess
  private readonly data: string
  private readonly socket: string | undefined

  constructor(directory: string, name: string, args: ReadonlyArray<string>, host?: NodeHost, executable?: string) {
    this.name = name
    this.data = join(directory, name)
    this.socket = host && join(directory, `${name}.sock`)
    const named = args.includes("--node-name") ? [] : ["--node-name", name]
    const own = [
      "--data",
      this.data,
      ...named,
      "--host",
      this.socket === undefined ? "127.0.0.1" : `unix:${this.socket}`,
      ...args.includes("--port") ? [] : ["--port", "0"]
    ]
    const listen = args.includes("--cluster-listen") ? [] : ["--cluster-listen", host?.listen ?? "127.0.0.1:0"]
    // Time-outs have their defaults, except those that a test has to wait for.
    const soon = ["--set", "cluster.suspicion_timeout=1s", "--set", "cluster.max_backoff=500ms"]
    const all = [...own, ...listen, ...soon, "--log-format", "logfmt", ...host?.args ?? [], ...args]
    this.process = new EmqttdProcess(all, { ...host, cwd: directory, executable })
  }

  /** host:port for other nodes. */
  get address(): string {
    return /"cluster: listening".* address=(\S+)/.exec(this.process.stderr)?.[1] ?? ""
  }

  /** The address for clients. */
  get door(): Door {
    return this.socket ?? this.port
  }

  /** The port of its TCP listener. */
  get port(): number {
    return Number(/listening: tcp:\/\/127\.0\.0\.1:(\d+)/.exec(this.process.stderr)?.[1])
  }

  /** Waits for this number of such log lines. */
  async logged(line: string, fields: string, times = 1): Promise<void> {
    const one = `msg="${line}"[^\\n]*${fields}[^\\n]*\\n`
    await this.process.told(new RegExp(`(?:${one}[^]*?){${times}}`))
  }

  /** Waits for one more such log line. Call it before the action that causes the line. */
  next(line: string, fields: string): Promise<void> {
    return this.logged(line, fields, this.count(line, fields) + 1)
  }

  /** Its link to that node is up. */
  async linkedTo(name: string): Promise<void> {
    const isUp = () => this.count("cluster: link up", `node=${name}`) > this.count("cluster: link down", `node=${name}`)
    await this.process.until(`a link to ${name}`, () => isUp() || null)
  }

  /** Waits until it has the present routes of that node. A SUBACK does not wait for other nodes. */
  async knowsRoutesOf(other: ClusterNode): Promise<void> {
    const digestAt = async (node: ClusterNode): Promise<string | undefined> => {
      const { members } = JSON.parse((await node.ctlInProcess("cluster", "status", "--json")).stdout)
      return members.find(({ name }: { name: string }) => name === other.name)?.routes_digest
    }
    const own = await digestAt(other)
    await eventually(`${this.name} knows the routes of ${other.name}`, async () => await digestAt(this) === own)
  }

  count(line: string, fields: string): number {
    return [...this.process.stderr.matchAll(new RegExp(`msg="${line}"[^\\n]*${fields}[^\\n]*\\n`, "g"))].length
  }

  ctl(...args: ReadonlyArray<string>): Promise<Ended> {
    return run(["ctl", ...args, "--data", this.data])
  }

  ctlInProcess(...args: ReadonlyArray<string>): Promise<Ended> {
    return runInProcess(["ctl", ...args, "--data", this.data])
  }

  async kill(): Promise<void> {
    this.process.signal("SIGKILL")
    await this.process.ended
  }
}
