// `make bench WHAT=original`: the benchmark of the Erlang emqttd as one load. 200,000 clients have a topic each, and
// 3,000 of them carry 20,000 messages a second in pairs, with QoS 0 and 125 bytes. The broker gets a worker for each
// 18,000 clients and one more, so a limit of 20,000 open files is enough.
// Environment: CLIENTS=200000 WARMUP=20 SECS=20. Only a run with all clients writes the manual and the README.
import { type ChildProcess, spawn, spawnSync } from "node:child_process"
import * as fs from "node:fs"
import * as os from "node:os"
import { setTimeout as pause } from "node:timers/promises"
import { sumOf } from "../../src/base/std/collections.ts"
import { builtExecutable, scratchFolder, startEmqttd } from "./brokers.ts"
import { grouped, numberFrom } from "./figures.ts"
import { buildLoadGenerator, errorsOf, program, runLoadGenerator } from "./loadGenerator.ts"
import { origin } from "./origin.ts"
import { writeSection } from "./writtenSection.ts"

const allClients = 200_000
const clients = numberFrom("CLIENTS", allClients)
const [warmup, seconds] = [numberFrom("WARMUP", 20), numberFrom("SECS", 20)]
const [active, perProcess, connectsPerSecond] = [3_000, 18_000, 1_500]
const workers = Math.ceil(clients / perProcess) + 1
/** For 30 s after the last worker has joined, each new client costs a connection record on each worker. */
const settleMillis = 33_000

const words = (options: Record<string, string | number>): ReadonlyArray<string> =>
  Object.entries(options).flatMap(([name, value]) => [`--${name}`, String(value)])

/** The processes share the pages of the executable, so each counts its part of them. */
const memoryOf = (pid: number): number => {
  const children = fs.readdirSync(`/proc/${pid}/task`)
    .flatMap((task) => fs.readFileSync(`/proc/${pid}/task/${task}/children`, "utf8").match(/\d+/g) ?? [])
  const rollups = [pid, ...children].map((one) => fs.readFileSync(`/proc/${one}/smaps_rollup`, "utf8"))
  return sumOf(rollups, (text) => Number(/^Pss:\s*(\d+)/m.exec(text)?.[1]) * 1024)
}

const connectionsOf = (data: string): number => {
  const [executable = "", ...first] = builtExecutable()
  const { stdout } = spawnSync(executable, [...first, "ctl", "status", "--json", "--data", data], { encoding: "utf8" })
  return (JSON.parse(stdout) as { connections: number }).connections
}

const measure = async () => {
  const data = scratchFolder()
  const broker = await startEmqttd({ command: builtExecutable(), workers, data, more: ["[http]", "enabled = false"] })
  const idle: Array<ChildProcess> = []
  try {
    await pause(settleMillis)
    for (let first = active; first < clients; first += perProcess) {
      const [conns, network] = [Math.min(perProcess, clients - first), idle.length + 1]
      const lasting = { hold: 600, "max-secs": 900, keepalive: 300 }
      const options = { conns, network, prefix: `idle${network}`, "per-conn": 1, rate: connectsPerSecond, ...lasting }
      idle.push(spawn(program, ["conn", ...words({ ...options, port: broker.port })], { stdio: "ignore" }))
      await pause(conns / connectsPerSecond * 1000)
    }
    let held = 0
    for (let before = -1; before < held && held < clients; held = connectionsOf(data) + active) {
      before = held
      await pause(10_000)
    }
    const pairs = { pubs: active / 2, subs: active / 2, rate: 20_000, size: 125 }
    const times = { warmup, secs: seconds, drain: 10, "max-secs": 900 }
    const result = await runLoadGenerator(["pubsub", ...words({ ...pairs, ...times })], broker)
    const errors = [...errorsOf(result), ...held < clients ? [`only ${held} clients`] : []]
    if (errors.length > 0) throw new Error(errors.join(", "))
    return { result, bytes: memoryOf(broker.pid) }
  } finally {
    await broker.stop()
    for (const child of idle) child.kill()
    fs.rmSync(data, { recursive: true, force: true })
  }
}

buildLoadGenerator()
const { bytes, result } = await measure()
const millis = (key: string): string => `${(Number(result[key]) / 1000).toFixed(0)} ms`
const table = [
  `| ${grouped(clients)} clients, 20,000 messages a second in and out | cores | memory | median latency | p99 |`,
  "|---|---:|---:|---:|---:|",
  "| the Erlang emqttd, as published | 4 of 8 | 8 GB | – | – |",
  `| this broker, ${workers} workers | ${
    (Number(result["broker_cpu_percent"]) / 100).toFixed(1)
  } of ${os.cpus().length} | ${(bytes / 1e9).toFixed(1)} GB | ${millis("latency_p50_us")} | ${
    millis("latency_p99_us")
  } |`
].join("\n")
console.log(table)
if (clients === allClients) {
  const setup = origin("make bench WHAT=original")
  writeSection("reference/benchmarks.md", "bench WHAT=original", `${setup}\n\n${table}`)
}
