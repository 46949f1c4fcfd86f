// `make bench WHAT=connections`: 500,000 clients with a subscription each on one machine, and then a message to each of
// them. Workers and load generators have at most 19,000 connections each, so a limit of 20,000 open files is enough. It
// needs about 12 GiB. Environment: CLIENTS=500000, RATE=1500, WORKERS.
// Only a run without them writes docs/benchmarks.md.
import { execFile, spawn } from "node:child_process"
import * as fs from "node:fs"
import * as os from "node:os"
import { text } from "node:stream/consumers"
import { setTimeout as pause } from "node:timers/promises"
import { promisify } from "node:util"
import { builtExecutable, freePort, residentBytes, scratchFolder, startEmqttd } from "./brokers.ts"
import { buildLoadGenerator, program, type Result } from "./loadGenerator.ts"
import { millisOf } from "./millisOf.ts"
import { ProbeClient } from "./ProbeClient.ts"
import { median } from "./report.ts"
import { writeSection } from "./writtenSection.ts"

const clients = Number(process.env["CLIENTS"] ?? 500_000)
const generators = Math.ceil(clients / 19_000)
const workers = Number(process.env["WORKERS"] ?? Math.max(2, generators))
const [executable = ""] = builtExecutable()
/** Limit of clients, in all generators together, that wait for their CONNACK at the same time. */
const atOnce = 2_000
/** New clients in a second. With 0 they come as fast as the broker takes them, and the machine has no time to spare. */
const rate = Number(process.env["RATE"] ?? 1_500)

/** The resident memory, CPU time and open files of all workers. Linux reports the files from version 6.2 on. */
const usageOf = (parent: number) => {
  const sum = { bytes: 0, seconds: 0, files: 0 }
  for (const pid of fs.readdirSync("/proc").filter((name) => /^\d+$/.test(name))) {
    try {
      const fields = fs.readFileSync(`/proc/${pid}/stat`, "utf8").replace(/^.*\) /, "").split(" ").map(Number)
      if (fields[1] !== parent) continue
      sum.seconds += ((fields[11] ?? 0) + (fields[12] ?? 0)) / 100
      sum.bytes += residentBytes(pid)
      sum.files += fs.statSync(`/proc/${pid}/fd`).size
    } catch {
      // This process has just ended.
    }
  }
  return sum
}

const startGenerator = (index: number, port: number) => {
  const options = {
    port,
    conns: Math.floor((clients + index) / generators),
    network: index + 1,
    sources: 100,
    prefix: `fleet${index}`,
    qos: 1,
    window: 1_000,
    keepalive: 3_600,
    "at-once": Math.ceil(atOnce / generators),
    rate: rate / generators,
    "max-secs": 1_800
  }
  const args = Object.entries(options).flatMap(([name, value]) => [`--${name}`, String(value)])
  const child = spawn(program, ["fleet", "--wait", "--json", ...args])
  let said = ""
  child.stderr.on("data", (chunk) => (said += chunk))
  const says = async (word: string) => {
    for (; !said.includes(word); await pause(100)) if (child.exitCode !== null) throw new Error(`loadgen: ${said}`)
  }
  return { child, says, output: text(child.stdout) }
}

const secondsOf = async (work: () => Promise<unknown>): Promise<number> => (await millisOf(work)) / 1000

buildLoadGenerator()
const data = scratchFolder()
const httpPort = await freePort()
const broker = await startEmqttd({ command: [executable], workers, data, more: ["[http]", `port = ${httpPort}`] })
const status = ["ctl", "status", "--data", data]
const questions = Object.entries({
  // Linux shares the cores between terminals first, and then between the processes of each terminal.
  "`emqttd ctl status` in another terminal": () => promisify(execFile)("setsid", ["--wait", executable, ...status]),
  "`emqttd ctl status` in the broker's terminal": () => promisify(execFile)(executable, status),
  "`/metrics`": async () => {
    const answer = await fetch(`http://127.0.0.1:${httpPort}/metrics`)
    if (!(await answer.text()).includes("emqttd_")) throw new Error(`/metrics: status ${answer.status}`)
  },
  "one more CONNECT": async () => (await ProbeClient.connect(broker.port, "probe", 0)).client.socket.destroy()
})

/** Asks each question once. A question without an answer counts as Infinity. */
const askAll = async (): Promise<ReadonlyArray<number>> => {
  const times: Array<number> = []
  for (const [, ask] of questions) times.push(await secondsOf(ask).catch(() => Infinity))
  const { bytes, files, seconds } = usageOf(broker.pid)
  const usage = `${files} open files, ${(bytes / 1e9).toFixed(2)} GB, ${seconds.toFixed(1)} s of CPU time`
  console.error(`${process.uptime().toFixed(0)} s: ${usage}; answers in ${times.map((t) => t.toFixed(2)).join(", ")} s`)
  return times
}

let fleet: ReadonlyArray<ReturnType<typeof startGenerator>> = []
try {
  // The first question loads the code that answers it.
  await askAll()
  // For 30 s after the last worker has joined, each worker tells all others of each new client.
  await pause(35_000)
  const idle = usageOf(broker.pid)
  fleet = Array.from({ length: generators }, (_, index) => startGenerator(index, broker.port))
  const served = secondsOf(() => Promise.all(fleet.map(({ says }) => says("served"))))
  const meanwhile: Array<ReadonlyArray<number>> = []
  while (await Promise.race([served, pause(10_000)]) === undefined) meanwhile.push(await askAll())
  const { seconds } = usageOf(broker.pid)
  await pause(15_000)
  const { bytes } = usageOf(broker.pid)
  const afterwards = await askAll()
  for (const { child } of fleet) child.stdin.write("\n")
  const delivered = await secondsOf(() => Promise.all(fleet.map(({ says }) => says("delivered"))))
  for (const { child } of fleet) child.stdin.end()
  const results = await Promise.all(fleet.map(async ({ output }): Promise<Result> => JSON.parse(await output)))
  const total = (key: string) => results.reduce((sum, result) => sum + Number(result[key]), 0).toLocaleString("en")
  const shown = (time = Infinity) => time === Infinity ? "no answer" : `${time.toFixed(2)} s`
  const table = [
    `${
      os.cpus()[0]?.model
    }, ${os.cpus().length} cores shared by ${workers} workers and ${generators} load generators; \`make bench WHAT=connections\`.`,
    "",
    `| ${clients.toLocaleString("en")} clients with a subscription each${
      rate > 0 ? `, ${rate.toLocaleString("en")} new ones a second` : ""
    } | |`,
    "| --- | ---: |",
    `| time until all have subscribed | ${(await served).toFixed(0)} s |`,
    `| refused attempts; lost connections | ${total("retries")}; ${total("conn_lost")} |`,
    `| CPU time of the broker for each client | ${((seconds - idle.seconds) / clients * 1e6).toFixed(0)} µs |`,
    `| memory for each client, beyond idle workers | ${((bytes - idle.bytes) / clients / 1000).toFixed(1)} KB |`,
    `| resident memory of all workers | ${(bytes / 1e9).toFixed(1)} GB |`,
    `| one QoS 1 message to each client; missing messages | ${delivered.toFixed(0)} s; ${total("lost")} |`,
    ...questions.map(([name], at) => {
      const times = meanwhile.map((one) => one[at] ?? Infinity)
      const cells = [median(times), Math.max(0, ...times), afterwards[at]].map((time) => shown(time))
      return `| ${name}: median and longest while they connect; afterwards | ${cells.join("; ")} |`
    })
  ].join("\n")
  console.log(table)
  if (["CLIENTS", "RATE", "WORKERS", "EMQTTD"].every((name) => process.env[name] === undefined)) {
    writeSection("benchmarks.md", "bench WHAT=connections", table)
  }
} finally {
  for (const { child } of fleet) child.kill()
  await broker.stop()
  fs.rmSync(data, { recursive: true, force: true })
}
