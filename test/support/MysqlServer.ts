// Runs MySQL or MariaDB for tests. A server listens on a socket in a temporary folder, and with certificates also on a
// free loopback port, with and without TLS. It leaves no files behind.
import { type ChildProcess, execFileSync, spawn, spawnSync } from "node:child_process"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { condaProgram, ended, programAt, type ServerCertificates, untilSocket } from "./serverProcess.ts"
import { freePort } from "./freePort.ts"
import { oncePerRun } from "./runDirectory.ts"

export interface MysqlProduct {
  readonly name: "MySQL" | "MariaDB"
  /** The reason to skip the tests, if the product is not installed. */
  readonly missing: string | undefined
  readonly server: string
  readonly client: string
  /** The program that fills a data directory, and its options. */
  readonly install: ReadonlyArray<string>
  /** Small files and caches make a start cheap. */
  readonly options: ReadonlyArray<string>
}

const product = (advice: string, parts: Omit<MysqlProduct, "missing">): MysqlProduct => ({
  ...parts,
  missing: [parts.server, parts.client, ...parts.install].includes("")
    ? `${parts.name} is missing: ${advice}`
    : undefined
})

export const mariaDb = product("apt-get install mariadb-server", {
  name: "MariaDB",
  server: programAt("mariadbd") ?? "",
  client: programAt("mariadb") ?? "",
  install: [programAt("mariadb-install-db") ?? "", "--auth-root-authentication-method=normal", "--skip-test-db"],
  options: ["--innodb-log-file-size=8M", "--innodb-undo-tablespaces=0", "--aria-pagecache-buffer-size=4M"]
})

/** On Debian, `mysqld` in PATH is MariaDB. */
const mysqld = condaProgram("mysql", "mysqld") ?? ""

export const mysql = product(".ci/run --install", {
  name: "MySQL",
  server: mysqld,
  client: condaProgram("mysql", "mysql") ?? "",
  install: [mysqld, "--initialize-insecure"],
  options: [
    "--innodb-redo-log-capacity=32M",
    "--innodb-doublewrite=OFF",
    "--innodb-flush-method=nosync",
    "--performance-schema=OFF",
    "--loose-mysqlx=OFF"
  ]
})

/** Central Europe with its summer time, so that no test depends on a server in UTC. This form needs no files. */
const timeZone = "CET-1CEST,M3.5.0,M10.5.0/3"

const optionsOf = ({ options }: MysqlProduct, directory: string): ReadonlyArray<string> => [
  "--no-defaults",
  `--datadir=${path.join(directory, "data")}`,
  // A server that starts deletes the temporary tables in this folder, also those of other servers.
  `--tmpdir=${directory}`,
  "--innodb-buffer-pool-size=16M",
  "--innodb-flush-log-at-trx-commit=0",
  "--key-buffer-size=4M",
  "--skip-log-bin",
  "--skip-name-resolve",
  ...options,
  ...(process.getuid?.() === 0 ? ["--user=root"] : [])
]

/** Fills `directory/data`. The installation runs once, because a copy of its result is much faster. */
const initialize = (chosen: MysqlProduct, directory: string): void => {
  const [program = "", ...options] = chosen.install
  const template = oncePerRun(`${chosen.name}-template`, (folder) => {
    execFileSync(program, [...optionsOf(chosen, folder), ...options], { stdio: "pipe" })
  })
  execFileSync("cp", ["-a", path.join(template, "data"), directory])
}

export class MysqlServer {
  readonly socket: string
  /** 0 without certificates. */
  readonly port: number
  private readonly product: MysqlProduct
  private readonly directory: string
  private readonly network: ReadonlyArray<string>
  private process: ChildProcess | undefined

  private constructor(chosen: MysqlProduct, port: number, certificates: ServerCertificates | undefined) {
    this.product = chosen
    this.directory = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-my-"))
    this.port = port
    this.network = certificates === undefined ? ["--skip-networking"] : [
      ...[`--port=${port}`, "--bind-address=127.0.0.1"],
      ...[`--ssl-ca=${certificates.ca}`, `--ssl-cert=${certificates.cert}`, `--ssl-key=${certificates.key}`]
    ]
    this.socket = path.join(this.directory, "socket")
  }

  static async start(chosen: MysqlProduct, certificates?: ServerCertificates): Promise<MysqlServer> {
    const running = new MysqlServer(chosen, certificates === undefined ? 0 : await freePort(), certificates)
    initialize(chosen, running.directory)
    await running.resume()
    running.run("mysql", "CREATE DATABASE emqttd CHARACTER SET utf8mb4")
    return running
  }

  url(user = "root"): string {
    return `mysql://${user}@localhost/emqttd?socket=${encodeURIComponent(this.socket)}`
  }

  /** Creates a user with only these privileges on the database, and returns its URL. */
  urlWith(privileges: string): string {
    const user = `may_${privileges.replace(/\W+/g, "_")}`
    this.query(`CREATE USER IF NOT EXISTS ${user}@localhost; GRANT ${privileges} ON emqttd.* TO ${user}@localhost`)
    return this.url(user)
  }

  async resume(): Promise<void> {
    const options = [...optionsOf(this.product, this.directory), `--socket=${this.socket}`, ...this.network]
    this.process = spawn(this.product.server, options, { stdio: "ignore", env: { ...process.env, TZ: timeZone } })
    await untilSocket(this.process, this.socket)
  }

  /** Ends the server at once, like a power failure. */
  async kill(): Promise<void> {
    await ended(this.process, "SIGKILL")
  }

  /** Runs statements as the administrator, in the database of `url`. */
  query(sql: string): string {
    return this.run("emqttd", sql)
  }

  private run(database: string, sql: string): string {
    const { status, stderr, stdout } = spawnSync(this.product.client, [
      "--no-defaults",
      `--socket=${this.socket}`,
      "--user=root",
      "--default-character-set=utf8mb4",
      "--batch",
      "--skip-column-names",
      database
    ], { encoding: "utf8", input: sql, maxBuffer: 2 ** 26 })
    if (status !== 0) throw new Error(`${this.product.name}: ${sql}: status ${status}\n${stderr}`)
    return stdout.trim()
  }

  async stop(): Promise<void> {
    await this.kill()
    fs.rmSync(this.directory, { recursive: true, force: true })
  }
}
