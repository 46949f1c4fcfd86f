// Compares the speed of this build with the last release on one machine: make bench WHAT=check. On a shared machine,
// single runs differ by 30 %. So both builds run at the same time and take turns under the same load, and only the
// ratio within a round counts. The exit code is 1 if the whole confidence interval of a median ratio is below the bar,
// or if the new build lost messages. Environment: NEW=dist/emqttd, ONLY=qos0,churn, ROUNDS=15, BAR=0.97, and in seconds
// of the broker's CPU WARMUP=3 for each worker, TURN=0.2. BASE=path also compares with that build. With SCRAPE=1, the
// metrics of the new build are read every second.
import * as fs from "node:fs"
import * as path from "node:path"
import { freePort } from "../freePort.ts"
import { projectRoot, type RunningBroker, startEmqttd } from "./brokers.ts"
import { lastRelease } from "./lastRelease.ts"
import { buildLoadGenerator, type Result, runLoadGenerator } from "./loadGenerator.ts"
import { medianInterval, showsLoss } from "./medianInterval.ts"
import { errorKeys, type Scenario, scenarioNamed } from "./scenarios.ts"

const numberFrom = (name: string, otherwise: number): number => {
  const value = Number(process.env[name] || otherwise)
  if (!(value > 0)) throw new Error(`${name}=${process.env[name]}: expected a number above 0`)
  return value
}

const programFrom = (name: string): string | undefined => {
  const given = process.env[name]
  if (!given) return undefined
  const file = path.resolve(given)
  if (!fs.existsSync(file)) throw new Error(`${name}=${given}: this file does not exist`)
  return file
}

const rounds = numberFrom("ROUNDS", 15)
const bar = numberFrom("BAR", 0.97)
const cpuSeconds = numberFrom("TURN", 0.2)
const warmup = numberFrom("WARMUP", 3)

/** The just-in-time compiler optimizes differently in each process, so the rounds use several processes. */
const roundsPerProcess = 5

const defaultRows =
  "ordinary,ordinary-offline,ordinary-history,ordinary-rule,qos0,qos1,qos2,fanout,churn,workers-qos1,durable,subscriptions,retained,drain,pictures,pictures-clean"

let turns = 0

const run = (scenario: Scenario, broker: RunningBroker, secs: number): Promise<Result> => {
  // The broker learns from the first messages of a device that its PUBACKs may wait.
  const warm = scenario.load[0] === "pubsub" ? ["--warmup", scenario.load.includes("--rate") ? "0.6" : "0.1"] : []
  // The durable sessions of earlier turns stay, and would queue the messages of their topics.
  const topics = scenario.load.includes("--persistent") ? ["--prefix", `lg${turns++}`] : []
  return runLoadGenerator([...scenario.load, "--secs", String(secs), ...warm, ...topics], broker)
}

/**
 * Returns the broker's CPU seconds for one message, one subscription, or one client that connects, subscribes and
 * disconnects. Returns Infinity if no message arrived.
 */
const costOf = ({ load: [mode] }: Scenario, result: Result): number =>
  mode === "subs"
    ? Number(result["subscribe_broker_cpu_s"]) / Number(result["subscriptions"])
    : 1 / (Number(result[mode === "churn" ? "cycles_per_broker_cpu_s" : "msgs_per_broker_cpu_s"]) || 0)

/** Runs one turn. On a busy machine, a broker may get no processor during a turn. Then the turn is repeated. */
const takeTurn = async (scenario: Scenario, broker: RunningBroker, seconds: number): Promise<Result> => {
  for (let attempt = 1; attempt <= 10; attempt++) {
    const result = await run(scenario, broker, seconds)
    if (Number.isFinite(costOf(scenario, result))) return result
  }
  throw new Error(`${scenario.id}: no message arrived in 10 turns`)
}

const errorsOf = (result: Result): ReadonlyArray<string> =>
  errorKeys.flatMap((key) => Number(result[key] ?? 0) > 0 ? [`${key} ${result[key]}`] : [])

interface Round {
  /** Above 1 if the new build does more in a second of CPU. */
  readonly ratio: number
  readonly errors: ReadonlyArray<string>
}

/**
 * Runs the load until the just-in-time compiler has optimized the broker. Returns the share of a processor that the
 * broker got.
 */
const warmUp = async (scenario: Scenario, broker: RunningBroker): Promise<number> => {
  for (let used = 0;;) {
    const result = await run(scenario, broker, scenario.load.includes("--rate") ? 5 : 1)
    const cpu = Number(result["broker_cpu_s"] ?? result["subscribe_broker_cpu_s"])
    if (!(cpu > 0)) throw new Error(`${scenario.id}: the load generator measured no CPU time of the broker`)
    used += cpu
    if (used >= warmup * (scenario.workers ?? 1)) return Number(result["broker_cpu_percent"] ?? 100) / 100
  }
}

/**
 * The builds take turns in the order A, B, B, A, so a machine that steadily becomes slower affects both in the same
 * way.
 */
const measureRound = async (
  scenario: Scenario,
  base: RunningBroker,
  next: RunningBroker,
  seconds: number,
  baseFirst: boolean
): Promise<Round> => {
  const cost = { base: 0, next: 0 }
  const errors: Array<string> = []
  for (const isBase of baseFirst ? [true, false, false, true] : [false, true, true, false]) {
    const result = await takeTurn(scenario, isBase ? base : next, seconds)
    cost[isBase ? "base" : "next"] += costOf(scenario, result)
    if (!isBase) errors.push(...errorsOf(result))
  }
  return { ratio: cost.base / cost.next, errors }
}

const optionsOf = ({ keeping, stores, transport = "tcp", workers = 1 }: Scenario, program: string) => ({
  keeping: keeping ?? (stores === undefined ? "nothing" : "default"),
  stores,
  transport,
  workers,
  command: [program]
})

const startNext = async (scenario: Scenario, program: string): Promise<RunningBroker> => {
  const options = optionsOf(scenario, program)
  if (process.env["SCRAPE"] !== "1") return startEmqttd(options)
  const port = await freePort()
  const broker = await startEmqttd({ ...options, more: ["[http]", 'address = "127.0.0.1"', `port = ${port}`] })
  let failure: unknown
  const scrape = async (): Promise<void> => {
    const response = await fetch(`http://127.0.0.1:${port}/metrics`)
    await response.text()
    if (!response.ok) throw new Error(`/metrics responds with status ${response.status}`)
  }
  let last = Promise.resolve()
  const timer = setInterval(() => (last = scrape().catch((error) => void (failure = error))), 1_000)
  const stop = async () => {
    clearInterval(timer)
    await last
    const figures = await broker.stop()
    if (failure !== undefined) throw failure
    return figures
  }
  return { ...broker, stop }
}

/** Rounds with one process of each build. */
const measureProcesses = async (
  scenario: Scenario,
  programs: { readonly base: string; readonly next: string },
  count: number
): Promise<ReadonlyArray<Round>> => {
  const base = await startEmqttd(optionsOf(scenario, programs.base))
  try {
    const next = await startNext(scenario, programs.next)
    try {
      const share = Math.min(await warmUp(scenario, base), await warmUp(scenario, next))
      // On a busy machine a broker gets only part of a processor, so its turns are longer.
      const seconds = Math.min(10, Math.max(0.2, cpuSeconds / share))
      const measured: Array<Round> = []
      while (measured.length < count) {
        measured.push(await measureRound(scenario, base, next, seconds, measured.length % 2 === 0))
      }
      return measured
    } finally {
      await next.stop()
    }
  } finally {
    await base.stop()
  }
}

/** Returns the number of scenarios that fail. */
const compare = async (base: string, next: string, chosen: ReadonlyArray<Scenario>): Promise<number> => {
  console.log(`${next} against ${base}: work per second of the broker's CPU, ${rounds} rounds`)
  let failures = 0
  for (const scenario of chosen) {
    const measured: Array<Round> = []
    const ownRounds = Math.min(rounds, scenario.runs ?? rounds)
    while (measured.length < ownRounds) {
      const count = Math.min(roundsPerProcess, ownRounds - measured.length)
      measured.push(...await measureProcesses(scenario, { base, next }, count))
    }
    const interval = medianInterval(measured.map(({ ratio }) => ratio))
    const errors = measured.flatMap((round) => round.errors)
    const isLoss = showsLoss(interval, bar)
    if (isLoss || errors.length > 0) failures++
    const verdict = isLoss ? `LOSS: below ${bar}` : interval.low < bar && interval.median < bar ? "not certain" : "ok"
    console.log(
      `${scenario.id.padEnd(16)} median ${interval.median.toFixed(3)}  ` +
        `${Math.round(100 * interval.confidence)} % interval ${interval.low.toFixed(3)} to ${
          interval.high.toFixed(3)
        }  ${[verdict, ...errors].join(", ")}`
    )
  }
  return failures
}

const main = async (): Promise<number> => {
  const next = programFrom("NEW") ?? path.join(projectRoot, "dist/emqttd")
  const other = programFrom("BASE")
  const chosen = (process.env["ONLY"] || defaultRows).split(",").map(scenarioNamed)
  buildLoadGenerator()
  let failures = await compare(lastRelease(), next, chosen)
  if (other !== undefined) failures += await compare(other, next, chosen)
  return failures > 0 ? 1 : 0
}

try {
  process.exitCode = await main()
} catch (error) {
  console.error(`bench: ${error instanceof Error ? error.message : String(error)}`)
  process.exitCode = 2
}
