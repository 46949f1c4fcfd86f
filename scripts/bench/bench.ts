// `make bench`: measures emqttd and other brokers with the headline scenarios of scenarios.ts, and writes their table
// and chart into docs/. With an argument such as `ordinary`, it measures other scenarios for a table of their own.
// "Measuring speed" in docs/internals/testing.md lists the settings.
// Invariant: only a complete run changes docs/, and its raw results are enough to write the same again.
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { type Broker, chosenBrokers, projectRoot } from "./brokers.ts"
import { buildLoadGenerator, type Result, runLoadGenerator } from "./loadGenerator.ts"
import { origin, runsOf } from "./origin.ts"
import { chart, errorsOf, type Frame, pageSection, type Row, terminalReport } from "./report.ts"
import { syncRate } from "./ordinaryLoad.ts"
import {
  connectRows,
  everydayRows,
  fleetRows,
  headline,
  moreRows,
  ordinaryRows,
  type Scenario,
  scenarioNamed
} from "./scenarios.ts"
import { runClusterProbe } from "./clusterProbe.ts"
import { measureFleet } from "./measureFleet.ts"
import { measureTokens } from "./measureTokens.ts"
import { runRecoveryProbe } from "./recoveryProbe.ts"
import { runSubscribeProbe } from "./subscribeProbe.ts"
import { summary, summaryTarget } from "./summary.ts"
import { readSection, writeSection } from "./writtenSection.ts"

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
const warmup = numberFrom("WARMUP", 1.5)
const part = (["ordinary", "connect", "more", "everyday", "fleet"] as const).find((name) => name === process.argv[2])
const target = part === undefined ? "bench" : `bench WHAT=${part}` as const
const rowsOf = {
  "bench": headline,
  "bench WHAT=ordinary": ordinaryRows,
  "bench WHAT=connect": connectRows,
  "bench WHAT=more": moreRows,
  "bench WHAT=everyday": everydayRows,
  "bench WHAT=fleet": fleetRows
}

/** The first line of the raw results. Each further line is a `Row`. */
interface Header extends Pick<Frame, "brokers" | "setup"> {
  readonly scenarios: ReadonlyArray<string>
  readonly measurements: number
  /** The section of the page that the run is for. */
  readonly section: typeof target | undefined
}

const atLeast = (usual: number, least = 0): number => quick ? usual : Math.max(usual, least)

const measure = async (scenario: Scenario, broker: Broker): Promise<Result> => {
  const { load } = scenario
  const runSeconds = atLeast(seconds, scenario.seconds)
  const warmupSeconds = ["emqttd", "base", "rabbitmq"].includes(broker.id)
    ? atLeast(warmup, scenario.warmupSeconds)
    : atLeast(warmup, broker.id === "floor" ? (scenario.warmupSeconds ?? 0) / 2 : 0)
  const args = [
    ...(typeof load === "string" ? [] : load),
    ...(scenario.timed ? ["--secs", String(runSeconds)] : []),
    ...(load[0] === "pubsub" ? ["--warmup", String(warmupSeconds)] : [])
  ]
  try {
    if (load === "recovery") return await runRecoveryProbe()
    if (scenario.tokens !== undefined) return await measureTokens(scenario.tokens)
    if (load === "restart") return await measureFleet(scenario, broker)
    if (scenario.nodes === 2) return await runClusterProbe(args)
    const running = await broker.start({ ...scenario, seconds: runSeconds })
    try {
      if (load[0] === "churn" && scenario.isCold !== true) {
        await runLoadGenerator([...load, "--secs", String(Math.ceil(warmupSeconds))], running)
      }
      for (let run = 0; run < (scenario.warmupRuns ?? 0); run++) {
        await runLoadGenerator([...args, "--prefix", `warm${run}`], running)
      }
      const syncs = scenario.stores === undefined ? NaN : syncRate(warmupSeconds, runSeconds)
      const result = await (load === "subscribe" ? runSubscribeProbe(running.port) : runLoadGenerator(args, running))
      const derived = { cpu_us_per_message: 1e6 / Number(result["msgs_per_broker_cpu_s"]), syncs_per_s: await syncs }
      return { ...result, ...derived, ...await running.stop() }
    } finally {
      await running.stop()
    }
  } catch (error) {
    return { error: error instanceof Error ? error.message : String(error) }
  }
}

const takesPart = (scenario: Scenario, broker: Broker): boolean => {
  if (scenario.load === "recovery" || scenario.nodes === 2 || scenario.tokens !== undefined) {
    return broker.id === "emqttd"
  }
  // The floor does not notice a publisher that waits.
  if (scenario.id.startsWith("window-")) return broker.id === "emqttd" || broker.id === "base"
  // The other brokers have the same hash for all passwords, so `fleet` has their figures.
  if (scenario.load === "restart" && scenario.users === "costly") return broker.id === "emqttd" || broker.id === "base"
  return broker.takesPart(scenario)
}

/** Describes the runs of this section. The page states the rest of the method. */
const method = (): string => {
  const lasting = (least: number, leastWarmup: number) =>
    runsOf(runs, atLeast(seconds, least), atLeast(warmup, leastWarmup))
  if (part === "fleet") return `${runs} runs, but one each with TLS and with chosen passwords`
  if (part === "everyday") {
    return `${lasting(0, 5)}. A load with a fixed number of messages first runs two or three times on other topics`
  }
  if (part === "ordinary") return lasting(6, 20)
  if (part === "connect") return `${lasting(20, 10)}. \`new-churn\` has no warm-up, and takes ${seconds} s`
  if (part === "more") return lasting(0, 0)
  return `${
    lasting(0, 0)
  }. With durable sessions, emqttd and RabbitMQ warm up for at least 10 s, and workers for 30 s. ` +
    "A run of `workers-churn` takes at least 20 s. Beside four workers, FlashMQ has four threads"
}

const progress = (scenario: Scenario, result: Result): string =>
  errorsOf(result).length > 0
    ? `FAILED: ${result["error"] ?? errorsOf(result).join(", ")}`
    : scenario.figures.map((figure) => `${figure.key} ${Math.round(Number(result[figure.key]) * 100) / 100}`).join("  ")

/** Returns the file with the raw results. */
const measureAll = async (): Promise<string> => {
  const only = (process.env["ONLY"] ?? "").split(",").filter((id) => id !== "")
  const ids = only.length > 0 ? only : rowsOf[target]
  const chosen = chosenBrokers().filter((broker) => ids.some((id) => takesPart(scenarioNamed(id), broker)))
  buildLoadGenerator()
  const startedAt = new Date()
  const load = os.loadavg()[0] ?? 0
  if (load > 0.5) console.log(`warning: this machine is busy (load ${load.toFixed(1)}), so the figures will be too low`)

  const folder = path.join(projectRoot, "dist/bench")
  fs.mkdirSync(folder, { recursive: true })
  const rawFile = path.join(folder, `results-${startedAt.toISOString().replace(/[:.]/g, "-")}.jsonl`)
  const plan = Array.from({ length: runs }, (_, index) => index + 1).flatMap((run) =>
    ids.map(scenarioNamed).filter((scenario) => run <= (scenario.runs ?? run)).flatMap((scenario) =>
      (run % 2 ? chosen : chosen.toReversed()).filter((broker) => takesPart(scenario, broker))
        .map((broker) => ({ run, scenario, broker }))
    )
  )
  const { BROKERS, DEVICES, EMQTTD = "dist/emqttd", SPREAD, STORE_URL } = process.env
  const isWhole = !quick && only.length === 0 && (BROKERS ?? STORE_URL ?? DEVICES ?? SPREAD) === undefined &&
    EMQTTD === "dist/emqttd"
  const save = (line: Header | Row) => fs.appendFileSync(rawFile, JSON.stringify({ ...line, at: new Date() }) + "\n")
  save({
    brokers: chosen,
    setup: `${origin(`make ${target}`)} ${method()}.`,
    scenarios: ids,
    measurements: plan.length,
    section: isWhole ? target : undefined
  })
  for (const { broker, run, scenario } of plan) {
    const result = await measure(scenario, broker)
    save({ scenario: scenario.id, broker: broker.id, run, result })
    console.log(`${run}/${runs} ${scenario.id.padEnd(16)} ${broker.id.padEnd(9)} ${progress(scenario, result)}`)
  }
  return rawFile
}

const page = "reference/benchmarks.md"

/** Returns the exit code. */
const report = (rawFile: string): number => {
  const lines = fs.readFileSync(rawFile, "utf8").trim().split("\n")
  const [header, ...rows] = lines.map((line): unknown => JSON.parse(line)) as [Header, ...Array<Row>]
  if (header.scenarios === undefined) {
    throw new Error(`${rawFile}: the first line does not describe a run of make bench`)
  }
  const frame: Frame = { ...header, scenarios: header.scenarios.map(scenarioNamed), rows }
  console.log(`\n${terminalReport(frame)}\n\nRaw results: ${path.relative(projectRoot, rawFile)}`)
  if (header.section !== undefined && rows.length >= header.measurements) {
    writeSection(page, header.section, pageSection(frame))
    if (header.section === "bench") {
      fs.writeFileSync(path.join(projectRoot, "docs/pictures/benchmarks.svg"), chart(frame))
    }
    writeSection("../README.md", summaryTarget, summary((name) => readSection(page, name)))
    console.log("wrote docs/reference/benchmarks.md")
  }
  return rows.some(({ result }) => errorsOf(result).length > 0) ? 1 : 0
}

try {
  process.exit(report(process.env["FROM"] || await measureAll()))
} catch (error) {
  console.error(`bench: ${error instanceof Error ? error.message : String(error)}`)
  process.exit(1)
}
