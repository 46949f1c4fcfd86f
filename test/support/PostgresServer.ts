// Runs Debian's PostgreSQL for tests. It listens on a socket in a temporary folder, and with certificates also on a
// loopback port. It leaves no files behind.
import { spawn, spawnSync } from "node:child_process"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import type { ServerCertificates } from "./serverProcess.ts"

const installed = "/usr/lib/postgresql"
const versions = fs.existsSync(installed) ? fs.readdirSync(installed).sort((a, b) => Number(b) - Number(a)) : []
export const postgresBinaries = versions.map((version) => path.join(installed, version, "bin"))
  .find((folder) => fs.existsSync(path.join(folder, "initdb")))
const isRoot = process.getuid?.() === 0
/** PostgreSQL refuses to run as root. */
export const unprivileged = isRoot ? ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"] : []
const hasUser = !isRoot || spawnSync("id", ["postgres"]).status === 0

/** The reason to skip the tests, if PostgreSQL cannot be run. */
export const missingPostgres = postgresBinaries === undefined || !hasUser
  ? "PostgreSQL is missing: apt-get install postgresql"
  : undefined

/** Makes a temporary folder in which the server may write. */
export const folderForPostgres = (): string => {
  const directory = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-pg-"))
  if (isRoot) {
    const [uid = "0", gid = "0"] = ["-u", "-g"].map((flag) => spawnSync("id", [flag, "postgres"]).stdout.toString())
    fs.chownSync(directory, Number(uid), Number(gid))
  }
  return directory
}

export const postmasterIn = (data: string): number =>
  Number.parseInt(fs.readFileSync(path.join(data, "postmaster.pid"), "utf8"))

export class PostgresServer {
  readonly directory: string
  private readonly data: string
  private network = "-c listen_addresses="
  private readonly fsync: "on" | "off"

  private constructor(directory: string, fsync: "on" | "off") {
    this.directory = directory
    this.fsync = fsync
    this.data = path.join(directory, "data")
  }

  /** With `tls`, the server also listens on the given port. Only measurements need `fsync`. */
  static start(tls?: ServerCertificates & { readonly port: number }, fsync: "on" | "off" = "off"): PostgresServer {
    const directory = folderForPostgres()
    const server = new PostgresServer(directory, fsync)
    server.run("initdb", ["-D", server.data, "-U", "emqttd", "-A", "trust", "-E", "UTF8", "--no-sync"])
    if (tls !== undefined) {
      const { gid, uid } = fs.statSync(directory)
      // PostgreSQL rejects a key that other users can read.
      const [key = "", cert = ""] = [tls.key, tls.cert].map((file) => {
        const copy = path.join(directory, path.basename(file))
        fs.copyFileSync(file, copy)
        fs.chmodSync(copy, 0o600)
        fs.chownSync(copy, uid, gid)
        return copy
      })
      server.network =
        `-c listen_addresses=127.0.0.1 -p ${tls.port} -c ssl=on -c ssl_cert_file=${cert} -c ssl_key_file=${key}`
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
    const standby = new PostgresServer(folderForPostgres(), this.fsync)
    standby.run("pg_basebackup", ["-h", this.directory, "-U", "emqttd", "-D", standby.data, "-RN", "-c", "fast"])
    standby.resume()
    return standby
  }

  /** Each schema is a separate store. */
  url(schema: string): string {
    return `postgres://emqttd@localhost/postgres?host=${encodeURIComponent(this.directory)}&schema=${schema}`
  }

  /** Starts the server again after `pause`. It keeps its data. */
  resume(): void {
    const options = `-k ${this.directory} ${this.network} -c fsync=${this.fsync} -c max_connections=50`
    this.run("pg_ctl", [
      "start",
      "-w",
      "-t",
      "60",
      "-D",
      this.data,
      "-o",
      options,
      "-l",
      path.join(this.directory, "log")
    ])
  }

  /** Ends the server at once, like a power failure. */
  pause(): void {
    this.run("pg_ctl", ["stop", "-w", "-m", "immediate", "-D", this.data])
  }

  /** A server with TLS needs its port, which is a part of the name of its socket. */
  query(sql: string, port = 5432): string {
    return this.run("psql", ["-h", this.directory, "-p", `${port}`, "-U", "emqttd", "-d", "postgres", "-Atc", sql])
      .trim()
  }

  /** Runs the SQL in a transaction that stays open until `end`. */
  hold(sql: string): { readonly end: () => void } {
    const psql = path.join(postgresBinaries ?? "", "psql")
    const { stdin } = spawn(psql, ["-h", this.directory, "-U", "emqttd", "postgres"], {
      stdio: ["pipe", "ignore", "inherit"]
    })
    stdin.write(`BEGIN; ${sql};\n`)
    return { end: () => stdin.end() }
  }

  /** The SQL that makes this schema again, without comments and without commands that only some versions of psql have. */
  dump(schema: string): string {
    const sql = this.run("pg_dump", ["-h", this.directory, "-U", "emqttd", "-n", schema, "--no-owner", "postgres"])
    return sql.replaceAll(/^(?:--|\\(?:un)?restrict |SET ).*\n/gm, "")
  }

  /** Runs SQL of any length, such as a dump. */
  load(sql: string): void {
    const file = path.join(this.directory, "load.sql")
    fs.writeFileSync(file, sql)
    fs.chmodSync(file, 0o644)
    this.run("psql", ["-h", this.directory, "-U", "emqttd", "-d", "postgres", "-qv", "ON_ERROR_STOP=1", "-f", file])
  }

  stop(): void {
    if (fs.existsSync(path.join(this.data, "postmaster.pid"))) this.pause()
    fs.rmSync(this.directory, { recursive: true, force: true })
  }

  private run(program: string, args: ReadonlyArray<string>): string {
    const [command = "", ...before] = [...unprivileged, path.join(postgresBinaries ?? "", program)]
    // pg_ctl leaves the server running, and the server would keep inherited output open.
    const detached = program === "pg_ctl"
    const { status, stderr, stdout } = spawnSync(command, [...before, ...args], {
      cwd: this.directory,
      encoding: "utf8",
      stdio: detached ? "ignore" : "pipe",
      env: process.env
    })
    if (status !== 0) throw new Error(`${program} ${args.join(" ")}: status ${status}\n${stdout ?? ""}${stderr ?? ""}`)
    return stdout ?? ""
  }
}
