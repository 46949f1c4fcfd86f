// Starts and stops the brokers of the benchmarks, each on a free port of loopback with its own configuration.
// Invariant: each measurement has a new process, so earlier measurements do not affect its memory figures. `stop` waits
// until the process has ended.
import { type ChildProcess, spawn, spawnSync } from "node:child_process"
import { pbkdf2Sync, randomBytes } from "node:crypto"
import * as fs from "node:fs"
import * as net from "node:net"
import * as os from "node:os"
import * as path from "node:path"
import { RabbitMq } from "../../test/support/RabbitMq.ts"
import { freePort } from "../freePort.ts"
import { storingSettings } from "./ordinaryLoad.ts"
import {
  benchUser,
  everydayRows,
  type Keeping,
  type Scenario,
  type Stores,
  type Transport,
  type Users
} from "./scenarios.ts"

export const projectRoot = path.resolve(import.meta.dirname, "../..")

export interface RunningBroker {
  readonly pid: number
  readonly port: number
  /** The time from the start of the process until it listened. */
  readonly startMillis?: number
  /** Stops the broker. Returns the figures of loopDelay.ts, if it was loaded. */
  readonly stop: (signal?: "SIGTERM" | "SIGKILL") => Promise<Readonly<Record<string, number>>>
}

/** The data directory and the password file of a broker that restarts. */
interface FleetFiles {
  readonly data: string
  readonly passwords: string
}

type Setup = Pick<Scenario, "transport" | "keeping" | "users" | "workers" | "seconds" | "stores"> & {
  readonly fleet?: FleetFiles
}

export interface Broker {
  /** "base" is another build of emqttd. */
  readonly id: "emqttd" | "base" | "mosquitto" | "flashmq" | "rabbitmq" | "floor"
  readonly title: string
  readonly start: (setup: Setup) => Promise<RunningBroker>
  readonly takesPart: (scenario: Scenario) => boolean
}

export const isListening = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = net.connect(port, "127.0.0.1")
    socket.once("connect", () => {
      socket.destroy()
      resolve(true)
    })
    socket.once("error", () => resolve(false))
  })

const pause = (millis: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, millis))

const lastLines = (text: string): string => text.trim().split("\n").slice(-12).join("\n")

export const hasEnded = (child: ChildProcess): boolean => child.exitCode !== null || child.signalCode !== null

/** Waits until a program listens on this port. Fails after `millis`. */
export const listens = async (port: number, millis: number): Promise<void> => {
  for (const deadline = Date.now() + millis; !(await isListening(port));) {
    if (Date.now() > deadline) throw new Error(`no program listens on port ${port}`)
    await pause(20)
  }
}

/**
 * Starts a broker and waits until its port responds. If the broker ends before, or needs more than 15 seconds, the
 * error has its last output.
 */
export const startProcess = async (
  command: ReadonlyArray<string>,
  port: number,
  folder: string,
  seconds = 3
): Promise<RunningBroker> => {
  const [program = "", ...args] = command
  const said = path.join(folder, "loop.json")
  const env = { ...process.env, LOOP_DELAY_FILE: said, LOOP_DELAY_SECONDS: String(seconds) }
  const startedAt = performance.now()
  const child = spawn(program, args, { cwd: projectRoot, stdio: ["ignore", "pipe", "pipe"], env })
  let printed = ""
  let failure: string | undefined
  const keep = (chunk: Buffer) => {
    printed = (printed + chunk.toString()).slice(-8192)
  }
  child.stdout.on("data", keep)
  child.stderr.on("data", keep)
  child.on("error", (error) => {
    failure = error.message
  })
  const ended = new Promise<void>((resolve) => child.once("close", () => resolve()))
  const deadline = Date.now() + 120_000
  while (!(await isListening(port))) {
    if (failure !== undefined || hasEnded(child) || Date.now() > deadline) {
      child.kill("SIGKILL")
      throw new Error(
        `${command.join(" ")}: ${failure ?? "did not listen on port " + port}\n${lastLines(printed)}`.trimEnd()
      )
    }
    await pause(20)
  }
  const stop: RunningBroker["stop"] = async (signal = "SIGTERM") => {
    if (!hasEnded(child)) {
      child.kill(signal)
      const killer = setTimeout(() => child.kill("SIGKILL"), 15_000)
      await ended
      clearTimeout(killer)
    }
    const text = fs.existsSync(said) ? fs.readFileSync(said, "utf8") : "{}"
    fs.rmSync(folder, { recursive: true, force: true })
    return JSON.parse(text) as Record<string, number>
  }
  return { pid: child.pid ?? 0, port, startMillis: performance.now() - startedAt, stop }
}

export const scratchFolder = (): string => fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-bench-"))

const written = (folder: string, name: string, lines: ReadonlyArray<string>): string => {
  const file = path.join(folder, name)
  fs.writeFileSync(file, lines.join("\n") + "\n")
  return file
}

/** Writes a password file in the format of mosquitto_passwd, which all brokers read. */
const passwordFile = (folder: string, users: Users): string => {
  const iterations = users === "cheap" ? 101 : 100_000
  const salt = randomBytes(12)
  const hash = pbkdf2Sync(benchUser.password, salt, iterations, 64, "sha512")
  const line = `${benchUser.name}:$7$${iterations}$${salt.toString("base64")}$${hash.toString("base64")}`
  const file = written(folder, "passwords", [line])
  fs.chmodSync(file, 0o644)
  return file
}

/** Returns undefined for anonymous clients. */
const passwordsOf = (folder: string, { fleet, users = "none" }: Setup): string | undefined =>
  fleet?.passwords ?? (users === "none" ? undefined : passwordFile(folder, users))

/**
 * Makes a certificate for the brokers with scripts/test-ca.sh. Mosquitto drops root privileges, so every user can read
 * the files.
 */
const testCertificate = (folder: string): { readonly certificate: string; readonly key: string } => {
  const made = spawnSync("sh", [path.join(projectRoot, "scripts/test-ca.sh"), folder], { encoding: "utf8" })
  if (made.status !== 0) throw new Error(`scripts/test-ca.sh: ${made.stderr}`)
  const [certificate, key] = [path.join(folder, "server.crt"), path.join(folder, "server.key")]
  for (const file of [certificate, key]) fs.chmodSync(file, 0o644)
  return { certificate, key }
}

const firstMatch = (command: string, args: ReadonlyArray<string>, pattern: RegExp): string | undefined => {
  const done = spawnSync(command, [...args], { encoding: "utf8" })
  return pattern.exec(`${done.stdout ?? ""}${done.stderr ?? ""}`)?.[1]
}

/** `more` has additional lines of its settings. */
export const mosquitto = (more: ReadonlyArray<string> = []): Broker => {
  const named = process.env["MOSQUITTO"]
  const candidates = named ? [named] : ["mosquitto", "/usr/sbin/mosquitto", "/usr/local/sbin/mosquitto"]
  for (const program of candidates) {
    const version = firstMatch(program, ["-h"], /mosquitto version (\S+)/)
    if (version === undefined) continue
    return {
      id: "mosquitto",
      title: `Mosquitto ${version}`,
      // Before 2.1, WebSocket depends on the build.
      takesPart: ({ stores, transport, workers }) =>
        (workers ?? stores) === undefined && !(transport === "ws" && /^(?:1|2\.0)\./.test(version)),
      start: async (setup) => {
        const { fleet, transport } = setup
        const port = await freePort()
        const folder = scratchFolder()
        const passwords = passwordsOf(folder, setup)
        const tls = transport === "tls" ? testCertificate(folder) : undefined
        const file = written(folder, "mosquitto.conf", [
          `listener ${port} 127.0.0.1`,
          ...(transport === "ws" ? ["protocol websockets"] : []),
          ...(tls === undefined ? [] : [`certfile ${tls.certificate}`, `keyfile ${tls.key}`]),
          passwords === undefined ? "allow_anonymous true" : `password_file ${passwords}`,
          ...(fleet === undefined
            ? ["persistence false"]
            : ["persistence true", `persistence_location ${fleet.data}/`]),
          "log_dest none",
          // With the default of 1,000, Mosquitto would drop messages of the load generator.
          "max_queued_messages 1000000",
          ...more
        ])
        fs.chmodSync(folder, 0o755) // Mosquitto still reads this folder after it has dropped root privileges
        return startProcess([program, "-c", file], port, folder)
      }
    }
  }
  throw new Error(
    `cannot find ${candidates.join(", ")}. Install mosquitto, set MOSQUITTO to its path, or set BROKERS=emqttd.`
  )
}

/**
 * Runs src/main.ts on this Bun. Set EMQTTD to measure another command, as in EMQTTD="node_modules/.bin/deno run -A
 * src/main.ts".
 */
export const emqttdCommand = (runtimeOptions: ReadonlyArray<string> = []): ReadonlyArray<string> =>
  process.env["EMQTTD"]?.split(" ") ?? [process.execPath, ...runtimeOptions, path.join(projectRoot, "src/main.ts")]

/** The executable of `make build`, unless EMQTTD names another command. */
export const builtExecutable = (): ReadonlyArray<string> =>
  process.env["EMQTTD"]?.split(" ") ?? [path.join(projectRoot, "dist/emqttd")]

export const residentBytes = (pid: number | string): number =>
  Number(/VmRSS:\s*(\d+)/.exec(fs.readFileSync(`/proc/${pid}/status`, "utf8"))?.[1]) * 1024

/** Set STORE_URL=postgres://… to measure the broker with PostgreSQL. */
const storeLines = (keeping: Keeping): ReadonlyArray<string> => {
  const url = process.env["STORE_URL"]
  if (keeping === "nothing") return ["[store]", 'durability = "memory"']
  return keeping === "kept" && url !== undefined
    ? ["[store]", 'engine = "postgres"', `url = ${JSON.stringify(url)}`]
    : []
}

export interface EmqttdProgram {
  /** The executable with its first arguments. The default is emqttdCommand(). */
  readonly command?: ReadonlyArray<string>
  /** Options of Bun for the default command. */
  readonly runtime?: ReadonlyArray<string>
}

export const startEmqttd = async (options: EmqttdProgram & {
  readonly transport?: Transport
  readonly keeping?: Keeping
  readonly stores?: Stores | undefined
  readonly seconds?: number
  readonly users?: Users
  readonly workers?: number
  /** A data directory that stays after the run. Without it, the broker gets a temporary one. */
  readonly data?: string
  readonly fleet?: FleetFiles
  /** Additional lines at the end of the settings file. */
  readonly more?: ReadonlyArray<string>
} = {}): Promise<RunningBroker> => {
  const { transport = "tcp", keeping = "default", runtime = [], seconds = 3, users = "none", workers = 1 } = options
  const command = options.command ?? emqttdCommand(runtime)
  const port = await freePort()
  const folder = scratchFolder()
  const tls = transport === "tls" ? testCertificate(folder) : undefined
  const passwords = passwordsOf(folder, options)
  const file = written(folder, "emqttd.toml", [
    "[node]",
    `data_dir = ${JSON.stringify(options.data ?? options.fleet?.data ?? path.join(folder, "data"))}`,
    `workers = ${workers}`,
    ...storeLines(keeping),
    "[log]",
    'level = "warning"',
    ...(transport === "tcp" ? [] : ["[listeners.tcp]", "enabled = false"]),
    `[listeners.${transport}]`,
    ...(tls === undefined ? [] : [`certificate = "${tls.certificate}"`, `key = "${tls.key}"`]),
    'address = "127.0.0.1"',
    `port = ${port}`,
    ...(passwords === undefined ? [] : [
      "[authentication]",
      'links = ["password_file"]',
      ...(options.fleet === undefined ? [`cache_ttl = "${users === "remembered" ? "10m" : "0s"}"`] : []),
      "[auth_password_file]",
      `path = "${passwords}"`
    ]),
    ...(options.fleet === undefined ? [] : ["[http]", "enabled = false", "[listeners.ws]", "enabled = false"]),
    "[queue]",
    "capacity = 1000000",
    ...options.stores === undefined ? [] : storingSettings[options.stores],
    ...options.more ?? []
  ])
  const running = await startProcess([...command, "--config", file], port, folder, seconds)
  if (workers > 1) await linked([...command, "ctl", "cluster", "status", "--json", "--config", file], workers)
  if (options.stores === "offline") leaveSubscriber(command, port)
  return running
}

/** Leaves a persistent session that gets all messages of the load generator. */
const leaveSubscriber = ([program = "", ...first]: ReadonlyArray<string>, port: number): void => {
  const words = `sub -h 127.0.0.1 -p ${port} -i offline -c -q 1 -t lg/# -E`.split(" ")
  const { status, stderr } = spawnSync(program, [...first, ...words], { cwd: projectRoot, encoding: "utf8" })
  if (status !== 0) throw new Error(`the offline subscriber has failed: ${stderr}`)
}

/** Waits until all workers listen and have links to each other. */
const linked = async (command: ReadonlyArray<string>, workers: number): Promise<void> => {
  const [program = "", ...args] = command
  for (const deadline = Date.now() + 120_000;;) {
    const { stdout } = spawnSync(program, args, { cwd: projectRoot, encoding: "utf8", maxBuffer: 2 ** 26 })
    const { members = [] } = JSON.parse(stdout || "{}") as { members?: ReadonlyArray<{ link: string }> }
    if (members.length === workers && members.every(({ link }) => link !== "down")) return
    if (Date.now() > deadline) throw new Error("the workers did not connect to each other within two minutes")
    await pause(50)
  }
}

export const emqttd = (): Broker => {
  const { version } = JSON.parse(fs.readFileSync(path.join(projectRoot, "package.json"), "utf8")) as { version: string }
  return {
    id: "emqttd",
    title: `emqttd ${version}`,
    takesPart: () => true,
    start: (setup) =>
      startEmqttd({
        ...setup,
        // loopDelay.ts slows the broker down a little, so it is only loaded for scenarios that show its figures.
        runtime: setup.keeping === undefined || setup.workers !== undefined
          ? []
          : ["--preload", path.join(import.meta.dirname, "loopDelay.ts")]
      })
  }
}

const base = (program: string): Broker => ({
  id: "base",
  title: "BASE",
  takesPart: () => true,
  start: (setup) => startEmqttd({ ...setup, command: [program] })
})

export const flashmq = (program: string): Broker => {
  const version = firstMatch(program, ["--version"], /FlashMQ Version (\S+)/i) ?? "of unknown version"
  return {
    id: "flashmq",
    title: `FlashMQ ${version}`,
    takesPart: ({ stores }) => stores === undefined,
    start: async (setup) => {
      const { fleet, transport, workers } = setup
      const port = await freePort()
      const folder = scratchFolder()
      const passwords = passwordsOf(folder, setup)
      const tls = transport === "tls" ? testCertificate(folder) : undefined
      const file = written(folder, "flashmq.conf", [
        "listen {",
        `  protocol ${transport === "ws" ? "websockets" : "mqtt"}`,
        ...(tls === undefined ? [] : [`  fullchain ${tls.certificate}`, `  privkey ${tls.key}`]),
        `  port ${port}`,
        "  inet_protocol ip4",
        "  inet4_bind_address 127.0.0.1",
        "}",
        passwords === undefined ? "allow_anonymous true" : `mosquitto_password_file ${passwords}`,
        ...(fleet === undefined ? [] : [`storage_dir ${fleet.data}`]),
        ...(workers === undefined ? [] : [`thread_count ${workers}`]),
        "quiet true",
        `log_file ${path.join(folder, "flashmq.log")}`
      ])
      return startProcess([program, "--config-file", file], port, folder)
    }
  }
}

/** The peer that syncs a message before its PUBACK. Only quorum queues do that, and the default is a classic queue. */
const rabbitmq = (program: string): Broker => {
  const plugins = fs.readdirSync(path.resolve(fs.realpathSync(program), "../../plugins"))
  return {
    id: "rabbitmq",
    title: `RabbitMQ ${/rabbitmq_mqtt-(\d+\.\d+\.\d+)/.exec(plugins.join())?.[1] ?? "of unknown version"}`,
    takesPart: ({ keeping, workers }) => keeping === "kept" && workers === undefined,
    start: async () => {
      const server = await RabbitMq.make({
        program: path.resolve(program),
        erlangFlags: "+sbwt none +sbwtdcpu none +sbwtdio none", // busy waiting would count as CPU time
        settings: [
          "mqtt.durable_queue_type = quorum",
          "mqtt.prefetch = 20", // as many messages in flight as Mosquitto has
          "log.connection.level = error"
        ]
      })
      const stop = () => server.remove().then(() => ({}))
      await server.start().catch((error) => stop().then(() => Promise.reject(error)))
      return { pid: server.pid, port: server.port, stop }
    }
  }
}

/** floor.ts is no broker, so no ratio refers to it. It knows no passwords, and keeps no sessions. */
const floor: Broker = {
  id: "floor",
  title: "floor on Bun",
  takesPart: ({ id, keeping, load, transport, users, workers }) =>
    everydayRows.includes(id) || (keeping ?? users ?? transport) === undefined && load !== "restart" &&
      (workers === undefined ? load[0] !== "retain" : load[0] === "pubsub"),
  start: async ({ keeping, stores, workers = 1 }) => {
    const [port, folder] = [await freePort(), scratchFolder()]
    const command = [process.execPath, path.join(import.meta.dirname, "floor.ts"), `${port}`, `${workers}`, folder]
    if (stores !== undefined) command.push(stores === "rule" ? "--rule" : "--log")
    if (keeping === "kept") command.push("--keep")
    const running = await startProcess(command, port, folder)
    if (workers > 1) await pause(300) // one worker listens, and the others have got the same signal to do so
    return running
  }
}

/** Returns the brokers in BROKERS. The default is emqttd, Mosquitto, the floor, and each broker whose path is set. */
export const chosenBrokers = (): ReadonlyArray<Broker> => {
  const { BASE, BROKERS, FLASHMQ, RABBITMQ } = process.env
  const known = new Map(Object.entries({
    emqttd,
    ...BASE && { base: () => base(BASE) },
    mosquitto,
    ...FLASHMQ && { flashmq: () => flashmq(FLASHMQ) },
    ...RABBITMQ && { rabbitmq: () => rabbitmq(RABBITMQ) },
    floor: () => floor
  }))
  return (BROKERS?.split(",") ?? [...known.keys()]).map((name) => {
    const make = known.get(name)
    if (make !== undefined) return make()
    throw new Error(
      `BROKERS: unknown broker "${name}". Choose from ${
        [...known.keys()].join(", ")
      }, or set BASE, FLASHMQ or RABBITMQ.`
    )
  })
}
