// Publishers and durable subscribers move between real nodes under load, and record their messages. Invariant: the seed
// decides all choices of the test.
import { setTimeout as delay } from "node:timers/promises"
import { ReasonCode } from "../../src/mqtt/ReasonCode.ts"
import { Publisher, Subscriber } from "../product/crash/clients.ts"
import { ConnectRefused } from "../product/crash/MiniClient.ts"
import { seeded } from "../base/otp/turns.ts"
import { type ClusterNode, NodeFarm } from "./ClusterNode.ts"
import { check, type Findings } from "./History.ts"

const patienceMillis = 60_000
const retryMillis = 200
/** The limits are so high that the broker drops nothing. So each missing message is a lost one. */
export const enough = ["--set", "queue.capacity=1000000"]

export class ClusterRun {
  readonly farm: NodeFarm
  readonly publishers = [new Publisher("one-a", 1), new Publisher("one-b", 1), new Publisher("two", 2)]
  readonly subscribers = [new Subscriber("sub-1"), new Subscriber("sub-2"), new Subscriber("sub-3")]
  readonly nodes: Array<ClusterNode> = []
  readonly random: (below: number) => number
  /** Addresses for nodes that come back. */
  protected readonly addresses = new Map<string, string>()
  /** The name of each publisher's node. */
  private readonly places = new Map<Publisher, string>()
  /** The payloads that a publisher has sent on two nodes. */
  private readonly moved = new Set<string>()

  constructor(seed: number, farm = new NodeFarm()) {
    this.farm = farm
    this.random = seeded(seed)
  }

  async begin(count: number): Promise<void> {
    for (let index = 0; index < count; index++) {
      const first = this.nodes[0]
      const args = [...enough, ...(first === undefined ? [] : ["--cluster", first.address])]
      const node = await this.farm.start(`n${index}@test`, ...args)
      this.nodes.push(node)
      this.addresses.set(node.name, node.address)
    }
    await this.linked(this.nodes)
    for (const [index, subscriber] of this.subscribers.entries()) {
      await subscriber.connect(this.node(index).door)
      await subscriber.subscribe("load/#", index % 2 === 0 ? 2 : 1)
    }
    for (const [index, publisher] of this.publishers.entries()) await this.connect(publisher, this.node(index))
    // A subscription is known everywhere once messages from every node have come by it.
    await this.mark("begin")
  }

  node(index: number): ClusterNode {
    const node = this.nodes[index % this.nodes.length]
    if (node === undefined) throw new Error("no nodes")
    return node
  }

  run(): void {
    for (const publisher of this.publishers) {
      publisher.running = true
      publisher.fill()
    }
  }

  /** One of the clients goes to another node, with its session. */
  async hop(): Promise<void> {
    const clients = [...this.publishers, ...this.subscribers]
    const client = clients[this.random(clients.length)]
    const node = this.node(this.random(this.nodes.length))
    if (client === undefined) return
    // Half of them disconnect first, and the others are taken over.
    if (this.random(2) === 0) client.client?.drop()
    await this.connectWhenAvailable(client, node)
  }

  /** Retries while the client's session is on an absent node, or a node has just paused. */
  protected async connectWhenAvailable(client: Publisher | Subscriber, node: ClusterNode): Promise<void> {
    for (const deadline = performance.now() + patienceMillis;; await delay(retryMillis)) {
      try {
        return await this.connect(client, node)
      } catch (error) {
        const isUnavailable = error instanceof ConnectRefused && error.reasonCode === ReasonCode.ServerUnavailable
        if (!isUnavailable || performance.now() > deadline) throw error
      }
    }
  }

  private async connect(client: Publisher | Subscriber, node: ClusterNode): Promise<void> {
    if (client instanceof Subscriber) return client.connect(node.door)
    const hasMoved = this.places.get(client) !== node.name
    await client.connect(node.door, (payload) => hasMoved && this.moved.add(payload))
    this.places.set(client, node.name)
  }

  /** Publishers finish what they have in flight. */
  async settle(): Promise<void> {
    for (const publisher of this.publishers) publisher.running = false
    for (const publisher of this.publishers) await publisher.idle()
  }

  /** Waits until all acknowledged messages have arrived, or no more arrive. All clients must be connected. */
  async findings(): Promise<Findings> {
    await this.settle()
    const owed = this.publishers.flatMap(({ acknowledged }) => [...acknowledged])
    await Promise.all(this.subscribers.map((subscriber) => subscriber.seen(owed, patienceMillis)))
    await this.mark("end")
    return check(
      this.publishers.map(({ acknowledged, name, qos }) => ({ acknowledged, name, qos, moved: this.moved })),
      this.subscribers.map(({ losses, name, order, unsure }, index) => ({
        name,
        payloads: order,
        grantedQoS: index % 2 === 0 ? 2 : 1,
        unsure,
        losses,
        streams: this.streams(losses)
      }))
    )
  }

  /** The number of ordered sources of a subscriber's messages. */
  protected streams(_losses: number): number {
    return 1
  }

  async linked(nodes: ReadonlyArray<ClusterNode>): Promise<void> {
    for (const node of nodes) {
      for (const other of nodes) if (other !== node) await node.logged("cluster: link up", `node=${other.name}`)
    }
  }

  /** A message from each node has come to each subscriber. */
  private async mark(what: string): Promise<void> {
    for (const [index, node] of this.nodes.entries()) {
      for (let seen = false, round = 0; !seen; round++) {
        const publisher = new Publisher(`mark-${what}-${index}-${round}`, 1)
        await publisher.connect(node.door)
        publisher.one()
        await publisher.idle()
        publisher.client?.drop()
        const came = await Promise.all(
          this.subscribers.map((one) => one.seen([...publisher.acknowledged], 1_000))
        )
        seen = came.every((one) => one)
      }
    }
  }

  close(): void {
    for (const { client } of [...this.publishers, ...this.subscribers]) client?.drop()
    this.farm.close()
  }
}
