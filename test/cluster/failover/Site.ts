// One run: three nodes behind HAProxy, their clients, a bridge and message rules. It has the steps of an operator and
// the faults, and gives the verdict. The seed decides the choices of the test, but not the timing of the processes.
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { setTimeout as delay } from "node:timers/promises"
import { seeded } from "../../base/otp/turns.ts"
import { run } from "../../cli/EmqttdProcess.ts"
import { eventually } from "../../support/eventually.ts"
import { freePort } from "../../support/freePort.ts"
import { HaProxy } from "../../support/HaProxy.ts"
import { Fleet } from "./Fleet.ts"
import { Outside } from "./Outside.ts"
import type { Sent } from "./Sender.ts"
import { Service, type Setup } from "./Service.ts"
import { type Lag, messageFinder, type Verdict, verify, withoutLag } from "./verify.ts"

export interface Outcome extends Verdict {
  readonly withoutSession: ReadonlyArray<string>
  readonly crashes: ReadonlyArray<string>
  /** The lines that raise `session_replaced`. */
  readonly replaced: ReadonlyArray<string>
}

interface SiteParts {
  readonly directory: string
  readonly nodes: ReadonlyArray<Service>
  readonly proxy: HaProxy
  readonly outside: Outside
  readonly hasAllKinds: boolean
}

/** Messages count as lost if none of the missing ones has come for this time. */
const patienceMillis = 20_000

export class Site {
  readonly nodes: ReadonlyArray<Service>
  readonly fleet: Fleet
  /** Set if the database has lost commits. */
  lag: Lag | undefined
  private readonly directory: string
  private readonly proxy: HaProxy
  private readonly outside: Outside
  private readonly tables: string
  private readonly random: (below: number) => number
  /** The times at which a node was killed or frozen. */
  private readonly failures: Array<number> = []
  /** True if the queue of the bridge has waited in the store of a dead node, while newer messages passed it. */
  private wasBridgeCut = false
  private readonly notes: Array<string> = []
  private readonly events: Array<string> = []

  private constructor(seed: number, parts: SiteParts) {
    this.directory = parts.directory
    this.nodes = parts.nodes
    this.outside = parts.outside
    this.proxy = parts.proxy
    this.random = seeded(seed)
    const { hasAllKinds } = parts
    const ofAllKinds = `[delayed]\nenabled = true\n[streams.all]\nfilters = ["+/all"]\n`
    this.tables = `[queue]\ncapacity = 1000000\n${hasAllKinds ? ofAllKinds : ""}${this.outside.tables}\n`
    const tell = (event: string) => this.tell(event)
    this.fleet = new Fleet({
      cluster: this.proxy.port,
      remoteBroker: this.outside.remotePort,
      random: seeded(~seed),
      tell,
      hasAllKinds
    })
  }

  static async make(seed: number, hasAllKinds: boolean): Promise<Site> {
    const directory = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-failover-"))
    const nodes: Array<Service> = []
    for (const name of ["a", "b", "c"]) nodes.push(new Service(directory, name, await freePort(3)))
    const proxy = await HaProxy.start({ check: "/readyz", options: "send-proxy-v2", servers: nodes })
    return new Site(seed, { directory, nodes, proxy, hasAllKinds, outside: await Outside.start() })
  }

  /** Starts all nodes and clients. The nappers have begun to move when this returns. */
  async begin(setup: Setup): Promise<void> {
    for (const node of this.nodes) this.start(node, setup)
    await this.healthy()
    await this.fleet.begin()
    await delay(1_000 + this.random(1_000))
  }

  // --- the operator ------------------------------------------------------------------------------------------------

  /** Restarts each node in turn with this setup. The sleepers wake while a node is down. */
  async roll(setup: Setup, { afterEach = async () => {} } = {}): Promise<void> {
    const first = this.random(this.nodes.length)
    for (const node of [...this.nodes.slice(first), ...this.nodes.slice(0, first)]) {
      this.fleet.sleep()
      this.tell(`STEP ${node.name} stops`)
      await node.stop("SIGTERM")
      await this.fleet.wake()
      this.start(node, setup)
      await this.healthy()
      await this.fleet.served()
      await afterEach()
    }
  }

  /** Moves the store of the node to the database of this setup. A start is killed at each of these log lines. */
  async move(node: Service, setup: Setup, kills: ReadonlyArray<RegExp>): Promise<void> {
    node.configure(setup, this.nodes, this.tables)
    // The command refuses until the version of the new cluster has risen.
    await eventually("the move is planned", async () => {
      const { code, stderr, stdout } = await run(["store", "move", "--config", `${node.data}.toml`])
      this.tell(`STEP ${node.name} plans its move: ${JSON.stringify(stdout + stderr)}`)
      return code === 0
    })
    this.fleet.sleep()
    await node.stop("SIGTERM")
    const woken = this.fleet.wake()
    for (const moment of kills) {
      this.start(node, setup)
      await node.processes.at(-1)?.told(new RegExp(`${moment.source}|is ready`))
      this.tell(`STEP ${node.name} gets SIGKILL`)
      this.failures.push(performance.now())
      await node.stop("SIGKILL")
    }
    this.start(node, setup)
    await woken
    await this.healthy()
    await this.fleet.served()
  }

  /** Kills the node, and starts it with this setup when `meanwhile` is done. */
  async crash(node: Service, setup: Setup, meanwhile = async () => {}): Promise<void> {
    this.fleet.sleep()
    await this.fleet.served()
    this.tell(`STEP ${node.name} gets SIGKILL`)
    this.failures.push(performance.now())
    this.wasBridgeCut ||= node === this.bridgeNode
    await node.stop("SIGKILL")
    // With SQLite, the sleepers of this node wait for its return.
    const woken = this.fleet.wake()
    await meanwhile()
    this.start(node, setup)
    await woken
    await this.healthy()
    await this.fleet.served()
  }

  /** Waits until all nodes that should run have links to each other, and get clients from the proxy. */
  async healthy(): Promise<void> {
    const running = this.nodes.filter(({ isWanted }) => isWanted)
    await eventually("all nodes are linked and ready", async () => {
      const [crash] = this.nodes.flatMap(({ crashes }) => crashes)
      if (crash !== undefined) throw new Error(crash)
      const up = await this.proxy.serversUp()
      return running.every((node) => up.includes(node.name) && running.every((to) => to === node || node.hasLinkTo(to)))
    })
    this.tell("STEP the cluster is healthy")
  }

  // --- faults ------------------------------------------------------------------------------------------------------

  get bridgeNode(): Service {
    const named = [...this.nodes[0]?.log.matchAll(/"bridge: a node runs it".* node=(\w+)@/g) ?? []].at(-1)?.[1]
    const node = this.nodes.find(({ name }) => name === named)
    if (node === undefined) throw new Error("no node runs the bridge")
    return node
  }

  /** The sleepers fall asleep before the fault, and wake right after it. `together` is a second fault. */
  async fail(node: Service, signal: "SIGKILL" | "SIGSTOP", together = async () => {}): Promise<void> {
    this.fleet.sleep()
    await this.fleet.served()
    this.tell(`STEP ${node.name} gets ${signal}`)
    this.failures.push(performance.now())
    await Promise.all([signal === "SIGKILL" ? node.stop(signal) : node.signal(signal), together()])
    await this.fleet.wake()
  }

  thaw(node: Service): void {
    this.tell(`STEP ${node.name} thaws`)
    node.signal("SIGCONT")
  }

  /** Waits until another node has logged this about the node. */
  noticed(node: Service, message: string): Promise<void> {
    return eventually(message, () => this.nodes.some((other) => other.count(message, `node=${node.name}@`) > 0))
  }

  // --- the end -----------------------------------------------------------------------------------------------------

  async outcome(patience = patienceMillis): Promise<Outcome> {
    this.tell("STEP the clients settle")
    await this.fleet.settle()
    let verdict = this.verdict()
    for (let progressAt = performance.now(); verdict.lost.length > 0 && performance.now() - progressAt < patience;) {
      const missing = verdict.lost.length
      await delay(200)
      verdict = this.verdict()
      if (verdict.lost.length < missing) progressAt = performance.now()
    }
    const crashes = this.nodes.flatMap(({ crashes }) => crashes)
    const replaced = this.nodes.flatMap(({ logLines }) => logLines)
      .filter((line) => /the client has a newer session|client gets a new session/.test(line))
    return { ...verdict, withoutSession: this.fleet.withoutSession, crashes, replaced }
  }

  /** The acknowledged messages that a receiver lacks, whether they are excused or not. */
  get missing(): ReadonlyArray<Sent> {
    const messageOf = messageFinder(this.fleet.sent)
    return [...new Set(this.findings().lost.flatMap((finding) => messageOf(finding) ?? []))]
  }

  get summary(): string {
    const acknowledged = this.fleet.sent.filter(({ isAcknowledged }) => isAcknowledged).length
    const excused = this.fleet.receivers(this.interruptions).filter(({ keepsOrder }) => !keepsOrder).length
    const counts = `${acknowledged} messages acknowledged, ${excused} receivers without a promise of order`
    return [...this.notes, counts].join(", ")
  }

  /** Adds a measurement to the summary. */
  note(text: string): void {
    this.notes.push(text)
    this.tell(`STEP ${text}`)
  }

  tell(event: string): void {
    this.events.push(`ts=${new Date().toISOString()} ${event}`)
  }

  /** Writes the events of the clients and the logs of the nodes, in the order of their times. */
  writeLog(file: string, findings: object): void {
    fs.mkdirSync(path.dirname(file), { recursive: true })
    const lines = [...this.events, ...this.nodes.flatMap(({ logLines }) => logLines)]
    fs.writeFileSync(file, [...lines.sort(), JSON.stringify(findings, null, 1)].join("\n"))
  }

  async close(): Promise<void> {
    this.fleet.close()
    await Promise.all([...this.nodes.map((node) => node.stop("SIGKILL")), this.proxy.stop(), this.outside.stop()])
    fs.rmSync(this.directory, { recursive: true, force: true })
  }

  private get interruptions(): ReadonlyArray<number> {
    return [...this.failures, ...this.nodes.flatMap(({ formerGiveBacks }) => formerGiveBacks)]
  }

  private start(node: Service, setup: Setup): void {
    this.tell(`STEP ${node.name} starts`)
    node.start(setup, this.nodes, this.tables)
  }

  private verdict(): Verdict {
    return this.lag === undefined ? this.findings() : withoutLag(this.findings(), this.fleet.sent, this.lag)
  }

  /** A sink may get a result twice. Each node writes a file of its own, so the files have no common order. */
  private findings(): Verdict {
    const sink = { wants: () => true, qos: 1 } as const
    const files = this.outside.written(this.nodes.map(({ data }) => data))
    return verify(this.fleet.sent, this.fleet.early, [
      ...this.fleet.receivers(this.interruptions)
        .map((one) => this.wasBridgeCut && one.name === "at-peer" ? { ...one, keepsOrder: false } : one),
      { ...sink, name: "web service", payloads: this.outside.posted, keepsOrder: true },
      { ...sink, name: "files", payloads: files, keepsOrder: false }
    ])
  }
}
