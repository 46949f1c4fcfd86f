// Three nodes on loopback for the measurements of failures. Each `start` gives a node the same data directory again.
import * as fs from "node:fs"
import * as http from "node:http"
import * as path from "node:path"
import { text } from "node:stream/consumers"
import { eventually } from "../../../test/support/eventually.ts"
import { freePort } from "../../../test/support/freePort.ts"
import { emqttdCommand, type RunningBroker, scratchFolder, startEmqttd } from "../brokers.ts"

export interface ClusterSetup {
  readonly command?: ReadonlyArray<string>
  /** The PostgreSQL of a node. Without it the store is SQLite. */
  readonly storeUrl?: (node: number) => string
  /** Lines of the table [cluster]. */
  readonly settings: ReadonlyArray<string>
}

export type Nodes = readonly [RunningBroker, RunningBroker, RunningBroker]

interface Member {
  readonly status: string
  readonly link: string
  readonly routes: number
}

export class BenchCluster {
  private readonly setup: ClusterSetup
  private readonly addresses: ReadonlyArray<string>
  private readonly folder = scratchFolder()
  private readonly started: Array<RunningBroker> = []

  private constructor(setup: ClusterSetup, firstPort: number) {
    this.setup = setup
    this.addresses = [0, 1, 2].map((index) => `127.0.0.1:${firstPort + index}`)
  }

  /** Calls `measure` when the nodes have their links, and stops them afterwards. */
  static async run<A>(setup: ClusterSetup, measure: (nodes: Nodes, cluster: BenchCluster) => Promise<A>): Promise<A> {
    const cluster = new BenchCluster(setup, await freePort(3))
    try {
      const nodes = [await cluster.start(0), await cluster.start(1), await cluster.start(2)] as const
      await cluster.until("the nodes have links", (members) => members.filter(({ link }) => link === "up").length === 2)
      return await measure(nodes, cluster)
    } finally {
      await Promise.all(cluster.started.map((node) => node.stop("SIGKILL")))
      fs.rmSync(cluster.folder, { recursive: true, force: true })
    }
  }

  async start(index: number): Promise<RunningBroker> {
    const { command = emqttdCommand(), settings, storeUrl } = this.setup
    const more = [
      ...storeUrl === undefined ? [] : ["[store]", 'engine = "postgres"', `url = "${storeUrl(index)}"`],
      "[http]",
      "enabled = false",
      "[cluster]",
      // The name keeps the clusters in one database apart.
      `name = "${path.basename(this.folder).toLowerCase()}"`,
      `listen = "${this.addresses[index]}"`,
      `peers = ${JSON.stringify(this.addresses)}`,
      ...settings
    ]
    const node = await startEmqttd({ command, data: `${this.folder}/${index}`, more })
    this.started.push(node)
    return node
  }

  /** The members as this node sees them. */
  async members(index = 0): Promise<ReadonlyArray<Member>> {
    const socketPath = `${this.folder}/${index}/emqttd.sock`
    const response = await new Promise<http.IncomingMessage>((resolve, reject) =>
      http.get({ socketPath, path: "/api/v1/cluster/", agent: false }, resolve).on("error", reject)
    )
    return (JSON.parse(await text(response)) as { members?: ReadonlyArray<Member> }).members ?? []
  }

  /** Waits until each node knows this number of topic filters. */
  knowsRoutes(count: number): Promise<void> {
    return this.until("the routes are known", (members) => members.reduce((sum, one) => sum + one.routes, 0) >= count)
  }

  private async until(what: string, holds: (members: ReadonlyArray<Member>) => boolean): Promise<void> {
    for (const index of this.addresses.keys()) await eventually(what, async () => holds(await this.members(index)))
  }
}
