// A cluster under load with faults of the network and frozen nodes. Only the links between nodes fail: clients always
// reach every node. ChaosRun and History have the checks.
import { MiniClient } from "../../product/crash/MiniClient.ts"
import { Publisher } from "../../product/crash/clients.ts"
import { ChaosRun } from "../ChaosRun.ts"
import type { ClusterNode } from "../ClusterNode.ts"
import type { Findings } from "../History.ts"
import { NetFarm } from "./NetFarm.ts"
import type { WireQuality } from "./Network.ts"

export class NetRun extends ChaosRun {
  declare readonly farm: NetFarm
  /** The side of each node. Nodes of one side reach each other. */
  private readonly sides = new Map<string, string>()
  /** Clients that move go to another side. */
  private crosses = false
  /** The side of the client that moves. */
  private comesFrom: string | undefined
  private readonly movedAt = new Map<string, number>()
  private readonly stopped = new Set<ClusterNode>()

  constructor(seed: number) {
    super(seed, new NetFarm())
  }

  override async begin(count: number): Promise<void> {
    await super.begin(count)
    await this.farm.network.seed(this.random(1_000_000))
  }

  others(...nodes: ReadonlyArray<ClusterNode>): ReadonlyArray<ClusterNode> {
    return this.nodes.filter((node) => !nodes.includes(node))
  }

  /** Splits the network. Returns when each side counts the other sides as dead. */
  async split(...sides: ReadonlyArray<ReadonlyArray<ClusterNode>>): Promise<void> {
    this.tell(`split ${sides.map((side) => side.map(({ name }) => name).join()).join(" | ")}`)
    await this.apart(
      sides,
      () => Promise.all(sides.map((side) => this.farm.wires(side, this.others(...side), { cut: 1 })))
    )
  }

  /** Cuts one direction. Returns when both groups count each other as dead. */
  async deafen(from: ReadonlyArray<ClusterNode>, to: ReadonlyArray<ClusterNode>): Promise<void> {
    this.tell(`${from.map(({ name }) => name).join()} cannot be heard by ${to.map(({ name }) => name).join()}`)
    await this.apart([from, to], () => this.farm.wires(from, to, { cut: 1 }))
  }

  /** Like `deafen`, for two nodes that stay alive through other members. Only their link goes down. */
  async deafenOne(from: ClusterNode, to: ClusterNode): Promise<void> {
    this.tell(`${from.name} cannot be heard by ${to.name}`)
    const down = [
      from.next("cluster: link down", `node=${to.name}`),
      to.next("cluster: link down", `node=${from.name}`)
    ]
    await this.farm.wires([from], [to], { cut: 1 })
    await Promise.all(down)
    this.sides.set(from.name, from.name)
    this.sides.set(to.name, to.name)
  }

  /** Freezes the node until the others report it as "suspect" or "dead". */
  async stop(node: ClusterNode, until: "suspect" | "dead"): Promise<void> {
    this.tell(`stop ${node.name} until it is ${until}`)
    const noticed = this.others(node).map((other) => other.next(`cluster: member is ${until}`, `node=${node.name}`))
    node.process.signal("SIGSTOP")
    this.stopped.add(node)
    this.away.add(node.name)
    this.sides.set(node.name, node.name)
    await Promise.all(noticed)
  }

  async wire(quality: WireQuality): Promise<void> {
    this.tell(`all wires: ${JSON.stringify(quality)}`)
    await this.farm.network.wire("*", "*", quality)
  }

  /** Repairs all wires and resumes all nodes. Returns when all links are up. */
  async heal(): Promise<void> {
    this.tell("heal")
    for (const node of this.stopped) node.process.signal("SIGCONT")
    for (const { name } of this.stopped) this.away.delete(name)
    this.stopped.clear()
    await this.farm.network.wire("*", "*")
    for (const node of this.nodes) for (const other of this.others(node)) await node.linkedTo(other.name)
    this.sides.clear()
    this.tell("all links are up")
  }

  /** One of the clients goes to another side. */
  async hopAcross(): Promise<void> {
    this.crosses = true
    await this.hop()
    this.crosses = false
  }

  /** Returns the wrong retained messages that a client of this node gets. */
  async retainedErrors(node: ClusterNode): Promise<ReadonlyArray<string>> {
    const found = new Map<string, string>()
    const reader = await new Promise<MiniClient>((resolve, reject) => {
      MiniClient.connect(node.door, {
        clientId: "reader",
        expiry: 0,
        onPacket: (packet, client) => {
          if (packet.cmd === "publish") found.set(packet.topic, packet.payload.toString())
          if (packet.cmd === "suback") client.send({ cmd: "pingreq" })
          if (packet.cmd === "pingresp") resolve(client)
        }
      }).then((client) => {
        client.send({ cmd: "subscribe", messageId: 1, subscriptions: [{ topic: "retained/#", qos: 0 }] })
      }, reject)
    })
    reader.drop()
    return this.updater.topics.flatMap(({ topic }) => this.updater.verify(topic, found.get(topic)) ?? [])
  }

  override pick(): ClusterNode {
    const isElsewhere = (node: ClusterNode) => this.sides.get(node.name) !== this.comesFrom
    // Clients do not move to a frozen node.
    if (!this.crosses || !this.living.some(isElsewhere)) return super.pick()
    for (;;) {
      const node = super.pick()
      if (isElsewhere(node)) return node
    }
  }

  /** Reconnects the clients that were disconnected when their two sessions were merged. */
  override async findings(): Promise<Findings> {
    this.updater.client?.drop()
    const all = this.clients.length
    for (let round = 0; round < 40; round++) {
      const found = Object.keys(await this.disagreement({ sessions: all, connections: all }))
      if (!found.includes("moving") && !found.includes("held")) break
    }
    for (const client of this.clients) if (client.client?.closed === true) await this.move(client)
    return super.findings()
  }

  override portrait(): Promise<string> {
    for (const node of this.stopped) node.process.signal("SIGCONT")
    return super.portrait()
  }

  override close(): void {
    for (const node of this.stopped) node.process.signal("SIGCONT")
    super.close()
  }

  protected override async move(client: Parameters<ChaosRun["move"]>[0]): Promise<void> {
    const before = this.sides.get(this.nodeOfClient.get(client.name) ?? "")
    this.comesFrom = before
    await super.move(client)
    this.movedAt.set(client.name, performance.now())
    // Messages of a publisher on its former side arrive after those on its present side.
    if (client instanceof Publisher && this.sides.get(this.nodeOfClient.get(client.name) ?? "") !== before) {
      this.orphaned++
    }
  }

  /** Open exchanges belong to one session. A client cannot tell which of its two sessions it has resumed. */
  protected override async beforeHop(client: Parameters<ChaosRun["move"]>[0]): Promise<void> {
    // Nodes on two sides can order two connections only by their clocks.
    const before = this.movedAt.get(client.name) ?? 0
    while (performance.now() < before + 20) await new Promise((resolve) => setTimeout(resolve, 5))
    if (!this.crosses || !(client instanceof Publisher) || client.qos === 1) return
    client.running = false
    await client.idle()
    client.running = true
  }

  /** Returns when each side counts the other sides as dead. */
  private async apart(
    sides: ReadonlyArray<ReadonlyArray<ClusterNode>>,
    cut: () => Promise<unknown>
  ): Promise<void> {
    const buried = sides.flatMap((side, index) =>
      side.flatMap((node) => {
        this.sides.set(node.name, String(index))
        return this.others(...side).map(({ name }) => node.next("cluster: member is dead", `node=${name}`))
      })
    )
    await cut()
    await Promise.all(buried)
    this.tell("all others are dead")
  }
}
