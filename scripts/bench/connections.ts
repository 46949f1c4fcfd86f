// `make bench WHAT=connections`: many clients with a subscription each on one machine, and then a message to each of them.
// Workers and load generators have at most 19,000 connections each, so a limit of 20,000 open files is enough. No further
// generator starts when the memory of the machine runs low, and the table has the number of clients that were held.
// Environment: CLIENTS=500000, RATE (1500; 1200 for more clients), WORKERS.
// BASE=/path/to/emqttd measures that executable too.
// Only a run without RATE, WORKERS, EMQTTD and BASE, and with at least 1,000,000 clients, writes
// docs/reference/benchmarks.md.
import { execFile, spawn } from "node:child_process"
import * as fs from "node:fs"
import * as path from "node:path"
import { text } from "node:stream/consumers"
import { setTimeout as pause } from "node:timers/promises"
import { promisify } from "node:util"
import { increment, sumOf } from "../../src/base/std/collections.ts"
import { freePort } from "../freePort.ts"
import { builtExecutable, residentBytes, scratchFolder, startEmqttd } from "./brokers.ts"
import { buildLoadGenerator, program, type Result } from "./loadGenerator.ts"
import { origin } from "./origin.ts"
import { millisOf } from "./millisOf.ts"
import { ProbeClient } from "./ProbeClient.ts"
import { median } from "./report.ts"
import { writeSection } from "./writtenSection.ts"

const clients = Number(process.env["CLIENTS"] ?? 500_000)
const generators = Math.ceil(clients / 19_000)
const workers = Number(process.env["WORKERS"] ?? Math.max(2, generators))
/** New clients in a second. With 0 they come as fast as the broker takes them, and the machine has no time to spare. */
const rate = Number(process.env["RATE"] ?? (clients > 500_000 ? 1_200 : 1_500))
const base = process.env["BASE"]
/**
 * For 30 s after the last worker has joined, each new client costs a connection record on each worker. And fifty
 * workers on two slow cores need over a minute until they are idle and have freed the memory of their start.
 */
const settleMillis = 100_000

const memoryInfo = (name: string): number =>
  Number(new RegExp(`${name}:\\s*(\\d+)`).exec(fs.readFileSync("/proc/meminfo", "utf8"))?.[1]) * 1024

/** Linux counts the inodes of open sockets as reclaimable. For a million clients on loopback they take 2 GB. */
const availableBytes = (): number => memoryInfo("MemAvailable") - memoryInfo("SReclaimable")

/**
 * Two generators may still be adding clients, and the heaps of the workers grow by up to 3 KB for each client's message.
 * Without that memory, the kernel scans the inodes of all sockets for something to free, and workers stall.
 */
const hasMemoryFor = (held: number): boolean => availableBytes() > 1e9 + held * 3_000
/** Below this the run ends at once, before the kernel ends some process. */
const leastBytes = 250e6

/** The fields of /proc/PID/stat after the name. None if the process has just ended. */
const statOf = (pid: string): ReadonlyArray<number> => {
  try {
    return fs.readFileSync(`/proc/${pid}/stat`, "utf8").replace(/^.*\) /, "").split(" ").map(Number)
  } catch {
    return []
  }
}

const childrenOf = (parent: number): ReadonlyArray<string> =>
  fs.readdirSync("/proc").filter((name) => /^\d+$/.test(name) && statOf(name)[1] === parent)

/** The resident memory and the CPU time of all workers. */
const usageOf = (parent: number) => {
  const sum = { bytes: 0, seconds: 0 }
  for (const pid of childrenOf(parent)) {
    const fields = statOf(pid)
    sum.seconds += ((fields[11] ?? 0) + (fields[12] ?? 0)) / 100
    sum.bytes += residentBytes(pid)
  }
  return sum
}

const secondsOf = async (work: () => Promise<unknown>): Promise<number> => (await millisOf(work)) / 1000

const startGenerator = (index: number, port: number) => {
  const conns = Math.floor((clients + index) / generators)
  // The first generator is slower, because all workers compile their code at the beginning.
  const ownRate = index === 0 ? rate / 2 : rate
  const options = {
    port,
    conns,
    network: index + 1,
    sources: 100,
    prefix: `fleet${index}`,
    qos: 1,
    window: 1_000,
    keepalive: 3_600,
    "at-once": 2_000,
    rate: ownRate,
    "max-secs": 3_600
  }
  const args = Object.entries(options).flatMap(([name, value]) => [`--${name}`, String(value)])
  const child = spawn(program, ["fleet", "--wait", "--json", ...args])
  let said = ""
  child.stderr.on("data", (chunk) => (said += chunk))
  const says = async (word: string) => {
    for (; !said.includes(word); await pause(100)) {
      if (child.exitCode !== null || child.signalCode !== null) throw new Error(`loadgen has ended: ${said}`)
    }
  }
  return { child, conns, ownRate, says, output: text(child.stdout) }
}

type Fleet = Array<ReturnType<typeof startGenerator>>

const sizeOf = (fleet: Fleet): number => fleet.reduce((sum, { conns }) => sum + conns, 0)

/** Starts one generator after the other, and returns when all their clients have subscribed. */
const connectAll = async (fleet: Fleet, port: number): Promise<void> => {
  while (fleet.length < generators && hasMemoryFor(sizeOf(fleet))) {
    const generator = startGenerator(fleet.length, port)
    fleet.push(generator)
    await (rate > 0 ? pause(generator.conns / generator.ownRate * 1000) : generator.says("served"))
    await fleet.at(-2)?.says("served")
  }
  await fleet.at(-1)?.says("served")
}

const questionsFor = (executable: string, data: string, port: number, httpPort: number) => {
  const status = ["ctl", "status", "--data", data]
  return Object.entries({
    // Linux shares the cores between terminals first, and then between the processes of each terminal.
    "`emqttd ctl status` in another terminal": () => promisify(execFile)("setsid", ["--wait", executable, ...status]),
    "`emqttd ctl status` in the broker's terminal": () => promisify(execFile)(executable, status),
    "`/metrics`": async () => {
      const response = await fetch(`http://127.0.0.1:${httpPort}/metrics`)
      if (!(await response.text()).includes("emqttd_")) throw new Error(`/metrics: status ${response.status}`)
    },
    "one more CONNECT": async () => (await ProbeClient.connect(port, "probe", 0)).client.socket.destroy()
  })
}

/** The broker logs every refusal into `logFile`. */
const startBroker = (executable: string, data: string, httpPort: number, logFile: string) =>
  startEmqttd({
    command: ["env", "EMQTTD_LOG__REPEAT_INTERVAL=0s", "sh", "-c", 'exec "$@" 2>>"$0"', logFile, executable],
    workers,
    data,
    // The first worker reserves an open file for each HTTP connection. The default leaves it only 18,680 of 20,000.
    more: ["[http]", `port = ${httpPort}`, "max_connections = 32"]
  }).catch((cause) => Promise.reject(new Error(`the broker did not start: see ${logFile}`, { cause })))

/** Prints how often the broker has logged each warning and error, and its first line. They explain lost connections. */
const printWarnings = (lines: ReadonlyArray<string>): void => {
  const byMessage = Map.groupBy(lines, (line) => / level=(?:warning|error|fatal) msg=("[^"]*"|\S+)/.exec(line)?.[1])
  for (const [message, found] of byMessage) if (message !== undefined) console.error(`${found.length} × ${found[0]}`)
}

/** Prints the refusals by worker and reason. `attempts` is the number of failures that the generators have counted. */
const printRefusals = (lines: ReadonlyArray<string>, attempts: number): void => {
  const counts = new Map<string, number>()
  for (const line of lines) {
    const reason = /"connection refused".* reason=("[^"]*"|\S+)/.exec(line) ??
      /("connection closed: too many[^"]*")/.exec(line)
    if (reason !== null) increment(counts, `worker ${/ worker=(\d+)/.exec(line)?.[1] ?? 1}: ${reason[1]}`)
  }
  for (const [reason, count] of counts) console.error(`${count} refused by ${reason}`)
  const rest = attempts - sumOf([...counts.values()], (count) => count)
  if (rest > 0) console.error(`${rest} failed without a refusal: a connect timeout, a crashed worker or a socket error`)
}

const shown = (time = Infinity): string => time === Infinity ? "no response" : `${time.toFixed(2)} s`
const gigabytes = (bytes: number): string => `${(bytes / 1e9).toFixed(1)} GB`

/** Returns the CPU time for each client in µs, and the rows of the table. */
const measure = async (executable: string) => {
  const data = scratchFolder()
  const httpPort = await freePort()
  const logFile = path.join(data, "emqttd.log")
  const broker = await startBroker(executable, data, httpPort, logFile)
  const questions = questionsFor(executable, data, broker.port, httpPort)
  const fleet: Fleet = []
  let failedAttempts = 0
  let lowest = Infinity
  const guard = setInterval(() => {
    lowest = Math.min(lowest, availableBytes())
    if (lowest > leastBytes) return
    console.error(`the memory has run out with up to ${sizeOf(fleet)} clients`)
    for (const { child } of fleet) child.kill()
  }, 250)
  /** Asks each question once. A question without a response counts as Infinity. */
  const askAll = async (): Promise<ReadonlyArray<number>> => {
    const times: Array<number> = []
    for (const [, ask] of questions) times.push(await secondsOf(ask).catch(() => Infinity))
    const { bytes, seconds } = usageOf(broker.pid)
    const memory = `${gigabytes(bytes)} resident, ${gigabytes(availableBytes())} available`
    const state = `up to ${sizeOf(fleet)} clients, ${memory}, ${seconds.toFixed(1)} s of CPU time`
    console.error(`${process.uptime().toFixed(0)} s: ${state}; responses in ${times.map(shown).join(", ")}`)
    return times
  }
  /** An orderly stop of so many connections takes minutes. */
  const killBroker = async (): Promise<void> => {
    const pids = childrenOf(broker.pid)
    const stopped = broker.stop("SIGKILL")
    for (const pid of pids) process.kill(Number(pid), "SIGKILL")
    await stopped
  }
  try {
    // The first question loads the code that responds to it.
    await Promise.all([askAll(), pause(settleMillis - 5_000)])
    const resting = usageOf(broker.pid)
    await pause(5_000)
    const idle = usageOf(broker.pid)
    const served = secondsOf(() => connectAll(fleet, broker.port))
    const usedWhenServed = served.then(() => usageOf(broker.pid))
    const meanwhile: Array<ReadonlyArray<number>> = []
    while (await Promise.race([usedWhenServed, pause(10_000)]) === undefined) meanwhile.push(await askAll())
    const held = sizeOf(fleet)
    const micros = ((await usedWhenServed).seconds - idle.seconds) / held * 1e6
    // The runtime collects its garbage after 10 s without work.
    await pause(12_000)
    const { bytes } = usageOf(broker.pid)
    const afterwards = await askAll()
    for (const { child } of fleet) child.stdin.write("\n")
    const delivered = await secondsOf(() => Promise.all(fleet.map(({ says }) => says("delivered"))))
    await killBroker()
    for (const { child } of fleet) child.stdin.end()
    const results = await Promise.all(fleet.map(async ({ output }): Promise<Result> => JSON.parse(await output)))
    failedAttempts = sumOf(results, (result) => Number(result["retries"]))
    const total = (key: string) => results.reduce((sum, result) => sum + Number(result[key]), 0).toLocaleString("en")
    const rows = new Map(Object.entries({
      "clients held": `${held.toLocaleString("en")}${held < clients ? ", then the memory ran low" : ""}`,
      "time until all have subscribed": `${(await served).toFixed(0)} s`,
      "failed attempts; lost connections": `${total("retries")}; ${total("conn_lost")}`,
      "CPU time of the broker for each client": `${micros.toFixed(0)} µs`,
      "CPU time of an idle worker in a second": `${
        ((idle.seconds - resting.seconds) / 5 / workers * 1000).toFixed(1)
      } ms`,
      "memory for each client, beyond idle workers": `${((bytes - idle.bytes) / held / 1000).toFixed(1)} KB`,
      "resident memory of all workers; least available memory": `${gigabytes(bytes)}; ${gigabytes(lowest)}`,
      "one QoS 1 message to each client; missing messages": `${delivered.toFixed(0)} s; ${total("lost")}`
    }))
    questions.forEach(([name], at) => {
      const times = meanwhile.map((one) => one[at] ?? Infinity)
      const cells = [median(times), Math.max(0, ...times), afterwards[at]].map((time) => shown(time))
      rows.set(`${name}: median and longest while they connect; afterwards`, cells.join("; "))
    })
    return { micros, rows }
  } finally {
    clearInterval(guard)
    await killBroker()
    for (const { child } of fleet) child.kill()
    const lines = fs.readFileSync(logFile, "utf8").split("\n")
    printWarnings(lines)
    printRefusals(lines, failedAttempts)
    fs.rmSync(data, { recursive: true, force: true })
  }
}

buildLoadGenerator()
const own = await measure(builtExecutable()[0] ?? "")
const former = base === undefined ? undefined : await measure(base)
const columns = former === undefined ? [own] : [own, former]
const pace = rate > 0 ? `, ${rate.toLocaleString("en")} new ones a second` : ""
const table = [
  `${origin(`CLIENTS=${clients} make bench WHAT=connections`)} ` +
  `${workers} workers and ${generators} load generators share the cores.`,
  "",
  `| ${clients.toLocaleString("en")} clients with a subscription each${pace} |${former ? " emqttd | BASE |" : " |"}`,
  `| --- |${" ---: |".repeat(columns.length)}`,
  ...[...own.rows.keys()].map((name) => `| ${name} | ${columns.map(({ rows }) => rows.get(name)).join(" | ")} |`)
].join("\n")
console.log(table)
if (former !== undefined) console.log(`\nCPU time for each client: ${(own.micros / former.micros).toFixed(2)} × BASE`)
if (clients >= 1_000_000 && ["RATE", "WORKERS", "EMQTTD", "BASE"].every((name) => process.env[name] === undefined)) {
  writeSection("reference/benchmarks.md", "bench WHAT=connections", table)
}
