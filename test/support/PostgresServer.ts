// Debian's PostgreSQL for tests. Most tests take a `PostgresDatabase` on the server that the whole run shares. A test
// that stops, breaks or reconfigures a server starts a `PostgresServer`. A server listens on a socket in a temporary
// folder, and with certificates also on a loopback port. It leaves no files behind.
import { execFileSync, spawn, spawnSync } from "node:child_process"
import { randomBytes } from "node:crypto"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { oncePerRun, stopAfterRun } from "./runDirectory.ts"
import { programAt, type ServerCertificates } from "./serverProcess.ts"

const installed = "/usr/lib/postgresql"
const versions = fs.existsSync(installed) ? fs.readdirSync(installed).sort((a, b) => Number(b) - Number(a)) : []
/** PG_BIN names the folder of another version. */
export const postgresBinaries = process.env["PG_BIN"] ?? versions.map((version) => path.join(installed, version, "bin"))
  .find((folder) => fs.existsSync(path.join(folder, "initdb")))
const isRoot = process.getuid?.() === 0
/** PostgreSQL refuses to run as root. */
export const unprivileged = isRoot ? ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"] : []
const hasUser = !isRoot || spawnSync("id", ["postgres"]).status === 0
const canSwitchUser = !isRoot || programAt("setpriv") !== undefined

/** The reason to skip the tests, if PostgreSQL cannot be run. */
export const missingPostgres = postgresBinaries === undefined || !hasUser
  ? "PostgreSQL is missing: apt-get install postgresql"
  : canSwitchUser
  ? undefined
  : "setpriv not found"

const giveToPostgres = (directory: string): string => {
  if (isRoot) {
    const [uid = "0", gid = "0"] = ["-u", "-g"].map((flag) => spawnSync("id", [flag, "postgres"]).stdout.toString())
    fs.chownSync(directory, Number(uid), Number(gid))
  }
  return directory
}

/** Makes a temporary folder in which the server may write. */
export const folderForPostgres = (): string => giveToPostgres(fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-pg-")))

export const postmasterIn = (data: string): number =>
  Number.parseInt(fs.readFileSync(path.join(data, "postmaster.pid"), "utf8"))

const run = (cwd: string, program: string, args: ReadonlyArray<string>): string => {
  const [command = "", ...before] = [...unprivileged, path.join(postgresBinaries ?? "", program)]
  const { status, stderr, stdout } = spawnSync(command, [...before, ...args], {
    cwd,
    encoding: "utf8",
    // pg_ctl leaves the server running, and the server would keep inherited output open.
    stdio: program === "pg_ctl" ? "ignore" : "pipe",
    env: process.env
  })
  if (status !== 0) throw new Error(`${program} ${args.join(" ")}: status ${status}\n${stdout ?? ""}${stderr ?? ""}`)
  return stdout ?? ""
}

/** Fills `directory/data`. initdb runs once, because a copy of its result takes a tenth of the time. */
const initialize = (directory: string): void => {
  const template = oncePerRun("postgres-template", (folder) => {
    run(giveToPostgres(folder), "initdb", ["-D", "data", "-U", "emqttd", "-A", "trust", "-E", "UTF8", "--no-sync"])
  })
  execFileSync("cp", ["-a", path.join(template, "data"), directory])
}

const startIn = (directory: string, options: string): void => {
  run(directory, "pg_ctl", ["start", "-w", "-t", "60", "-D", "data", "-o", `-k ${directory} ${options}`, "-l", "log"])
}

export class PostgresDatabase {
  /** The folder with the socket of the server. */
  readonly directory: string
  readonly name: string

  protected constructor(directory: string, name: string) {
    this.directory = directory
    this.name = name
  }

  /**
   * Creates an empty database, which lives until the run ends. Roles, `pg_locks` and `pg_stat_activity` belong to the
   * whole server, so give roles unique names and filter by `current_database()`.
   */
  static create(): PostgresDatabase {
    const directory = oncePerRun("postgres", (folder) => {
      initialize(giveToPostgres(folder))
      startIn(folder, "-c listen_addresses= -c fsync=off -c max_connections=300")
      stopAfterRun(postmasterIn(path.join(folder, "data")))
    })
    const name = `test_${randomBytes(6).toString("hex")}`
    new PostgresDatabase(directory, "postgres").query(`CREATE DATABASE ${name} TEMPLATE template0`)
    return new PostgresDatabase(directory, name)
  }

  /** Each schema is a separate store. */
  url(schema: string): string {
    return `postgres://emqttd@localhost/${this.name}?host=${encodeURIComponent(this.directory)}&schema=${schema}`
  }

  /** The address for all nodes of a cluster. */
  get sharedUrl(): string {
    return this.url("none").replace("&schema=none", "")
  }

  /** The same through a relay to `socket`. */
  urlAt(host: string, schema: string): string {
    return `postgres://emqttd@${host}/${this.name}?schema=${schema}`
  }

  get socket(): string {
    return path.join(this.directory, ".s.PGSQL.5432")
  }

  /** A server with TLS needs its port, which is a part of the name of its socket. */
  query(sql: string, port = 5432): string {
    return run(this.directory, "psql", [...this.login, "-p", `${port}`, "-Atc", sql]).trim()
  }

  /** Runs the SQL in a transaction that stays open until `end`. */
  hold(sql: string): { readonly end: () => void } {
    const psql = path.join(postgresBinaries ?? "", "psql")
    const { stdin } = spawn(psql, this.login, { stdio: ["pipe", "ignore", "inherit"] })
    stdin.write(`BEGIN; ${sql};\n`)
    return { end: () => stdin.end() }
  }

  /** The SQL that makes this schema again, without comments and without commands that only some versions of psql have. */
  dump(schema: string): string {
    const sql = run(this.directory, "pg_dump", [...this.login, "-n", schema, "--no-owner"])
    return sql.replaceAll(/^(?:--|\\(?:un)?restrict |SET ).*\n/gm, "")
  }

  /** Runs SQL of any length, such as a dump. */
  load(sql: string): void {
    const file = path.join(this.directory, `${this.name}.sql`)
    fs.writeFileSync(file, sql)
    fs.chmodSync(file, 0o644)
    run(this.directory, "psql", [...this.login, "-qv", "ON_ERROR_STOP=1", "-f", file])
  }

  private get login(): Array<string> {
    return ["-h", this.directory, "-U", "emqttd", "-d", this.name]
  }
}

export class PostgresServer extends PostgresDatabase {
  private readonly data: string
  private network = "-c listen_addresses="
  private readonly fsync: "on" | "off"

  private constructor(fsync: "on" | "off") {
    super(folderForPostgres(), "postgres")
    this.fsync = fsync
    this.data = path.join(this.directory, "data")
  }

  /** With `tls`, the server also listens on the given port, and `access` is its pg_hba.conf. Only measurements need `fsync`. */
  static start(
    tls?: ServerCertificates & { readonly port: number; readonly access?: ReadonlyArray<string> },
    fsync: "on" | "off" = "off"
  ): PostgresServer {
    const server = new PostgresServer(fsync)
    const { directory } = server
    initialize(directory)
    if (tls !== undefined) {
      const { gid, uid } = fs.statSync(directory)
      // PostgreSQL rejects a key that other users can read.
      const [key = "", cert = "", ca = ""] = [tls.key, tls.cert, tls.ca].map((file) => {
        const copy = path.join(directory, path.basename(file))
        fs.copyFileSync(file, copy)
        fs.chmodSync(copy, 0o600)
        fs.chownSync(copy, uid, gid)
        return copy
      })
      server.network =
        `-c listen_addresses=127.0.0.1 -p ${tls.port} -c ssl=on -c ssl_cert_file=${cert} -c ssl_key_file=${key}`
      if (tls.access !== undefined) {
        server.network += ` -c ssl_ca_file=${ca}`
        fs.writeFileSync(path.join(server.data, "pg_hba.conf"), tls.access.join("\n"))
      }
    }
    server.resume()
    return server
  }

  /** The process that has started all others of the server. */
  get pid(): number {
    return postmasterIn(this.data)
  }

  /** Starts a server that follows this one until it is promoted. */
  startStandby(): PostgresServer {
    const standby = new PostgresServer(this.fsync)
    run(standby.directory, "pg_basebackup", ["-h", this.directory, "-U", "emqttd", "-D", "data", "-RN", "-c", "fast"])
    standby.resume()
    return standby
  }

  /** Starts the server again after `pause`. It keeps its data. */
  resume(): void {
    startIn(this.directory, `${this.network} -c fsync=${this.fsync} -c max_connections=50`)
  }

  /** Ends the server at once, like a power failure. */
  pause(): void {
    run(this.directory, "pg_ctl", ["stop", "-w", "-m", "immediate", "-D", "data"])
  }

  stop(): void {
    if (fs.existsSync(path.join(this.data, "postmaster.pid"))) this.pause()
    fs.rmSync(this.directory, { recursive: true, force: true })
  }
}
