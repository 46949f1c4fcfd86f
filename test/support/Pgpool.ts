// Runs Pgpool-II in front of a primary and a standby. It sends every read that it may balance to the standby.
import { type ChildProcess, spawn } from "node:child_process"
import * as fs from "node:fs"
import * as path from "node:path"
import { folderForPostgres, type PostgresServer } from "./PostgresServer.ts"
import { ended, programAt, untilSocket } from "./serverProcess.ts"

const program = programAt("pgpool")

/** The reason to skip the tests, if Pgpool-II is not installed. */
export const missingPgpool = program === undefined ? "Pgpool-II is missing: apt-get install pgpool2" : undefined

export class Pgpool {
  private readonly directory: string
  private readonly process: ChildProcess

  private constructor(directory: string, child: ChildProcess) {
    this.directory = directory
    this.process = child
  }

  static async start(primary: PostgresServer, standby: PostgresServer, more = ""): Promise<Pgpool> {
    const directory = folderForPostgres()
    const [settings = "", users = ""] = ["pgpool.conf", "pcp.conf"].map((name) => path.join(directory, name))
    const folders = ["socket_dir", "unix_socket_directories", "pcp_socket_dir", "logdir"]
    const backends = [primary, standby].map((server, index) =>
      `backend_hostname${index} = '${server.directory}'\nbackend_port${index} = 5432\nbackend_weight${index} = ${index}`
    )
    fs.writeFileSync(users, "")
    fs.writeFileSync(
      settings,
      `backend_clustering_mode = 'streaming_replication'
listen_addresses = ''
pcp_listen_addresses = ''
port = 5432
${folders.map((name) => `${name} = '${directory}'`).join("\n")}
pid_file_name = '${directory}/pid'
pool_passwd = ''
num_init_children = 12
sr_check_user = 'emqttd'
load_balance_mode = on
${backends.join("\n")}
${more}
`
    )
    const { gid, uid } = fs.statSync(directory)
    const owner = process.getuid?.() === 0 ? { uid, gid } : {}
    const child = spawn(program ?? "", ["-n", "-D", "-f", settings, "-F", users], { stdio: "ignore", ...owner })
    await untilSocket(child, path.join(directory, ".s.PGSQL.5432"))
    return new Pgpool(directory, child)
  }

  get url(): string {
    return `postgres://emqttd@localhost/postgres?host=${encodeURIComponent(this.directory)}`
  }

  async stop(): Promise<void> {
    await ended(this.process, "SIGINT")
    fs.rmSync(this.directory, { recursive: true, force: true })
  }
}
