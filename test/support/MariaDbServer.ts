// Runs Debian's MariaDB for tests. It listens on a socket in a temporary folder, and with certificates also on a free
// loopback port. It leaves no files behind.
import { type ChildProcess, execFileSync, spawn, spawnSync } from "node:child_process"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { ended, programAt, type ServerCertificates, untilSocket } from "./serverProcess.ts"
import { freePort } from "./freePort.ts"
import { oncePerRun } from "./runDirectory.ts"

const server = programAt("mariadbd")
const install = programAt("mariadb-install-db")
const client = programAt("mariadb")
const isRoot = process.getuid?.() === 0

/** The reason to skip the tests, if MariaDB is not installed. */
export const missingMariaDb = server === undefined || install === undefined || client === undefined
  ? "MariaDB is missing: apt-get install mariadb-server"
  : undefined

/** Small files and caches make a start cheap. */
const commonOptions = [
  "--innodb-buffer-pool-size=8M",
  "--innodb-log-file-size=8M",
  "--innodb-undo-tablespaces=0",
  "--aria-pagecache-buffer-size=4M",
  "--key-buffer-size=4M",
  ...(isRoot ? ["--user=root"] : [])
]

/** Fills `directory/data`. The installation runs once, because a copy of its result is much faster. */
const initialize = (directory: string): void => {
  const template = oncePerRun("mariadb-template", (folder) => {
    execFileSync(install ?? "", [
      "--no-defaults",
      `--datadir=${path.join(folder, "data")}`,
      "--auth-root-authentication-method=normal",
      "--skip-test-db",
      "--skip-name-resolve",
      ...commonOptions
    ], { stdio: "pipe" })
  })
  execFileSync("cp", ["-a", path.join(template, "data"), directory])
}

export class MariaDbServer {
  readonly socket: string
  private readonly directory: string
  private readonly network: ReadonlyArray<string>
  /** The port for TLS. */
  readonly port: number
  private process: ChildProcess | undefined

  private constructor(directory: string, port: number, certificates: ServerCertificates | undefined) {
    this.directory = directory
    this.port = port
    this.network = certificates === undefined ? ["--skip-networking"] : [
      ...[`--port=${port}`, "--bind-address=127.0.0.1", "--skip-name-resolve"],
      ...[`--ssl-ca=${certificates.ca}`, `--ssl-cert=${certificates.cert}`, `--ssl-key=${certificates.key}`]
    ]
    this.socket = path.join(directory, "socket")
  }

  static async start(certificates?: ServerCertificates): Promise<MariaDbServer> {
    const directory = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-my-"))
    initialize(directory)
    const running = new MariaDbServer(directory, certificates === undefined ? 0 : await freePort(), certificates)
    await running.resume()
    running.query("CREATE DATABASE emqttd CHARACTER SET utf8mb4")
    return running
  }

  url(user = "root"): string {
    return `mysql://${user}@localhost/emqttd?socket=${encodeURIComponent(this.socket)}`
  }

  async resume(): Promise<void> {
    this.process = spawn(server ?? "", [
      "--no-defaults",
      `--datadir=${path.join(this.directory, "data")}`,
      `--socket=${this.socket}`,
      ...this.network,
      "--skip-log-bin",
      "--innodb-flush-log-at-trx-commit=0",
      ...commonOptions
    ], { stdio: "ignore" })
    await untilSocket(this.process, this.socket)
  }

  /** Ends the server at once, like a power failure. */
  async kill(): Promise<void> {
    await ended(this.process, "SIGKILL")
  }

  query(sql: string): string {
    const { status, stderr, stdout } = spawnSync(client ?? "", [
      "--no-defaults",
      `--socket=${this.socket}`,
      "--user=root",
      "--default-character-set=utf8mb4",
      "--batch",
      "--skip-column-names",
      "--execute",
      sql
    ], { encoding: "utf8" })
    if (status !== 0) throw new Error(`mariadb: ${sql}: status ${status}\n${stderr}`)
    return stdout.trim()
  }

  async stop(): Promise<void> {
    await this.kill()
    fs.rmSync(this.directory, { recursive: true, force: true })
  }
}
