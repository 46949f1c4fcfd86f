// One node on a machine of its own: a small disk that can fill up, and a power supply that can fail.
// A power cut drops unsynced writes of the stores. The other files of the data directory keep theirs.
import * as fs from "node:fs"
import * as path from "node:path"
import { tryOr } from "../../../src/base/std/errors.ts"
import { Service } from "../../cluster/failover/Service.ts"
import { RecordedDisk, someSectors } from "../crash/RecordedDisk.ts"
import { withBunDefaults } from "../../support/brokerCommand.ts"
import { freePort } from "../../support/freePort.ts"
import { childrenOf } from "../../support/serverProcess.ts"
import { SmallDisk } from "../../support/SmallDisk.ts"

/** A node holds a replica only if 512 MiB for each of its workers stay free. */
const diskBytesOfWorker = 800 * 1024 * 1024

export class Machine {
  readonly name: string
  readonly node: Service
  readonly disk: SmallDisk
  readonly tlsPort: number
  /** The names of the node or its workers in the cluster. */
  readonly members: ReadonlyArray<string>
  private readonly recorder: RecordedDisk
  /** What the operator has added to the config file. */
  private tables = ""

  private constructor(name: string, workers: number, port: number, scratch: string) {
    this.name = name
    this.disk = new SmallDisk(workers * diskBytesOfWorker)
    this.node = new Service(this.disk.directory, name, port + 1)
    this.tlsPort = port
    this.members = Array.from({ length: workers }, (_, at) => workers === 1 ? `${name}@test` : `${name}-${at + 1}@test`)
    this.recorder = new RecordedDisk(this.node.data, scratch)
  }

  static async make(name: string, workers: number, folder: string): Promise<Machine> {
    return new Machine(name, workers, await freePort(3 + workers), fs.mkdtempSync(path.join(folder, `${name}-`)))
  }

  get dashboard(): string {
    return `http://127.0.0.1:${this.node.httpPort}`
  }

  /** Without `executable`, it runs this release. */
  start(cluster: ReadonlyArray<Machine>, executable?: string): void {
    this.recorder.begin()
    this.recorder.pause()
    const environment = { ...this.recorder.environment, EMQTTD_NODE__WORKERS: `${this.members.length}` }
    this.node.start(
      { environment, within: withBunDefaults, ...executable === undefined ? {} : { executable } },
      cluster.map(({ node }) => node),
      `[listeners.mtls]\naddress = "127.0.0.1"\nport = ${this.tlsPort}\nproxy_protocol = true\n${this.tables}`
    )
  }

  /** Adds to the config file, and reloads it. */
  async configure(tables: string): Promise<void> {
    this.tables += tables
    fs.appendFileSync(`${this.node.data}.toml`, tables)
    await this.node.ctl("reload")
  }

  /** The power of these machines fails together, when one of them is in the middle of its writes. */
  static async cutPower(machines: ReadonlyArray<Machine>, random: (below: number) => number): Promise<void> {
    for (const { recorder } of machines) await recorder.whileHalted(() => recorder.begin())
    const running = machines.map(({ node, recorder }) => {
      const broker = node.processes.at(-1)!
      const ids = [broker.pid, ...childrenOf(broker.pid)]
      node.isWanted = false
      recorder.killAt(200 + random(500), ids)
      return { ended: broker.ended, ids, recorder }
    })
    const first = await Promise.race(running.map((one) => one.ended.then(() => one)))
    await Promise.all(running.map(async (one) => {
      if (one !== first) await one.recorder.whileHalted(() => killAll(one.ids))
      await one.ended
    }))
    for (const { recorder } of machines) recorder.cutPower(someSectors(random))
  }

  async loseDisk(): Promise<void> {
    await this.kill()
    for (const name of fs.readdirSync(this.node.data)) fs.rmSync(path.join(this.node.data, name), { recursive: true })
  }

  async remove(): Promise<void> {
    await this.kill()
    this.disk.remove()
  }

  private async kill(): Promise<void> {
    const broker = this.node.processes.at(-1)
    if (broker !== undefined && this.node.isWanted) {
      this.node.isWanted = false
      killAll([broker.pid, ...tryOr(() => childrenOf(broker.pid), [])])
    }
    await this.node.stop("SIGKILL")
  }
}

/** Some of the processes may have ended already. */
const killAll = (ids: ReadonlyArray<number>): void => {
  for (const id of ids) tryOr(() => process.kill(id, "SIGKILL"), false)
}
