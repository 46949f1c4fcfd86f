// Real nodes behind HAProxy, with devices and a webhook. After each event it compares health and notifications with the
// table "Events and their alerts" in docs/reference/cluster.md.
// Invariant: a further notification is accepted only if its cause has measurably lasted for the delay of its kind.
import { assert } from "@effect/vitest"
import mqtt, { type MqttClient } from "mqtt"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { alertKinds } from "../../../src/app/alertKinds.ts"
import type { AlertRow } from "../../../src/metrics/AlertRow.ts"
import { runInProcess } from "../../cli/runInProcess.ts"
import type { openInbox } from "../../features/alerts/channels/Inbox.ts"
import { projectRoot } from "../../support/brokerCommand.ts"
import { eventually } from "../../support/eventually.ts"
import { freePort } from "../../support/freePort.ts"
import { HaProxy } from "../../support/HaProxy.ts"
import { Service, type Setup } from "../failover/Service.ts"

export type Mode = "gossip" | "database"
type Inbox = Awaited<ReturnType<typeof openInbox>>

const page = fs.readFileSync(path.join(projectRoot, "docs/reference/cluster.md"), "utf8")
const [, section = ""] = /## Events and their alerts\n([^]*?)\n## /.exec(page) ?? []
const rows = section.split("\n").filter((line) => line.startsWith("| ")).slice(1)

/** An empty cell means that the event does not exist in this mode. */
export const table = new Map(rows.map((line) => {
  const [, event = "", gossip = "", database = ""] = line.split("|").map((cell) => cell.trim())
  return [event, { gossip, database }]
}))

const patience = { patienceMillis: 240_000, pauseMillis: 250 }
const keyOf = ({ kind, subject }: AlertRow) => `${kind} ${subject}`

export class Life {
  readonly nodes: ReadonlyArray<Service>
  readonly proxy: HaProxy
  readonly directory: string
  setup: Setup
  /** Further settings of all nodes. */
  tables = ""
  private readonly mode: Mode
  private readonly inbox: Inbox
  private readonly devices: Array<MqttClient> = []
  /** How long the cause of a kind has lasted during this event, in ms. */
  private readonly lasted = new Map<string, number>()
  private readonly allowed = new Set<string>()
  private seen = 0

  private constructor(mode: Mode, setup: Setup, parts: Pick<Life, "directory" | "nodes" | "proxy"> & { inbox: Inbox }) {
    this.mode = mode
    this.setup = setup
    this.inbox = parts.inbox
    this.directory = parts.directory
    this.nodes = parts.nodes
    this.proxy = parts.proxy
  }

  /** The fourth node is a spare. */
  static async make(mode: Mode, setup: Setup, inbox: Inbox): Promise<Life> {
    const directory = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-life-"))
    const nodes: Array<Service> = []
    for (const name of ["a", "b", "c", "d"]) nodes.push(new Service(directory, name, await freePort(3)))
    const proxy = await HaProxy.start({ check: "/readyz", options: "send-proxy-v2", servers: nodes })
    return new Life(mode, setup, { directory, inbox, nodes, proxy })
  }

  async begin(): Promise<void> {
    await this.start(...this.nodes.slice(0, 3))
    for (let index = 0; index < 6; index++) await this.addDevice(`meter-${index}`)
    // A channel may have heard of a node that was slow to start.
    await this.settle()
    this.seen = this.inbox.received.length
  }

  get running(): ReadonlyArray<Service> {
    return this.nodes.filter(({ isWanted }) => isWanted)
  }

  async start(...nodes: ReadonlyArray<Service>): Promise<void> {
    // A busy machine must neither cut a link nor refuse a client.
    const tables = `suspicion_timeout = "15s"\n[overload]\nmax_event_loop_lag = "60s"\n` +
      `[channels.ops]\ntype = "webhook"\nurl = "${this.inbox.url}"\n${this.tables}`
    for (const node of nodes) node.start(this.setup, this.nodes.slice(0, 3), tables)
    await this.linked()
  }

  async linked(): Promise<void> {
    await eventually("all nodes are linked and ready", async () => {
      assert.isEmpty(this.nodes.flatMap(({ crashes }) => crashes))
      const { running } = this
      const up = await this.proxy.serversUp()
      return running.every((node) => up.includes(node.name) && running.every((to) => to === node || node.hasLinkTo(to)))
    }, patience)
  }

  /** Runs a short absence of a node, and notes how short it was. */
  async briefly(kind: string, absence: () => Promise<unknown>): Promise<void> {
    const began = performance.now()
    await absence()
    this.note(kind, performance.now() - began)
  }

  /** The test itself causes these kinds, apart from the events. */
  allow(...kinds: ReadonlyArray<string>): void {
    for (const kind of kinds) this.allowed.add(kind)
  }

  async addDevice(clientId: string): Promise<MqttClient> {
    const device = mqtt.connect(`mqtt://127.0.0.1:${this.proxy.port}`, {
      clientId,
      clean: false,
      keepalive: 0,
      reconnectPeriod: 500,
      reconnectOnConnackError: true
    })
    let lostAt: number | undefined
    // It tries again after each error.
    device.on("error", () => {}).on("close", () => lostAt ??= performance.now()).on("connect", () => {
      this.note("clients_locked_out", performance.now() - (lostAt ?? Infinity))
      lostAt = undefined
    })
    this.devices.push(device)
    await eventually(`${clientId} is connected`, () => device.connected, patience)
    await device.subscribeAsync(`to/${clientId}`, { qos: 1 })
    return device
  }

  async ctl({ data }: Service, ...args: ReadonlyArray<string>) {
    const { stderr, stdout } = await runInProcess(["ctl", ...args, "--json", "--data", data])
    return stdout === "" ? assert.fail(stderr) : JSON.parse(stdout)
  }

  async alertsOf(node: Service): Promise<ReadonlyArray<AlertRow>> {
    const { alerts }: { alerts: ReadonlyArray<AlertRow> } = await this.ctl(node, "alerts", "list")
    return alerts.filter(({ kind, severity }) => severity !== "info" && !this.allowed.has(kind))
  }

  async expect(event: string): Promise<void> {
    const cell = table.get(event)?.[this.mode] || assert.fail(`the table has no cell for "${event}"`)
    const [, health, names = "", late] = /^(\w+)(?:: (.*?)( after 10 min)?$)?/.exec(cell) ?? []
    const kinds = Array.from(names.matchAll(/`(\w+)`/g), ([, kind = ""]) => kind)
    const wanted = late === undefined ? kinds : []
    const told = () => this.inbox.received.slice(this.seen).flatMap(({ began }) => began.map(({ kind }) => kind))
    await this.served()
    await this.until(`${event}: ${cell}`, async () => {
      const active = await this.active()
      const severities = active.map(({ severity }) => severity)
      const found = severities.includes("critical") ? "failing" : severities.length > 0 ? "degraded" : "ok"
      return found === health && kinds.every((kind) => active.some((row) => row.kind === kind)) &&
        wanted.every((kind) => told().includes(kind))
    })
    await this.settle()
    const isDue = (kind: string) =>
      this.allowed.has(kind) || (this.lasted.get(kind) ?? -1) >= (alertKinds.get(kind)?.delayMillis ?? 0)
    assert.sameMembers([...new Set(told())].filter((kind) => wanted.includes(kind) || !isDue(kind)), wanted, event)
    const active = await this.active()
    const ended = this.inbox.received.slice(this.seen).flatMap(({ ended }) => ended.map(keyOf))
    assert.isEmpty(active.map(keyOf).filter((key) => ended.includes(key)), `${event}: an end was told too early`)
    assert.strictEqual(active.length === 0, health === "ok", `${event}: ${active.map(keyOf)}`)
    this.lasted.clear()
    const [first] = this.running
    if (first !== undefined && active.some((row) => row.needs_acknowledgement)) {
      await first.ctl("alerts", "acknowledge", "--all")
      await this.settle()
    }
    this.seen = this.inbox.received.length
  }

  served(): Promise<void> {
    return this.until("all devices are back", () => this.devices.every((one) => one.connected || one.disconnecting))
  }

  async close(): Promise<void> {
    for (const device of this.devices) device.end(true)
    await Promise.all([...this.nodes.map((node) => node.stop("SIGKILL")), this.proxy.stop()])
    fs.rmSync(this.directory, { recursive: true, force: true })
  }

  private note(kind: string, millis: number): void {
    // A node sees the end of a cause a moment after the test.
    this.lasted.set(kind, Math.max(this.lasted.get(kind) ?? 0, millis + 2_000))
  }

  private async active(): Promise<ReadonlyArray<AlertRow>> {
    const all: Array<AlertRow> = []
    for (const node of this.running) all.push(...await this.alertsOf(node))
    return all
  }

  /** Waits until the webhook has the active alerts and no others. Only `member_stopped` takes too long for that. */
  private settle(): Promise<void> {
    return this.until("the webhook is up to date", async () => {
      const open = new Set<string>()
      for (const { began, ended } of this.inbox.received) {
        for (const row of ended) open.delete(keyOf(row))
        for (const row of began) if (!this.allowed.has(row.kind)) open.add(keyOf(row))
      }
      const active = new Set((await this.active()).filter(({ kind }) => kind !== "member_stopped").map(keyOf))
      return open.symmetricDifference(active).size === 0
    })
  }

  private async until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
    await eventually(what, holds, { ...patience, pauseMillis: 1_000 }).catch(async (error: Error) => {
      const active = (await this.active()).map((row) => `${row.node}: ${keyOf(row)}: ${row.message}`)
      assert.fail([error.message, ...active, ...this.inbox.lines()].join("\n"))
    })
  }
}
