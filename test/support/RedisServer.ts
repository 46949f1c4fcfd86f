// Runs Redis for tests. It listens on a socket in a temporary folder, and with certificates also on a free loopback
// port. It stores nothing and leaves no files behind.
import { type ChildProcess, spawn, spawnSync } from "node:child_process"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { condaProgram, ended, programAt, type ServerCertificates, untilSocket } from "./serverProcess.ts"
import { freePort } from "./freePort.ts"

/** `make test-valkey` runs the same tests against Valkey. */
const isValkey = process.env["TEST_VALKEY"] === "1"
const program = (name: string) => isValkey ? condaProgram("valkey", `valkey-${name}`) : programAt(`redis-${name}`)
const server = program("server")
const client = program("cli")

/** The reason to skip the tests, if Redis is not installed. */
export const missingRedis = server === undefined || client === undefined
  ? isValkey ? "Valkey is missing: .ci/run --release --install" : "Redis is missing: apt-get install redis-server"
  : undefined

export class RedisServer {
  readonly socket: string
  private readonly directory: string
  private readonly tls: ReadonlyArray<string>
  /** The port for TLS. */
  readonly port: number
  private process: ChildProcess | undefined

  private constructor(directory: string, port: number, certificates: ServerCertificates | undefined) {
    this.directory = directory
    this.port = port
    this.tls = certificates === undefined ? [] : [
      ...["--tls-port", `${port}`, "--bind", "127.0.0.1", "--tls-auth-clients", "no"],
      ...["--tls-ca-cert-file", certificates.ca, "--tls-cert-file", certificates.cert],
      ...["--tls-key-file", certificates.key]
    ]
    this.socket = path.join(directory, "socket")
  }

  static async start(certificates?: ServerCertificates): Promise<RedisServer> {
    const directory = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-redis-"))
    const running = new RedisServer(directory, certificates === undefined ? 0 : await freePort(), certificates)
    await running.resume()
    return running
  }

  url(user = ""): string {
    return `redis://${user === "" ? "" : `${user}@`}localhost/0?socket=${encodeURIComponent(this.socket)}`
  }

  /** Starts the server. It has no data after a start. */
  async resume(): Promise<void> {
    this.process = spawn(server ?? "", [
      "--port",
      "0",
      "--unixsocket",
      this.socket,
      "--save",
      "",
      "--appendonly",
      "no",
      "--dir",
      this.directory,
      ...this.tls
    ], { stdio: "ignore" })
    await untilSocket(this.process, this.socket)
  }

  /** Suspends the process. It does not respond until it continues. */
  freeze(): void {
    this.signal("SIGSTOP")
  }

  thaw(): void {
    this.signal("SIGCONT")
  }

  /** Deno's ChildProcess can send only one signal. */
  private signal(signal: NodeJS.Signals): void {
    const pid = this.process?.pid
    if (pid !== undefined) process.kill(pid, signal)
  }

  async kill(): Promise<void> {
    await ended(this.process, "SIGKILL")
  }

  command(...words: ReadonlyArray<string>): string {
    const { status, stderr, stdout } = spawnSync(client ?? "", ["-s", this.socket, ...words], {
      encoding: "utf8",
      timeout: 10_000
    })
    if (status !== 0) throw new Error(`redis-cli ${words.join(" ")}: status ${status}\n${stderr}`)
    return stdout.trim()
  }

  async stop(): Promise<void> {
    await this.kill()
    fs.rmSync(this.directory, { recursive: true, force: true })
  }
}
