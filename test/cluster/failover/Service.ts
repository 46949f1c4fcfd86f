// One node as a service manager runs it: on fixed ports, with a settings file, and with the default time-outs.
// Invariant: a node that ends with exit code 74, because another one has its store, is started again.
import * as fs from "node:fs"
import * as path from "node:path"
import { EmqttdProcess, run, type SpawnOptions } from "../../cli/EmqttdProcess.ts"

/** The things that an operator changes from one start to the next. */
export interface Setup {
  /** Another build of the broker. */
  readonly executable?: string
  /** The PostgreSQL of a node. Without it the store is SQLite. */
  readonly storeUrl?: (node: string) => string
  /** The former release needs it. */
  readonly ownership?: "database"
  /** These two apply to the broker, and not to `ctl`. */
  readonly environment?: Readonly<Record<string, string>>
  readonly within?: ReadonlyArray<string>
}

const storeIsInUse = 74

export class Service {
  readonly name: string
  readonly port: number
  readonly httpPort: number
  readonly clusterAddress: string
  readonly data: string
  /** Each start has a process. The last one is the present one. */
  readonly processes: Array<EmqttdProcess> = []
  isWanted = false
  private readonly badEnds: Array<string> = []
  private setup: Setup = {}

  /** The node uses three ports from `port` on, and one more for each further worker. */
  constructor(directory: string, name: string, port: number) {
    this.name = name
    this.port = port
    this.httpPort = port + 1
    this.clusterAddress = `127.0.0.1:${port + 2}`
    this.data = path.join(directory, name)
  }

  /** `tables` has the settings that all nodes share. */
  start(setup: Setup, peers: ReadonlyArray<Service>, tables: string): void {
    this.configure(setup, peers, tables)
    this.isWanted = true
    this.spawn()
  }

  /** Writes the config file. */
  configure(setup: Setup, peers: ReadonlyArray<Service>, tables: string): void {
    const { ownership, storeUrl } = this.setup = setup
    fs.writeFileSync(
      `${this.data}.toml`,
      `[node]
name = "${this.name}@test"
data_dir = "${this.data}"
shutdown_delay = "700ms"
[log]
format = "logfmt"
[listeners.tcp]
address = "127.0.0.1"
port = ${this.port}
proxy_protocol = true
[http]
port = ${this.httpPort}
[store]
${storeUrl === undefined ? "" : `engine = "postgres"\nurl = "${storeUrl(this.name)}"`}
[cluster]
listen = "${this.clusterAddress}"
peers = ${JSON.stringify(peers.map(({ clusterAddress }) => clusterAddress))}
${ownership === undefined ? "" : `ownership = "${ownership}"`}
${tables}`
    )
  }

  /** The log since the last start. */
  get log(): string {
    return this.processes.at(-1)?.stderr ?? ""
  }

  /** The lines of all starts, with the node's name after their time. */
  get logLines(): ReadonlyArray<string> {
    return this.processes.flatMap(({ stderr }) => stderr.split("\n")).filter((line) => line !== "")
      .map((line) => line.replace(/^(ts=\S+ )?/, `$1[${this.name}] `))
  }

  /** The ends that the test has not caused, and the defects in the log. */
  get crashes(): ReadonlyArray<string> {
    return [...this.badEnds, ...this.processes.flatMap(({ stderr }) => stderr.match(/.*(?:defect|"crashed").*/g) ?? [])]
  }

  /** Counts the lines of the node itself, and not those of its recovery brokers. */
  count(message: string, fields = ""): number {
    const isWanted = (line: string) => line.includes(`msg="${message}"`) && line.includes(fields)
    return this.log.split("\n").filter((line) => isWanted(line) && !line.includes("stand_in_for=")).length
  }

  /** The times at which a recovery broker of 0.5.0 was ended, which interrupts its moves. On the monotonic clock. */
  get formerGiveBacks(): ReadonlyArray<number> {
    return this.processes.filter(({ stderr }) => stderr.includes("emqttd 0.5.0 is ready"))
      .flatMap(({ stderr }) => [...stderr.matchAll(/^ts=(\S+) .*the recovery broker gives the store back/gm)])
      .map(([, time]) => Date.parse(time) - performance.timeOrigin)
  }

  hasLinkTo({ name }: Service): boolean {
    return this.count("cluster: link up", `node=${name}@`) > this.count("cluster: link down", `node=${name}@`)
  }

  signal(signal: "SIGSTOP" | "SIGCONT"): void {
    this.processes.at(-1)?.signal(signal)
  }

  async stop(signal: "SIGTERM" | "SIGKILL"): Promise<void> {
    const process = this.processes.at(-1)
    this.isWanted = false
    process?.signal(signal)
    const ended = await process?.ended
    if (signal === "SIGTERM" && ended?.code !== 0) this.badEnds.push(`${this.name} stopped with code ${ended?.code}`)
  }

  ctl(...args: ReadonlyArray<string>): Promise<string> {
    return this.ctlWith({}, args)
  }

  async ctlWith(
    options: Pick<SpawnOptions, "cwd" | "executable" | "input">,
    args: ReadonlyArray<string>
  ): Promise<string> {
    const all = { ...this.setup, environment: {}, within: [], ...options }
    const { code, stderr, stdout } = await run(["ctl", ...args, "--data", this.data], all)
    if (code !== 0) throw new Error(`${this.name}: ctl ${args.join(" ")}: ${stderr}${stdout}`)
    return stdout
  }

  private spawn(): void {
    const process = new EmqttdProcess(["--config", `${this.data}.toml`], {
      ...this.setup,
      environment: { EMQTTD_HTTP__ENABLED: "true", ...this.setup.environment }
    })
    this.processes.push(process)
    void process.ended.then(({ code, stderr, stdout }) => {
      if (!this.isWanted) return
      if (code === storeIsInUse) this.spawn()
      else this.badEnds.push(`${this.name} ended with code ${code}: ${(stderr + stdout).slice(-300)}`)
    })
  }
}
