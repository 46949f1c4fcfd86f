// A cluster of whole brokers in this process, over socket files. `kill` keeps the files as kill -9 would leave them,
// and `start` with the same name uses them. The methods wait for states, not for time.
import { Effect, Exit, Logger, Scope } from "effect"
import { copyFileSync, cpSync, existsSync, mkdirSync, mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { defaultSettings } from "../../src/app/settings/catalog.ts"
import { Refusal, versionsSpoken } from "../../src/cluster/links/handshake.ts"
import { Broker } from "../../src/app/Broker.ts"
import { SpokenVersions } from "../../src/app/cluster/makeClusterVersion.ts"
import { ClusterRoutes } from "../../src/cluster/routes/ClusterRoutes.ts"
import type { LoadedSettings } from "../../src/config/loadSettings.ts"
import type { Settings } from "../../src/config/Settings.ts"
import { type ConnectOptions, TestClient, type Version } from "../support/TestClient.ts"

const files = ["store.sqlite", "store.sqlite-wal"]
const patienceMillis = 20_000

/** For `startOne`: a node that is not upgraded yet. */
export const lowerVersion = { lowest: versionsSpoken.lowest, highest: versionsSpoken.lowest }

/** The clients of a node that has crashed or is cut off get new sessions at once. */
export const withoutWait = (settings: Settings): Settings => ({
  ...settings,
  cluster: { ...settings.cluster, waitAfterCrash: false }
})

/** A node can then leave while another one is absent, whose replica it would otherwise hold. */
export const withoutReplicas = (settings: Settings): Settings => ({
  ...settings,
  cluster: { ...settings.cluster, replicatesStore: false }
})

export class ClusteredBroker {
  readonly name: string
  readonly broker: Broker
  readonly folder: string
  readonly scope: Scope.Closeable
  readonly clients: Array<TestClient> = []

  constructor(name: string, broker: Broker, folder: string, scope: Scope.Closeable) {
    this.name = name
    this.broker = broker
    this.folder = folder
    this.scope = scope
  }

  get remote(): ClusterRoutes {
    const { remote } = this.broker.services.router
    if (!(remote instanceof ClusterRoutes)) throw new Error("no cluster")
    return remote
  }

  async connect(version: Version, options: ConnectOptions = {}): Promise<TestClient> {
    const client = await TestClient.open(this.broker.addresses[0]?.port ?? 0, version)
    this.clients.push(client)
    // A busy machine can stall this process. A node then takes the next CONNECT for an old one, and may refuse it.
    const { reconciler } = this.broker.services.cluster
    await until("the node has read its old input", () => (reconciler?.resync.inputAgeMillis ?? 0) === 0)
    return client.connect(options)
  }

  durable(clientId: string, options: ConnectOptions = {}): Promise<TestClient> {
    return this.connect(5, { clientId, clean: false, ...options, properties: { sessionExpiryInterval: 1000 } })
  }

  end(): Promise<void> {
    for (const client of this.clients) client.drop()
    return Effect.runPromise(Scope.close(this.scope, Exit.void))
  }
}

export class BrokerCluster {
  readonly nodes = new Map<string, ClusteredBroker>()
  private readonly directory = mkdtempSync(join(tmpdir(), "emqttd-nodes-"))
  private readonly folders = new Map<string, string>()
  private readonly change: (settings: Settings) => Settings | LoadedSettings
  private serial = 0

  constructor(change: (settings: Settings) => Settings | LoadedSettings = (same) => same) {
    this.change = change
  }

  /** Returns when the nodes have links to all running nodes and know their routes. */
  async start(...names: ReadonlyArray<string>): Promise<ReadonlyArray<ClusteredBroker>> {
    const started = await Promise.all(names.map((name) => this.startOne(name)))
    await this.settled()
    return started
  }

  async startOne(name: string, versions = versionsSpoken): Promise<ClusteredBroker> {
    const folder = this.folders.get(name) ?? this.newFolder()
    this.folders.set(name, folder)
    const scope = Scope.makeUnsafe()
    const settings = this.change({
      ...defaultSettings,
      log: { ...defaultSettings.log, level: "error" },
      http: { ...defaultSettings.http, enabled: false },
      node: { ...defaultSettings.node, dataDir: folder, name },
      admin: { ...defaultSettings.admin, socket: "" },
      listeners: defaultSettings.listeners.map((listener) => ({ ...listener, address: "127.0.0.1", port: 0 })),
      cluster: {
        ...defaultSettings.cluster,
        listen: this.addressOf(name),
        peers: ["a", "b", "c"].map((peer) => this.addressOf(peer)),
        maxBackoffMillis: 200,
        suspicionTimeoutMillis: 500,
        probeIntervalMillis: 200,
        probeTimeoutMillis: 100,
        forwardTimeoutMillis: 1_000
      }
    })
    const broker = await Effect.runPromise(
      Broker.start(settings).pipe(
        Effect.provideService(Scope.Scope, scope),
        Effect.provideService(SpokenVersions, versions),
        Effect.provide(Logger.layer([]))
      )
    )
    const node = new ClusteredBroker(name, broker, folder, scope)
    this.nodes.set(name, node)
    return node
  }

  /** The next start of the node uses the files of its store as they are now. */
  async kill(name: string): Promise<void> {
    const node = this.nodes.get(name)
    if (node === undefined) throw new Error(`no node ${name}`)
    const copy = this.newFolder()
    for (const file of files) {
      if (existsSync(join(node.folder, file))) copyFileSync(join(node.folder, file), join(copy, file))
    }
    const replicas = join(node.folder, "replicas")
    const isData = (file: string) => !/(-shm|\.lock)$/.test(file) && existsSync(file)
    if (existsSync(replicas)) cpSync(replicas, join(copy, "replicas"), { recursive: true, filter: isData })
    this.folders.set(name, copy)
    this.nodes.delete(name)
    await node.end()
  }

  /** All nodes that are there have an equal copy of each one's routes. */
  async settled(): Promise<void> {
    const nodes = [...this.nodes.values()]
    await until("equal routes", () =>
      nodes.every((of) => {
        of.remote.routes.flush()
        const own = JSON.stringify(of.remote.routes.digestOf(of.name))
        return nodes.every((node) =>
          node.broker.services.router !== undefined && JSON.stringify(node.remote.routes.digestOf(of.name)) === own &&
          (node === of || node.remote.isUp(node.remote.routes.numberOf(of.name)))
        )
      }))
  }

  /** Cuts the link between these two nodes. Returns the function that heals it. */
  async part(one: string, other: string): Promise<() => Promise<void>> {
    const ends = [[one, other], [other, one]].map(([name = "", peer = ""]) => {
      const links = this.nodes.get(name)?.broker.clusteredNode?.links
      if (links === undefined) throw new Error(`no node ${name}`)
      const { admits } = links.options
      links.options.admits = (stranger, version) => stranger === peer ? Refusal.Full : admits(stranger, version)
      return { links, peer, admits }
    })
    for (const { links, peer } of ends) links.drop(peer, "parted")
    const linked = () => ends.some(({ links, peer }) => links.peers.has(peer))
    await until(`${one} and ${other} have no link`, () => !linked())
    return async () => {
      for (const { admits, links } of ends) links.options.admits = admits
      await until(`${one} and ${other} have a link`, linked)
    }
  }

  /** Until this node counts that one as dead, or not. */
  async sees(name: string, other: string, up: boolean): Promise<void> {
    const remote = this.nodes.get(name)?.remote
    await until(`${name} sees ${other}`, () => remote?.isUp(remote.routes.numberOf(other)) === up)
  }

  async stop(): Promise<void> {
    await Promise.all([...this.nodes.values()].map((node) => node.end()))
    rmSync(this.directory, { recursive: true, force: true })
  }

  private addressOf(name: string): string {
    return `unix:${join(this.directory, `${name}.sock`)}`
  }

  private newFolder(): string {
    const folder = join(this.directory, String(++this.serial))
    mkdirSync(folder)
    return folder
  }
}

export const until = async (what: string, holds: () => boolean): Promise<void> => {
  const began = performance.now()
  while (!holds()) {
    if (performance.now() - began > patienceMillis) throw new Error(`waited in vain: ${what}`)
    await new Promise((resume) => setTimeout(resume, 1))
  }
}
