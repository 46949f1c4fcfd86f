// Three machines behind HAProxy, as their operator sees them. The third has two workers. All have the default store:
// SQLite, with gossip.
import type { ClusterStatus } from "../../../src/manage/cluster/api.ts"
import type { AlertRow } from "../../../src/metrics/AlertRow.ts"
import { HaProxy } from "../../support/HaProxy.ts"
import type { Diary } from "./Diary.ts"
import { Machine } from "./Machine.ts"

export class Cluster {
  readonly machines: ReadonlyArray<Machine>
  /** The load balancers for clients with a password, and for those with a certificate. */
  readonly plain: HaProxy
  readonly tls: HaProxy
  private readonly diary: Diary
  private commands = 0

  private constructor(machines: ReadonlyArray<Machine>, plain: HaProxy, tls: HaProxy, diary: Diary) {
    this.machines = machines
    this.plain = plain
    this.tls = tls
    this.diary = diary
  }

  static async make(folder: string, diary: Diary): Promise<Cluster> {
    const machines: Array<Machine> = []
    for (const name of ["a", "b", "c"]) machines.push(await Machine.make(name, name === "c" ? 2 : 1, folder))
    const balancer = (portOf: (machine: Machine) => number) =>
      HaProxy.start({
        check: "/readyz",
        options: "send-proxy-v2",
        servers: machines.map((one) => ({ name: one.name, port: portOf(one), httpPort: one.node.httpPort }))
      })
    return new Cluster(machines, await balancer(({ node }) => node.port), await balancer((one) => one.tlsPort), diary)
  }

  // --- the operator ------------------------------------------------------------------------------------------------

  /** Each command goes to the next machine that runs. */
  ctl(args: ReadonlyArray<string>, options: { cwd?: string; input?: string } = {}): Promise<string> {
    const running = this.machines.filter(({ node }) => node.isWanted)
    const { name, node } = running[this.commands++ % running.length]!
    this.diary.note(`[${name}] ctl ${args.join(" ")}`)
    return node.ctlWith(options, args)
  }

  async json<A>(args: ReadonlyArray<string>, options: { cwd?: string } = {}): Promise<A> {
    return JSON.parse(await this.ctl([...args, "--json"], options))
  }

  async set(settings: Readonly<Record<string, string | ReadonlyArray<string>>>): Promise<void> {
    await this.ctl(["config", "set", ...Object.entries(settings).map(([key, value]) => `${key}=${value}`)])
  }

  async alerts(): Promise<ReadonlyArray<AlertRow>> {
    return (await this.json<{ alerts: ReadonlyArray<AlertRow> }>(["alerts", "list"])).alerts
  }

  async untilAlert(what: string, isWanted: (alert: AlertRow) => boolean): Promise<AlertRow> {
    let found: AlertRow | undefined
    await this.diary.until(`an alert about ${what}`, async () => {
      const active = await this.alerts()
      found = active.find(isWanted)
      return found !== undefined ? [] : [`active: ${active.map(({ kind, subject }) => `${kind} of ${subject}`)}`]
    }, { pauseMillis: 3_000 })
    return found!
  }

  /** The machine that has the session of a client of the operator. */
  async machineOf(id: string): Promise<Machine> {
    for (const machine of this.machines) {
      if (JSON.parse(await machine.node.ctl("sessions", "list", "--prefix", id, "--json")).total > 0) return machine
    }
    throw new Error(`no node has the session of ${id}`)
  }

  /** Starts the machines that are off, and waits until the cluster is whole. */
  async start(executable?: string): Promise<void> {
    for (const machine of this.machines) if (!machine.node.isWanted) machine.start(this.machines, executable)
    await this.whole()
  }

  /** Waits until each machine gets clients from the load balancer, and has links to all members. */
  async whole(): Promise<void> {
    await this.diary.until("all nodes are ready", async () => {
      const up = await this.plain.serversUp()
      return this.machines.map(({ name }) => name).filter((name) => !up.includes(name))
    })
    for (const { name, node } of this.machines) {
      await this.diary.until(`${name} has all its links`, async () => {
        // The command fails without a majority.
        const printed = await node.ctl("cluster", "status", "--json").catch((error: Error) => error)
        if (printed instanceof Error) return [printed.message]
        const { members }: ClusterStatus = JSON.parse(printed)
        const linked = members.filter(({ link, status }) => status === "alive" && link !== "down")
        return this.machines.flatMap(({ members }) => members).filter((one) => !linked.some(({ name }) => name === one))
      })
    }
  }

  replicated(): Promise<void> {
    return this.diary.until("each store has a current replica", async () => {
      const { members } = await this.json<ClusterStatus>(["cluster", "status"])
      return members.filter(({ replica }) => replica?.state !== "current").map((one) => JSON.stringify(one))
    })
  }

  // --- the end -----------------------------------------------------------------------------------------------------

  get crashes(): ReadonlyArray<string> {
    return this.machines.flatMap(({ node }) => node.crashes)
  }

  get logLines(): ReadonlyArray<string> {
    return this.machines.flatMap(({ node }) => node.logLines)
  }

  async remove(): Promise<void> {
    await Promise.all([...this.machines.map((machine) => machine.remove()), this.plain.stop(), this.tls.stop()])
  }
}
