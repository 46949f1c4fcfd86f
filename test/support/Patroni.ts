// Runs two PostgreSQL servers under Debian's Patroni and etcd, with the settings of docs/guides/high-availability.md.
// Only the addresses and folders differ. Everything listens on loopback.
import { type ChildProcess, execFile, spawn, spawnSync } from "node:child_process"
import * as fs from "node:fs"
import * as path from "node:path"
import { promisify } from "node:util"
import { projectRoot } from "./brokerCommand.ts"
import { eventually } from "./eventually.ts"
import { freePort } from "./freePort.ts"
import { folderForPostgres, missingPostgres, postgresBinaries, postmasterIn, unprivileged } from "./PostgresServer.ts"
import { childrenOf, ended, programAt } from "./serverProcess.ts"

/** Later versions, such as the one for the tests of the Helm chart, lack the API v2. */
const etcd = "/usr/bin/etcd"

const isInstalled = programAt("patroni") !== undefined && fs.existsSync(etcd) &&
  spawnSync("/usr/bin/python3", ["-c", "import etcd"]).status === 0

/** The reason to skip the tests, if Patroni cannot be run. */
export const missingPatroni = missingPostgres ??
  (isInstalled ? undefined : "Patroni is missing: apt-get install patroni etcd-server python3-etcd")

interface Member {
  readonly name: string
  readonly port: number
  readonly httpPort: number
}

/** A server can take minutes to start or to rewind on a busy machine. */
const patiently = { patienceMillis: 180_000, pauseMillis: 100 }

const settingsOfGuide = () => {
  const guide = fs.readFileSync(path.join(projectRoot, "docs/guides/high-availability.md"), "utf8")
  return Bun.YAML.parse(/^# patroni\.yml$[^`]*/m.exec(guide)?.[0] ?? "")
}

export class Patroni {
  private readonly directory = folderForPostgres()
  private readonly processes = new Map<string, ChildProcess>()
  private primary: Member
  private standby: Member
  private readonly hosts: string
  private frozen: ReadonlyArray<number> = []

  private constructor(primary: Member, standby: Member) {
    this.primary = primary
    this.standby = standby
    this.hosts = [primary, standby].map(({ port }) => `127.0.0.1:${port}`).join()
  }

  /** Returns when the standby streams. The primary is the first host of the URL. */
  static async start({ isSynchronous = true } = {}): Promise<Patroni> {
    const port = await freePort(6)
    const patroni = new Patroni(
      { name: "db1", port, httpPort: port + 1 },
      { name: "db2", port: port + 2, httpPort: port + 3 }
    )
    await patroni.begin(port + 4, isSynchronous).catch(async (error) => {
      await patroni.stop()
      throw error
    })
    return patroni
  }

  get url(): string {
    return `postgres://broker:PASSWORD@${this.hosts}/mqtt`
  }

  async switchOver(): Promise<void> {
    const body = JSON.stringify({ leader: this.primary.name, candidate: this.standby.name })
    const headers = { authorization: `Basic ${btoa("patroni:PASSWORD")}` }
    const response = await fetch(`http://127.0.0.1:${this.primary.httpPort}/switchover`, {
      method: "POST",
      body,
      headers
    })
    // 503 means that Patroni has stopped waiting for the result.
    if (!response.ok && response.status !== 503) throw new Error(`switchover: ${await response.text()}`)
  }

  /** Kills the primary with its Patroni, like the loss of its machine. */
  killPrimary(): Promise<void> {
    return this.kill(this.primary.name)
  }

  /** Its kernel still accepts connections, and nothing responds on them. */
  freezePrimary(): void {
    const { name } = this.primary
    this.frozen = [this.processes.get(name)?.pid ?? [], this.stopServer(name)].flat()
    for (const pid of this.frozen) process.kill(pid, "SIGSTOP")
  }

  thaw(): void {
    for (const pid of this.frozen) process.kill(pid, "SIGCONT")
    this.frozen = []
  }

  /** The standby gets all commits so far, and soon afterwards no more. */
  async stopReplication(): Promise<void> {
    const end = await this.ask(this.primary, "SELECT pg_current_wal_flush_lsn()")
    const caughtUp = `SELECT pid FROM pg_stat_replication WHERE flush_lsn >= '${end}'`
    let sender = ""
    await eventually("the standby has caught up", async () => (sender = await this.ask(this.primary, caughtUp)) !== "")
    process.kill(Number(sender), "SIGSTOP")
  }

  /** Waits for the promotion of the standby. Returns the calendar time from which it takes commits, in ms. */
  async promotion(): Promise<number> {
    const ready = /^(\S+) (\S+) UTC \[\d+\] LOG: +database system is ready to accept connections/m
    const find = () => ready.exec(fs.readFileSync(this.logOf(this.standby.name), "utf8"))
    await eventually("the standby is promoted", () => find() !== null, { ...patiently, pauseMillis: 20 })
    const [, day, time] = find() ?? []
    ;[this.primary, this.standby] = [this.standby, this.primary]
    return Date.parse(`${day}T${time}Z`)
  }

  /** Waits until the standby follows the primary. */
  replicating(state: "sync" | "async" = "sync"): Promise<void> {
    const streams = `SELECT 1 FROM pg_stat_replication WHERE state = 'streaming' AND sync_state = '${state}'`
    const isKnown = () => this.passes(this.standby, state === "sync" ? "/synchronous" : "/replica")
    return eventually(
      "the standby streams",
      async () => await isKnown() && await this.ask(this.primary, streams) === "1",
      patiently
    )
  }

  async stop(): Promise<void> {
    for (const name of [...this.processes.keys()]) await this.kill(name)
    fs.rmSync(this.directory, { recursive: true, force: true })
  }

  private async begin(etcdPort: number, isSynchronous: boolean): Promise<void> {
    const [clients, peers] = [etcdPort, etcdPort + 1].map((port) => `http://127.0.0.1:${port}`)
    this.run("etcd", etcd, [
      "--enable-v2",
      "--data-dir=etcd",
      `--listen-client-urls=${clients}`,
      `--advertise-client-urls=${clients}`,
      `--listen-peer-urls=${peers}`,
      `--initial-advertise-peer-urls=${peers}`,
      `--initial-cluster=default=${peers}`
    ])
    const isUp = () => fetch(`${clients}/health`).then(({ ok }) => ok, () => false)
    await eventually("etcd runs", isUp, patiently)
    this.runMember(this.primary, etcdPort, isSynchronous)
    await eventually("the primary runs", () => this.passes(this.primary, "/primary"), patiently)
    this.runMember(this.standby, etcdPort, isSynchronous)
    await this.replicating(isSynchronous ? "sync" : "async")
    await this.ask(this.primary, "CREATE USER broker PASSWORD 'PASSWORD'")
    await this.ask(this.primary, "CREATE DATABASE mqtt OWNER broker")
  }

  private runMember({ httpPort, name, port }: Member, etcdPort: number, isSynchronous: boolean): void {
    const at = (own: number) => ({ listen: `127.0.0.1:${own}`, connect_address: `127.0.0.1:${own}` })
    const { bootstrap, postgresql, restapi, ...rest } = settingsOfGuide()
    const lagging = { synchronous_mode: false, maximum_lag_on_failover: 2 ** 40 }
    const settings = {
      ...rest,
      name,
      restapi: { ...restapi, ...at(httpPort) },
      etcd: { hosts: `127.0.0.1:${etcdPort}` },
      watchdog: { mode: "off" },
      bootstrap: {
        dcs: { ...bootstrap.dcs, ...isSynchronous ? {} : lagging },
        initdb: [...bootstrap.initdb, "no-sync"]
      },
      postgresql: {
        ...postgresql,
        ...at(port),
        bin_dir: postgresBinaries,
        data_dir: path.join(this.directory, name),
        pgpass: path.join(this.directory, `${name}.pgpass`),
        basebackup: [{ checkpoint: "fast" }, "no-sync"],
        // Only processes are killed, so nothing has to reach the disk.
        parameters: { unix_socket_directories: "", fsync: "off", log_timezone: "UTC", lc_messages: "C" }
      }
    }
    // JSON is YAML too.
    const file = path.join(this.directory, `${name}.yml`)
    fs.writeFileSync(file, JSON.stringify(settings), { mode: 0o644 })
    this.run(name, programAt("patroni") ?? "patroni", [file])
  }

  private run(name: string, program: string, options: ReadonlyArray<string>): void {
    const log = fs.openSync(this.logOf(name), "a")
    const [command = "", ...args] = [...unprivileged, program, ...options]
    const env = { PATH: "/usr/bin:/bin", HOME: this.directory, LANG: "C.UTF-8" }
    this.processes.set(name, spawn(command, args, { cwd: this.directory, env, stdio: ["ignore", log, log] }))
    fs.closeSync(log)
  }

  private logOf(name: string): string {
    return path.join(this.directory, `${name}.log`)
  }

  private passes({ httpPort }: Member, check: string): Promise<boolean> {
    return fetch(`http://127.0.0.1:${httpPort}${check}`, { method: "HEAD" }).then(({ ok }) => ok, () => false)
  }

  /** It does not block, because the clients of the test run in this process. */
  private async ask({ port }: Member, sql: string): Promise<string> {
    const url = `postgres://postgres:PASSWORD@127.0.0.1:${port}/postgres`
    const { stdout } = await promisify(execFile)(path.join(postgresBinaries ?? "", "psql"), ["-XAtq", url, "-c", sql])
    return stdout.trim()
  }

  /** A stopped server neither starts processes nor removes those that have ended, so the returned ids stay valid. */
  private stopServer(name: string): ReadonlyArray<number> {
    const data = path.join(this.directory, name)
    if (!fs.existsSync(path.join(data, "postmaster.pid"))) return []
    const postmaster = postmasterIn(data)
    process.kill(postmaster, "SIGSTOP")
    return [...childrenOf(postmaster), postmaster]
  }

  private async kill(name: string): Promise<void> {
    await ended(this.processes.get(name), "SIGKILL")
    this.processes.delete(name)
    for (const pid of this.stopServer(name)) process.kill(pid, "SIGKILL")
  }
}
