// A cluster of real processes with a bridge to a remote broker. Publishers at each node, a subscriber at the remote
// broker, and what must be true of the messages that went over the bridge. It speaks MQTT 3.1.1, so the remote broker
// cannot recognise copies by their marks.
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { type ClusterNode, NodeFarm } from "../../cluster/ClusterNode.ts"
import { check, type Findings } from "../../cluster/History.ts"
import { EmqttdProcess } from "../../cli/EmqttdProcess.ts"
import { Publisher, Subscriber } from "../../product/crash/clients.ts"
import { freePort } from "../../support/freePort.ts"

const patienceMillis = 60_000

export interface BridgedOptions {
  readonly connections?: number
  readonly start?: "automatic" | "lazy" | "manual"
  /** More settings and arguments for each node. */
  readonly more?: string
  readonly args?: ReadonlyArray<string>
}

/** The broker at the far end. It keeps its port and its data when it is killed. */
class Remote {
  readonly port: number
  private readonly directory: string
  private process: EmqttdProcess

  private constructor(port: number, directory: string) {
    this.port = port
    this.directory = directory
    this.process = this.spawn()
  }

  static async start(directory: string): Promise<Remote> {
    const remote = new Remote(await freePort(), directory)
    await remote.process.told(/is ready/)
    return remote
  }

  private spawn(): EmqttdProcess {
    const listen = ["--host", "127.0.0.1", "--port", `${this.port}`, "--set", "listeners.ws.enabled=false"]
    return new EmqttdProcess([...listen, "--data", join(this.directory, "peer"), "--set", "queue.capacity=1000000"])
  }

  async kill(): Promise<void> {
    this.process.signal("SIGKILL")
    await this.process.ended
  }

  async again(): Promise<void> {
    this.process = this.spawn()
    await this.process.told(/is ready/)
  }

  close(): void {
    this.process.kill()
  }
}

export class BridgedCluster {
  readonly farm: NodeFarm
  readonly subscriber = new Subscriber("at-the-peer")
  readonly publishers: Array<Publisher> = []
  readonly nodes: Array<ClusterNode> = []
  /** How often a session of the bridge was merged into another one, whose messages had gone before. */
  merged = 0
  private readonly remote: Remote
  /** The settings file of each node. */
  readonly settings: string

  private constructor(
    farm: NodeFarm,
    remote: Remote,
    { connections = 1, more = "", start = "automatic" }: BridgedOptions
  ) {
    this.farm = farm
    this.remote = remote
    this.settings = join(farm.directory, "bridge.toml")
    writeFileSync(
      this.settings,
      `[bridges.far]
addresses = ["mqtt://127.0.0.1:${remote.port}"]
start = "${start}"
connections = ${connections}
protocol = "3.1.1"
retry_min = "100ms"
retry_max = "500ms"

[[bridges.far.topics]]
filter = "load/#"
qos = 2
${more}
`
    )
  }

  /** All nodes have the bridge in their settings, and see each other when it returns. */
  static async start(count: number, options: BridgedOptions = {}): Promise<BridgedCluster> {
    const farm = new NodeFarm()
    farm.args = options.args ?? []
    const cluster = new BridgedCluster(farm, await Remote.start(farm.directory), options)
    await cluster.subscriber.connect(cluster.remote.port)
    await cluster.subscriber.subscribe("load/#", 2)
    for (let index = 0; index < count; index++) cluster.nodes.push(await cluster.startNode(`n${index}@test`))
    await cluster.linked()
    return cluster
  }

  async linked(): Promise<void> {
    for (const node of this.nodes) {
      for (const other of this.nodes) if (other !== node) await node.linkedTo(other.name)
    }
  }

  startNode(name: string, ...args: ReadonlyArray<string>): Promise<ClusterNode> {
    const others = this.nodes.filter((node) => node.name !== name).flatMap(({ address }) => ["--cluster", address])
    return this.farm.start(name, "--config", this.settings, ...others, ...args)
  }

  /** Starts a node again that was killed or stopped. */
  async restart(node: ClusterNode): Promise<ClusterNode> {
    const back = await this.startNode(node.name, "--cluster-listen", node.address)
    this.nodes[this.nodes.indexOf(node)] = back
    return back
  }

  killRemote(): Promise<void> {
    return this.remote.kill()
  }

  async restartRemote(): Promise<void> {
    await this.remote.again()
    await this.subscriber.connect(this.remote.port)
  }

  /** The node whose bridge is connected, as soon as there is one. */
  async runner(among: ReadonlyArray<ClusterNode> = this.nodes): Promise<ClusterNode> {
    const connected = (node: ClusterNode) => node.process.until("a bridge", () => this.isConnected(node) || null)
    return Promise.any(among.map((node) => connected(node).then(() => node)))
  }

  private isConnected(node: ClusterNode): boolean {
    return node.count("bridge connected", "bridge=far") > 0
  }

  /** One publisher with QoS 1 and one with QoS 2 at each node. */
  async connect(): Promise<void> {
    for (const [index, node] of this.nodes.entries()) {
      for (const qos of [1, 2] as const) {
        const publisher = new Publisher(`p${index}-qos${qos}`, qos)
        this.publishers.push(publisher)
        await publisher.connect(node.door)
      }
    }
  }

  /** Each publisher sends so many messages. All of them are acknowledged when it returns. */
  async publish(count: number, publishers: ReadonlyArray<Publisher> = this.publishers): Promise<void> {
    for (const publisher of publishers) {
      for (let left = count; left > 0; left--) publisher.one()
    }
    for (const publisher of publishers) await publisher.idle()
  }

  /** Those whose node lives. */
  get living(): ReadonlyArray<Publisher> {
    return this.publishers.filter(({ client }) => client?.closed === false)
  }

  /** All that was acknowledged has come to the remote broker, or nothing more comes. */
  async findings(): Promise<Findings> {
    const owed = this.publishers.flatMap(({ acknowledged }) => [...acknowledged])
    await this.subscriber.seen(owed, patienceMillis)
    const { name, order: payloads } = this.subscriber
    return check(this.publishers, [{ name, payloads, grantedQoS: 2, streams: 1 + this.merged }])
  }

  close(): void {
    for (const { client } of [...this.publishers, this.subscriber]) client?.drop()
    this.remote.close()
    this.farm.close()
  }
}
