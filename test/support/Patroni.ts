// Runs two PostgreSQL servers under Debian's Patroni: a primary and a synchronous standby. A third process has the
// deciding vote, and HAProxy leads to whichever server is the primary. Everything listens on loopback.
import { type ChildProcess, spawn, spawnSync } from "node:child_process"
import * as fs from "node:fs"
import * as path from "node:path"
import { eventually } from "./eventually.ts"
import { freePort } from "./freePort.ts"
import { HaProxy, missingHaProxy } from "./HaProxy.ts"
import { folderForPostgres, missingPostgres, postgresBinaries, postmasterIn, unprivileged } from "./PostgresServer.ts"
import { childrenOf, ended, programAt } from "./serverProcess.ts"

const isInstalled = programAt("patroni") !== undefined &&
  spawnSync("/usr/bin/python3", ["-c", "import pysyncobj"]).status === 0

/** The reason to skip the tests, if Patroni cannot be run. */
export const missingPatroni = missingPostgres ?? missingHaProxy ??
  (isInstalled ? undefined : "Patroni is missing: apt-get install patroni python3-pysyncobj")

interface Member {
  readonly name: string
  readonly port: number
  readonly httpPort: number
  readonly votePort: number
}

/** These times are in seconds. Patroni's defaults would make a failover take half a minute. */
const times = { ttl: 6, loop_wait: 1, retry_timeout: 2 }

export class Patroni {
  private readonly directory = folderForPostgres()
  private readonly processes = new Map<string, ChildProcess>()
  private readonly members: ReadonlyArray<Member>
  private readonly proxy: HaProxy

  private constructor(members: ReadonlyArray<Member>, proxy: HaProxy) {
    this.members = members
    this.proxy = proxy
  }

  /** Returns when the standby is synchronous. */
  static async start(): Promise<Patroni> {
    const members: Array<Member> = []
    for (const name of ["east", "west"]) {
      const port = await freePort(3)
      members.push({ name, port, httpPort: port + 1, votePort: port + 2 })
    }
    const proxy = await HaProxy.start({
      check: "/primary",
      options: "on-marked-down shutdown-sessions",
      servers: members
    })
    const patroni = new Patroni(members, proxy)
    await patroni.begin(await freePort()).catch(async (error) => {
      await patroni.stop()
      throw error
    })
    return patroni
  }

  url(schema: string): string {
    return `postgres://emqttd@127.0.0.1:${this.proxy.port}/postgres?schema=${schema}`
  }

  /** Kills the primary with its Patroni, like the loss of its machine. Returns its name. */
  async killPrimary(): Promise<string> {
    const [name] = await this.proxy.serversUp()
    if (name === undefined) throw new Error("Patroni has no primary")
    await this.kill(name)
    return name
  }

  promotedAfter(former: string): Promise<void> {
    return eventually(
      "the standby is promoted",
      async () => (await this.proxy.serversUp()).some((one) => one !== former)
    )
  }

  async stop(): Promise<void> {
    for (const name of [...this.processes.keys()]) await this.kill(name)
    await this.proxy.stop()
    fs.rmSync(this.directory, { recursive: true, force: true })
  }

  private async begin(witnessPort: number): Promise<void> {
    const voters = [witnessPort, ...this.members.map(({ votePort }) => votePort)]
    const raftAt = (own: number) => ({
      self_addr: `127.0.0.1:${own}`,
      partner_addrs: voters.filter((port) => port !== own).map((port) => `127.0.0.1:${port}`)
    })
    this.run("patroni_raft_controller", "witness", { raft: raftAt(witnessPort) })
    for (const member of this.members) {
      this.run("patroni", member.name, { ...this.settingsOf(member), raft: raftAt(member.votePort) })
    }
    const isSynchronous = ({ httpPort }: Member) =>
      fetch(`http://127.0.0.1:${httpPort}/synchronous`, { method: "HEAD" }).then(({ ok }) => ok, () => false)
    await eventually("the standby is synchronous", async () => {
      const responses = await Promise.all(this.members.map(isSynchronous))
      return responses.includes(true) && (await this.proxy.serversUp()).length === 1
    })
  }

  private settingsOf({ httpPort, name, port }: Member): object {
    const at = (own: number) => ({ listen: `127.0.0.1:${own}`, connect_address: `127.0.0.1:${own}` })
    return {
      scope: "test",
      name,
      restapi: at(httpPort),
      watchdog: { mode: "off" },
      bootstrap: {
        dcs: { ...times, synchronous_mode: true },
        initdb: [{ encoding: "UTF8" }, { auth: "trust" }, "no-sync"]
      },
      postgresql: {
        ...at(port),
        bin_dir: postgresBinaries,
        data_dir: path.join(this.directory, name),
        pgpass: path.join(this.directory, `${name}.pgpass`),
        authentication: { superuser: { username: "emqttd" }, replication: { username: "replicator" } },
        basebackup: [{ checkpoint: "fast" }, "no-sync"],
        // Only processes are killed, so nothing has to reach the disk.
        parameters: { unix_socket_directories: "", fsync: "off" }
      }
    }
  }

  /** JSON is YAML too. */
  private run(program: string, name: string, settings: object): void {
    const file = path.join(this.directory, `${name}.yml`)
    fs.writeFileSync(file, JSON.stringify(settings), { mode: 0o644 })
    const log = fs.openSync(path.join(this.directory, `${name}.log`), "w")
    const [command = "", ...args] = [...unprivileged, programAt(program) ?? program, file]
    this.processes.set(name, spawn(command, args, { cwd: this.directory, stdio: ["ignore", log, log] }))
    fs.closeSync(log)
  }

  private async kill(name: string): Promise<void> {
    await ended(this.processes.get(name), "SIGKILL")
    this.processes.delete(name)
    const data = path.join(this.directory, name)
    if (!fs.existsSync(path.join(data, "postmaster.pid"))) return
    const postmaster = postmasterIn(data)
    // A stopped server neither starts processes nor removes those that have ended, so all these ids stay valid.
    process.kill(postmaster, "SIGSTOP")
    for (const pid of [...childrenOf(postmaster), postmaster]) process.kill(pid, "SIGKILL")
  }
}
