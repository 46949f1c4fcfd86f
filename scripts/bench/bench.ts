// `make bench`: measures emqttd and other brokers with the scenarios of scenarios.ts, and writes its section of
// docs/benchmarks.md. Environment: RUNS=3 SECS=3 WARMUP=1.5, QUICK=1 (one short run), ONLY=qos0,fanout,
// BROKERS=mosquitto,emqttd, MOSQUITTO=path, FLASHMQ=path, EMQTTD="command", and STORE_URL=postgres://… for `durable`
// and `offline`.
// Invariant: only a complete run changes docs/benchmarks.md.
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { type Broker, chosenBrokers, projectRoot, startEmqttd } from "./brokers.ts"
import { buildLoadGenerator, type Result, runLoadGenerator } from "./loadGenerator.ts"
import { type Frame, pageSection, type Row, terminalReport } from "./report.ts"
import { hasFloor, type Scenario, scenarioNamed, scenarios } from "./scenarios.ts"
import { runClusterProbe } from "./clusterProbe.ts"
import { runRecoveryProbe } from "./recoveryProbe.ts"
import { runSubscribeProbe } from "./subscribeProbe.ts"
import { writeSection } from "./writtenSection.ts"

const numberFrom = (name: string, otherwise: number): number => {
  const given = process.env[name]
  if (given === undefined || given === "") return otherwise
  const value = Number(given)
  if (!(value > 0)) throw new Error(`${name}=${given}: expected a number above 0`)
  return value
}

const quick = (process.env["QUICK"] ?? "") !== ""
const runs = numberFrom("RUNS", quick ? 1 : 3)
const seconds = numberFrom("SECS", quick ? 1 : 3)
const warmup = numberFrom("WARMUP", 1.5) // for just-in-time compilers; all brokers get the same time

const argumentsOf = (scenario: Scenario): ReadonlyArray<string> => [
  ...(typeof scenario.load === "string" ? [] : scenario.load),
  ...(scenario.timed ? ["--secs", String(seconds)] : []),
  ...(scenario.load[0] === "pubsub" ? ["--warmup", String(warmup)] : [])
]

const measure = async (scenario: Scenario, broker: Broker): Promise<Result> => {
  try {
    if (scenario.load === "recovery") return await runRecoveryProbe()
    if (scenario.nodes === 2) return await runClusterProbe(argumentsOf(scenario))
    const { transport = "tcp", keeping = "default", users = "none", workers } = scenario
    const running = workers === undefined
      ? await broker.start(transport, keeping, seconds, users)
      : await startEmqttd({ transport, workers })
    let loop: Result = {}
    try {
      if (scenario.load[0] === "churn") {
        await runLoadGenerator([...scenario.load, "--secs", String(Math.ceil(warmup))], running)
      }
      const result = scenario.load === "subscribe"
        ? await runSubscribeProbe(running.port)
        : await runLoadGenerator(argumentsOf(scenario), running)
      loop = await running.stop()
      return { ...result, ...loop }
    } finally {
      await running.stop()
    }
  } catch (error) {
    return { error: error instanceof Error ? error.message : String(error) }
  }
}

const environmentGiven = (): string =>
  ["RUNS", "SECS", "WARMUP", "QUICK", "ONLY", "BROKERS", "EMQTTD", "STORE_URL"]
    .flatMap((name) => process.env[name] === undefined ? [] : [`${name}=${JSON.stringify(process.env[name])} `]).join(
      ""
    )

const programsGiven = (): string =>
  ["MOSQUITTO", "FLASHMQ"].flatMap((name) => process.env[name] === undefined ? [] : [`${name}=… `]).join("")

const setup = (startedAt: Date, chosen: ReadonlyArray<Broker>): Frame["setup"] => {
  const distribution = fs.existsSync("/etc/os-release")
    ? /^PRETTY_NAME="?([^"\n]+)/m.exec(fs.readFileSync("/etc/os-release", "utf8"))?.[1]
    : undefined
  return [
    ["date", startedAt.toISOString().slice(0, 16).replace("T", " ") + " UTC"],
    [
      "machine",
      `${os.cpus()[0]?.model ?? os.arch()}, ${os.cpus().length} cores shared by broker and load generator, ${
        Math.round(os.totalmem() / 2 ** 30)
      } GiB, Linux ${os.release()}${distribution === undefined ? "" : `, ${distribution}`}`
    ],
    ["versions", `${chosen.map((broker) => broker.title).join(", ")}, Bun ${process.versions["bun"] ?? "-"}`],
    ["command", `\`${programsGiven()}${environmentGiven()}make bench\``],
    [
      "method",
      `medians of ${runs} run${
        runs === 1 ? "" : "s"
      } of ${seconds} s after ${warmup} s of warm-up, brokers in turn, a fresh process each time; ` +
      "64-byte payloads, MQTT 3.1.1"
    ]
  ]
}

const progress = (scenario: Scenario, result: Result): string =>
  typeof result["error"] === "string"
    ? `FAILED: ${result["error"]}`
    : scenario.figures.map((figure) => `${figure.key} ${Math.round(Number(result[figure.key]) * 100) / 100}`).join("  ")

const main = async (): Promise<number> => {
  const only = (process.env["ONLY"] ?? "").split(",").filter((id) => id !== "")
  const selected = only.length > 0 ? only.map(scenarioNamed) : scenarios
  const chosen = chosenBrokers()
  buildLoadGenerator()
  const startedAt = new Date()
  const load = os.loadavg()[0] ?? 0
  if (load > 0.5) console.log(`warning: this machine is busy (load ${load.toFixed(1)}), so the figures will be too low`)

  const folder = path.join(projectRoot, "dist/bench")
  fs.mkdirSync(folder, { recursive: true })
  const rawFile = path.join(folder, `results-${startedAt.toISOString().replace(/[:.]/g, "-")}.jsonl`)
  const rows: Array<Row> = []
  for (let run = 1; run <= runs; run++) {
    for (const scenario of selected) {
      for (const broker of run % 2 ? chosen : chosen.toReversed()) {
        if (broker.lacks.includes(scenario.transport ?? "tcp")) continue
        const isOurs = scenario.load === "recovery" || scenario.nodes === 2 || scenario.workers !== undefined
        if (isOurs && broker.id !== "emqttd") continue
        if (broker.id === "floor" && !hasFloor(scenario)) continue
        const result = await measure(scenario, broker)
        const row: Row = { scenario: scenario.id, broker: broker.id, run, result }
        rows.push(row)
        fs.appendFileSync(rawFile, JSON.stringify({ ...row, at: new Date().toISOString() }) + "\n")
        console.log(`${run}/${runs} ${scenario.id.padEnd(11)} ${broker.id.padEnd(9)} ${progress(scenario, result)}`)
      }
    }
  }

  const frame: Frame = { brokers: chosen, scenarios: selected, rows, setup: setup(startedAt, chosen) }
  console.log(`\n${terminalReport(frame)}\n`)
  const isWhole = !quick && only.length === 0 &&
    ["BROKERS", "EMQTTD", "STORE_URL"].every((name) => process.env[name] === undefined)
  if (isWhole) writeSection("benchmarks.md", "bench", pageSection(frame))
  console.log(`${isWhole ? "wrote docs/benchmarks.md. " : ""}Raw results: ${path.relative(projectRoot, rawFile)}`)
  return rows.some((row) => typeof row.result["error"] === "string") ? 1 : 0
}

try {
  process.exit(await main())
} catch (error) {
  console.error(`bench: ${error instanceof Error ? error.message : String(error)}`)
  process.exit(1)
}
