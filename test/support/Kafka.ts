// Runs real Kafka (KRaft) on loopback, and talks to it with Java's own client (KafkaTool.java).
// `Kafka.shared()` is one node for all test files of a run, so give topics, groups and users names of their own.
// `Kafka.start()` makes a cluster that a test may break.
import { type ChildProcess, spawn, spawnSync } from "node:child_process"
import { createPrivateKey, hash, randomUUID } from "node:crypto"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { createInterface } from "node:readline"
import { setTimeout as delay } from "node:timers/promises"
import { tryOr } from "../../src/base/std/errors.ts"
import { freePort } from "./freePort.ts"
import { oncePerRun, stopAfterRun } from "./runDirectory.ts"
import { cacheFolder, condaProgram, ended, programAt } from "./serverProcess.ts"

/** `.ci/run` installs both, and `make test-kafka` runs both. */
export const kafkaVersions = { newest: "4.4.0", oldest: "4.0.0" } as const

const usualVersion = process.env["TEST_KAFKA"] ?? kafkaVersions.newest

const jarsOf = (version: string) => path.join(cacheFolder(), `kafka-${version}`)
const javac = programAt("javac") ?? condaProgram("java", "javac")
const java = path.join(path.dirname(javac ?? ""), "java")

/** The reason to skip the tests. */
export const missingKafka = javac !== undefined && fs.existsSync(jarsOf(usualVersion))
  ? undefined
  : `Kafka ${usualVersion} is missing: .ci/run --install`

/** The time limit for a hook that starts Kafka. */
export const kafkaStartMillis = 240_000

/** "admin" may do everything. The others have no rights until `allow` grants them. */
export const kafkaUsers = { admin: "admin-secret", app: "app-secret", slow: "slow-secret" } as const

/**
 * Everybody may do everything on "plain". "sasl" and "saslTls" take PLAIN, SCRAM and OAUTHBEARER with an unsigned JWT.
 * "mutualTls" requires a client certificate, whose owner is the user "admin".
 */
const listeners = ["plain", "sasl", "saslTls", "mutualTls", "controller"] as const
export type KafkaListener = typeof listeners[number]

/** Compiles KafkaTool.java into the cache, once for each of its contents. */
const classPath = (version: string): string => {
  const source = path.join(import.meta.dirname, "KafkaTool.java")
  const jars = path.join(jarsOf(version), "*")
  const classes = path.join(jarsOf(version), `tool-${hash("sha256", fs.readFileSync(source)).slice(0, 16)}`)
  if (!fs.existsSync(classes)) {
    const part = fs.mkdtempSync(`${classes}-`)
    const { status, stderr } = spawnSync(javac ?? "javac", ["-proc:none", "-cp", jars, "-d", part, source])
    if (status !== 0) throw new Error(`javac: ${stderr}`)
    // Another test file may have been faster.
    tryOr(() => fs.renameSync(part, classes), undefined)
    fs.rmSync(part, { recursive: true, force: true })
  }
  return [classes, jars].join(path.delimiter)
}

/** With -Xrs, SIGQUIT ends the JVM. */
const javaOptions = (
  version: string
) => ["-Xmx768m", "-Xrs", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", classPath(version)]

interface Layout {
  readonly folder: string
  readonly version: string
  readonly nodes: number
  readonly firstPort: number
}

const portOf = ({ firstPort }: Layout, node: number, listener: KafkaListener): number =>
  firstPort + (node - 1) * listeners.length + listeners.indexOf(listener)

const nodeIds = ({ nodes }: Layout) => Array.from({ length: nodes }, (_, index) => index + 1)

const propertiesOf = (layout: Layout, node: number): Record<string, string | number> => {
  const { folder, nodes } = layout
  const majority = Math.floor(nodes / 2) + 1
  const security = "org.apache.kafka.common.security"
  const protocols = ["PLAINTEXT", "SASL_PLAINTEXT", "SASL_SSL", "SSL", "PLAINTEXT"]
  const logins = ["sasl", "sasltls"].flatMap((name) =>
    Object.entries({
      "plain":
        `plain.PlainLoginModule required user_admin="${kafkaUsers.admin}" user_app="${kafkaUsers.app}" user_slow="${kafkaUsers.slow}"`,
      "scram-sha-256": "scram.ScramLoginModule required",
      "scram-sha-512": "scram.ScramLoginModule required",
      "oauthbearer": `oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="admin"`
    }).map(([mechanism, module]) => [`listener.name.${name}.${mechanism}.sasl.jaas.config`, `${security}.${module};`])
  )
  return {
    "process.roles": "broker,controller",
    "node.id": node,
    "log.dirs": path.join(folder, `data-${node}`),
    "controller.quorum.voters": nodeIds(layout).map((id) => `${id}@127.0.0.1:${portOf(layout, id, "controller")}`)
      .join(),
    "listeners": listeners.map((name) => `${name.toUpperCase()}://127.0.0.1:${portOf(layout, node, name)}`).join(),
    "listener.security.protocol.map": listeners.map((name, index) => `${name.toUpperCase()}:${protocols[index]}`)
      .join(),
    "controller.listener.names": "CONTROLLER",
    "inter.broker.listener.name": "PLAIN",
    "default.replication.factor": nodes,
    "min.insync.replicas": majority,
    "offsets.topic.replication.factor": nodes,
    "offsets.topic.num.partitions": nodes,
    "transaction.state.log.replication.factor": nodes,
    "transaction.state.log.min.isr": majority,
    "transaction.state.log.num.partitions": nodes,
    "log.cleaner.dedupe.buffer.size": 4_194_304,
    // Tests write old timestamps.
    "log.retention.ms": -1,
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS;User:admin",
    "ssl.keystore.type": "PEM",
    "ssl.keystore.location": path.join(folder, "keystore.pem"),
    "ssl.truststore.type": "PEM",
    "ssl.truststore.location": path.join(folder, "ca.crt"),
    "ssl.principal.mapping.rules": "RULE:^.*$/admin/",
    "listener.name.mutualtls.ssl.client.auth": "required",
    "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER",
    // With this, a session ends when its token expires.
    "connections.max.reauth.ms": 3_600_000,
    "connection.failed.authentication.delay.ms": 0,
    ...Object.fromEntries(logins)
  }
}

const prepare = (layout: Layout, settings: Readonly<Record<string, string | number>> = {}): void => {
  const file = (name: string) => path.join(layout.folder, name)
  const made = spawnSync("sh", [
    path.resolve(import.meta.dirname, "../../scripts/test-ca.sh"),
    layout.folder,
    "Kafka CA"
  ])
  if (made.status !== 0) throw new Error(`test-ca.sh: ${made.stderr}`)
  const key = createPrivateKey(fs.readFileSync(file("server.key"))).export({ type: "pkcs8", format: "pem" })
  fs.writeFileSync(file("keystore.pem"), `${key}${fs.readFileSync(file("server.crt"))}`)
  for (const node of nodeIds(layout)) {
    const lines = Object.entries({ ...propertiesOf(layout, node), ...settings }).map(([name, value]) =>
      `${name}=${value}\n`
    )
    fs.writeFileSync(file(`${node}.properties`), lines.join(""))
  }
  fs.writeFileSync(file("layout.json"), JSON.stringify(layout))
}

const spawnNode = ({ folder, version }: Layout, node: number): ChildProcess => {
  const properties = path.join(folder, `${node}.properties`)
  const scram = ["SCRAM-SHA-256", "SCRAM-SHA-512"].flatMap((mechanism) =>
    Object.entries(kafkaUsers).flatMap((
      [name, password]
    ) => ["--add-scram", `${mechanism}=[name=${name},password=${password}]`])
  )
  const clusterId = hash("md5", folder, "buffer").fill(0x41, 0, 1).toString("base64url")
  const format = ["format", "--ignore-formatted", "-t", clusterId, "-c", properties, ...scram]
  const log = fs.openSync(path.join(folder, `${node}.log`), "w")
  const command = [
    java,
    ...javaOptions(version),
    "-Dorg.slf4j.simpleLogger.showDateTime=true",
    "KafkaTool",
    properties,
    ...format
  ]
  const child = spawn("sh", ["-c", `ulimit -c 0; exec "$@"`, "sh", ...command], { stdio: ["ignore", log, log] })
  fs.closeSync(log)
  fs.writeFileSync(path.join(folder, `${node}.process`), `${child.pid}`)
  stopAfterRun(child.pid ?? 0)
  child.unref()
  return child
}

const untilStarted = async ({ folder }: Layout, node: number): Promise<void> => {
  const pid = Number(fs.readFileSync(path.join(folder, `${node}.process`), "utf8"))
  for (const begun = performance.now();; await delay(100)) {
    const log = fs.readFileSync(path.join(folder, `${node}.log`), "utf8")
    if (log.includes("Kafka Server started")) return
    if (!tryOr(() => process.kill(pid, 0), false) || performance.now() - begun > kafkaStartMillis) {
      throw new Error(`Kafka node ${node} did not start:\n${log.slice(-4_000)}`)
    }
  }
}

type Content = string | Uint8Array | null

export interface JavaRecord {
  readonly key?: Content
  /** null is a tombstone. */
  readonly value: Content
  readonly headers?: ReadonlyArray<readonly [string, Content]>
  readonly partition?: number
  readonly timestamp?: number
}

export interface ProduceOptions {
  readonly compression?: "none" | "gzip" | "snappy" | "lz4" | "zstd"
  /** "open" leaves the transaction to the next call with the same `transactionalId`. */
  readonly transaction?: "commit" | "abort" | "open"
  /** The name of the topic by default. */
  readonly transactionalId?: string
}

export interface ConsumedRecord {
  readonly partition: number
  readonly offset: number
  readonly timestamp: number
  readonly key: Buffer | null
  readonly value: Buffer | null
  readonly headers: ReadonlyArray<readonly [string, Buffer | null]>
}

type Encoded = string | null
const encoded = (content: Content = null): Encoded => content === null ? null : Buffer.from(content).toString("base64")
const decoded = (text: Encoded) => text === null ? null : Buffer.from(text, "base64")

type Configs = Readonly<Record<string, string | number>>

export class Kafka {
  private readonly layout: Layout
  /** Empty for the shared node. */
  private readonly processes = new Map<number, ChildProcess>()
  private tool: ChildProcess | undefined
  private readonly calls = new Map<number, (response: { result?: unknown; error?: string }) => void>()
  private lastCall = 0

  private constructor(layout: Layout) {
    this.layout = layout
  }

  /** Call `stop` at the end of the test file: it ends the Java client, and leaves the node. */
  static async shared(): Promise<Kafka> {
    const firstPort = await freePort(listeners.length)
    const folder = oncePerRun("kafka", (folder) => {
      const layout = { folder, version: usualVersion, nodes: 1, firstPort }
      prepare(layout)
      spawnNode(layout, 1)
    })
    const layout: Layout = JSON.parse(fs.readFileSync(path.join(folder, "layout.json"), "utf8"))
    await untilStarted(layout, 1)
    return new Kafka(layout)
  }

  /** The nodes have the IDs 1 to `nodes`. With three, a topic has three replicas, of which two must be in sync. */
  static async start(options: { nodes?: 1 | 3; version?: string; settings?: Configs } = {}): Promise<Kafka> {
    const { nodes = 1, settings, version = usualVersion } = options
    const folder = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-kafka-"))
    const layout = { folder, version, nodes, firstPort: await freePort(nodes * listeners.length) }
    prepare(layout, settings)
    const kafka = new Kafka(layout)
    try {
      await Promise.all(nodeIds(layout).map((node) => kafka.restart(node)))
      return kafka
    } catch (error) {
      await kafka.stop()
      throw error
    }
  }

  /** The value for the setting `brokers`. */
  brokers(listener: KafkaListener = "plain"): ReadonlyArray<string> {
    return nodeIds(this.layout).map((node) => `127.0.0.1:${this.port(listener, node)}`)
  }

  port(listener: KafkaListener = "plain", node = 1): number {
    return portOf(this.layout, node, listener)
  }

  /** A file of scripts/test-ca.sh, such as "ca.crt", "client.crt" or "client.key". */
  file(name: string): string {
    return path.join(this.layout.folder, name)
  }

  // --- faults, not for the shared node ---------------------------------------------------------------------------------

  kill(node: number, signal: NodeJS.Signals = "SIGKILL"): Promise<void> {
    return ended(this.processOf(node), signal)
  }

  /** Its connections stay open. */
  freeze(node: number): void {
    this.processOf(node).kill("SIGSTOP")
  }

  thaw(node: number): void {
    this.processOf(node).kill("SIGCONT")
  }

  /** Starts a node that has ended, and waits until it serves. */
  restart(node: number): Promise<void> {
    const child = spawnNode(this.layout, node)
    child.ref()
    this.processes.set(node, child)
    return untilStarted(this.layout, node)
  }

  async stop(): Promise<void> {
    await Promise.all([this.tool, ...this.processes.values()].map((child) => ended(child, "SIGKILL")))
    this.tool = undefined
    if (this.processes.size > 0) fs.rmSync(this.layout.folder, { recursive: true, force: true })
  }

  // --- Java's client ---------------------------------------------------------------------------------------------------

  /** Returns the name, which is a new one by default. */
  async createTopic(options: { name?: string; partitions?: number; configs?: Configs } = {}): Promise<string> {
    const { configs = {}, name = `topic-${randomUUID()}`, partitions = 1 } = options
    await this.call("createTopic", { topic: name, partitions, configs })
    return name
  }

  /** `partitions` is the new total. */
  addPartitions(topic: string, partitions: number): Promise<void> {
    return this.call("addPartitions", { topic, partitions })
  }

  deleteTopic(topic: string): Promise<void> {
    return this.call("deleteTopic", { topic })
  }

  configure(topic: string, configs: Configs): Promise<void> {
    return this.call("configure", { topic, configs })
  }

  /** One entry for each partition. */
  describe(topic: string): Promise<ReadonlyArray<{ readonly leader: number; readonly inSync: ReadonlyArray<number> }>> {
    return this.call("describe", { topic })
  }

  /** Gives each partition back to its preferred leader. */
  electLeaders(): Promise<void> {
    return this.call("electLeaders", {})
  }

  /** Deletes the records before the offset, as retention does. */
  deleteRecords(topic: string, partition: number, offset: number): Promise<void> {
    return this.call("deleteRecords", { topic, partition, offset })
  }

  allow(user: string, operation: "read" | "write" | "describe", type: "topic" | "group", name: string): Promise<void> {
    return this.call("allow", { user, operation, type, name })
  }

  /** Sets the user's quota for producing. */
  limitRate(user: string, bytesPerSecond: number): Promise<void> {
    return this.call("limitRate", { user, bytes: bytesPerSecond })
  }

  /** The committed offsets of the group, by partition. */
  committed(group: string, topic: string): Promise<Readonly<Record<number, number>>> {
    return this.call("committed", { group, topic })
  }

  /** Whether Java's client retries after an error, for each code. */
  retriableCodes(): Promise<Readonly<Record<string, boolean>>> {
    return this.call("retriableCodes", {})
  }

  /** The sum of the end offsets. */
  count(topic: string): Promise<number> {
    return this.call("count", { topic })
  }

  /** Returns the place of each record when Kafka has acknowledged all. */
  produce(
    topic: string,
    records: ReadonlyArray<JavaRecord>,
    options: ProduceOptions = {}
  ): Promise<ReadonlyArray<{ readonly partition: number; readonly offset: number }>> {
    const written = records.map(({ headers = [], key, value, ...place }) => ({
      ...place,
      key: encoded(key),
      value: encoded(value),
      headers: headers.map(([name, content]) => [name, encoded(content)])
    }))
    return this.call("produce", { topic, records: written, ...options })
  }

  /** Returns all committed records that the topic has now, by partition and offset. `from` has first offsets. */
  async consume(topic: string, from: Readonly<Record<number, number>> = {}): Promise<ReadonlyArray<ConsumedRecord>> {
    type Row = [number, number, number, Encoded, Encoded, Array<[string, Encoded]>]
    const rows = await this.call<Array<Row>>("consume", { topic, from })
    return rows.sort((one, other) => one[0] - other[0] || one[1] - other[1]).map((
      [partition, offset, timestamp, key, value, headers]
    ) => ({
      partition,
      offset,
      timestamp,
      key: decoded(key),
      value: decoded(value),
      headers: headers.map(([name, content]) => [name, decoded(content)] as const)
    }))
  }

  private processOf(node: number): ChildProcess {
    const child = this.processes.get(node)
    if (child === undefined) throw new Error(`this test has not started node ${node}`)
    return child
  }

  private call<Result>(action: string, parts: object): Promise<Result> {
    const id = ++this.lastCall
    this.tool ??= this.startTool()
    this.tool.stdin?.write(`${JSON.stringify({ id, action, ...parts })}\n`)
    return new Promise((resolve, reject) =>
      this.calls.set(id, ({ error, result }) => {
        this.calls.delete(id)
        if (error === undefined) resolve(result as Result)
        else reject(new Error(`${action}: ${error}`))
      })
    )
  }

  private startTool(): ChildProcess {
    const properties = [`-Dservers=${this.brokers().join()}`, "-Dorg.slf4j.simpleLogger.defaultLogLevel=off"]
    const tool = spawn(java, [...javaOptions(this.layout.version), ...properties, "KafkaTool"])
    let errors = ""
    tool.stderr.on("data", (chunk) => errors += chunk)
    createInterface({ input: tool.stdout }).on("line", (line) => {
      const response = JSON.parse(line)
      this.calls.get(response.id)?.(response)
    })
    tool.once("exit", () => this.calls.forEach((settle) => settle({ error: `Java's client has ended. ${errors}` })))
    return tool
  }
}
