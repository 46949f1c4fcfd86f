// Runs PgBouncer in front of a PostgresServer. It listens on a socket in a temporary folder.
import { type ChildProcess, spawn } from "node:child_process"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { ended, programAt, untilSocket } from "./serverProcess.ts"

const program = programAt("pgbouncer")

/** The reason to skip the tests, if PgBouncer is not installed. */
export const missingPgBouncer = program === undefined ? "PgBouncer is missing: apt-get install pgbouncer" : undefined

export class PgBouncer {
  private readonly directory: string
  private readonly process: ChildProcess

  private constructor(directory: string, child: ChildProcess) {
    this.directory = directory
    this.process = child
  }

  /** `url` is the address of a PostgresDatabase. */
  static async start(url: string, poolSize = 4, mode: "transaction" | "statement" = "transaction"): Promise<PgBouncer> {
    const directory = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-pgbouncer-"))
    const serverFolder = new URL(url).searchParams.get("host") ?? ""
    const settings = path.join(directory, "pgbouncer.ini")
    fs.writeFileSync(path.join(directory, "users"), `"emqttd" ""\n`)
    fs.writeFileSync(
      settings,
      `[databases]
postgres = host=${serverFolder} dbname=${new URL(url).pathname.slice(1)} user=emqttd
[pgbouncer]
listen_addr =
listen_port = 5432
unix_socket_dir = ${directory}
auth_type = trust
auth_file = ${directory}/users
pool_mode = ${mode}
default_pool_size = ${poolSize}
`
    )
    // PgBouncer refuses to run as root, and only the server's user may use the server's socket.
    const { gid, uid } = fs.statSync(serverFolder)
    const isRoot = process.getuid?.() === 0
    for (const name of isRoot ? ["", "pgbouncer.ini", "users"] : []) fs.chownSync(path.join(directory, name), uid, gid)
    const child = spawn(program ?? "", ["-q", settings], { stdio: "ignore", ...(isRoot ? { uid, gid } : {}) })
    await untilSocket(child, path.join(directory, ".s.PGSQL.5432"))
    return new PgBouncer(directory, child)
  }

  url(schema: string): string {
    return `postgres://emqttd@localhost/postgres?host=${encodeURIComponent(this.directory)}&schema=${schema}`
  }

  async stop(): Promise<void> {
    await ended(this.process, "SIGKILL")
    fs.rmSync(this.directory, { recursive: true, force: true })
  }
}
