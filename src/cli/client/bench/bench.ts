// Measures for `emqttd bench` how fast a broker delivers, with which latency, and how many messages it loses.
import { performance } from "node:perf_hooks"
import { setTimeout as sleep } from "node:timers/promises"
import { hostPort } from "../../../base/platform/hostPort.ts"
import { onSignals } from "../../../base/platform/Signals.ts"
import { printError, type Warn } from "../../../base/terminal/StandardOutput.ts"
import { brokerOf, versionOf } from "../brokerOf.ts"
import { type ClientArguments, UsageError } from "../ClientArguments.ts"
import type { benchOptions } from "../options.ts"
import { Load, type LoadRequest } from "./Load.ts"

type BenchArguments = ClientArguments<keyof typeof benchOptions>

const requestOf = (args: BenchArguments, warn: Warn): LoadRequest => {
  const clients = args.integer("clients", 1, 60_000) ?? 10
  const publishers = args.integer("publishers", 1, 60_000) ?? clients
  const topics = args.integer("topics", 1, 60_000) ?? clients
  if (publishers > clients) throw new UsageError(`--publishers ${publishers}: there are only ${clients} clients (-n)`)
  if (topics > clients) throw new UsageError(`-t ${topics}: there are only ${clients} clients (-n)`)
  return {
    broker: brokerOf(args, warn),
    version: versionOf(args),
    clients,
    publishers,
    topics,
    qos: args.qos("qos"),
    sizeBytes: args.integer("size", 8, 200_000_000) ?? 64,
    rate: args.integer("rate", 1, 100_000_000)
  }
}

const whole = (value: number): string => Math.round(value).toLocaleString("en-US")
const rounded = (value: number): number => Number(value.toPrecision(3))
const millis = (value: number): string => `${rounded(value)} ms`

/** Messages that take longer count as lost. */
const timeoutMillis = 3_000

/** Waits for the messages under way. */
const settle = async (load: Load): Promise<void> => {
  for (let last = load.received, quietSince = performance.now(); load.received < load.expected;) {
    await sleep(20)
    if (load.received !== last) quietSince = performance.now()
    else if (performance.now() - quietSince > timeoutMillis) return
    last = load.received
  }
}

const showProgress = (load: Load): () => void => {
  const startedAt = performance.now()
  let before = 0
  const timer = setInterval(() => {
    const { latencies, received } = load
    const second = String(Math.round((performance.now() - startedAt) / 1000)).padStart(4)
    const median = millis(latencies.percentile(0.5))
    printError(`${second} s  ${whole(received - before).padStart(11)} messages/s  median latency ${median}`)
    before = received
  }, 1_000)
  return () => clearInterval(timer)
}

const tickMillis = 20
const fullCore = 0.9
const lateMillis = 10

/**
 * Finds out whether the load generator, rather than the broker, limited a measurement. That is so if the generator used
 * its whole processor core, or other programs kept it waiting.
 */
export class GeneratorLoad {
  private readonly startedAt = performance.now()
  private readonly cpuBefore = process.cpuUsage()
  private readonly timer: ReturnType<typeof setInterval>
  private lastTick = performance.now()
  private ticks = 0
  private late = 0

  constructor() {
    this.timer = setInterval(() => {
      const now = performance.now()
      this.late += Math.max(0, now - this.lastTick - tickMillis)
      this.lastTick = now
      this.ticks++
    }, tickMillis)
  }

  /** `cores` is the average number of cores that the generator used. */
  stop(): { readonly cores: number; readonly limit: "none" | "core" | "machine" } {
    clearInterval(this.timer)
    const { system, user } = process.cpuUsage(this.cpuBefore)
    const cores = (system + user) / 1000 / (performance.now() - this.startedAt)
    const isLate = this.late / Math.max(1, this.ticks) > lateMillis
    return { cores, limit: cores > fullCore ? "core" : isLate ? "machine" : "none" }
  }
}

const measure = async (load: Load, seconds: number) => {
  const generator = new GeneratorLoad()
  const startedAt = performance.now()
  const hideProgress = process.stderr.isTTY ? showProgress(load) : () => {}
  let offSignals = () => {}
  load.start()
  await Promise.race([
    sleep(seconds * 1000),
    // An interrupted measurement has a result too.
    new Promise<void>((resolve) => offSignals = onSignals(["SIGINT", "SIGTERM"], () => resolve()))
  ])
  load.stopPublishing()
  const elapsed = (performance.now() - startedAt) / 1000
  const { received, sent } = load
  const { cores, limit } = generator.stop()
  hideProgress()
  offSignals()
  await settle(load)
  return { elapsed, receivedPerSecond: received / elapsed, sentPerSecond: sent / elapsed, cores, limit }
}

const limits = {
  none: [],
  core: [
    "The load generator was the limit, not the broker: it used its whole processor core, and the broker can do more.",
    "Start several at once, on other machines if you can, or set a lower --rate to measure latency."
  ],
  machine: [
    "The load generator was the limit, not the broker: this machine did not run it in time.",
    "Measure on a machine with less to do, or set a lower --rate."
  ]
}

/** Returns the exit code. Rejects with a BrokerFailed if no client can connect. */
export const bench = async (args: BenchArguments, warn: Warn): Promise<number> => {
  const request = requestOf(args, warn)
  const seconds = args.integer("seconds", 1, 2_000_000) ?? 10
  const load = new Load(request)
  await load.connect()
  if (request.broker.owner?.isUsed === true) {
    warn("the clients use the admin socket, so this measures one worker without TCP or access rules. Add -u and -P")
  }
  const { cores, elapsed, limit, receivedPerSecond, sentPerSecond } = await measure(load, seconds)
  const { connections, failures, latencies } = load
  const lost = Math.max(0, load.expected - load.received)
  const connectionsLost = load.lost
  await load.close()
  if (args.has("json")) {
    console.log(JSON.stringify({
      clients: request.clients,
      publishers: request.publishers,
      topics: request.topics,
      qos: request.qos,
      size_bytes: request.sizeBytes,
      rate: request.rate ?? null,
      seconds: rounded(elapsed),
      sent: load.sent,
      received: load.received,
      lost,
      refused: load.refused,
      sent_per_second: Math.round(sentPerSecond),
      received_per_second: Math.round(receivedPerSecond),
      latency_ms: {
        p50: rounded(latencies.percentile(0.5)),
        p90: rounded(latencies.percentile(0.9)),
        p99: rounded(latencies.percentile(0.99)),
        p999: rounded(latencies.percentile(0.999)),
        max: rounded(latencies.highest)
      },
      connections,
      connections_failed: failures.length,
      connections_lost: connectionsLost,
      generator_cores: rounded(cores),
      generator_is_limit: limit !== "none"
    }))
    return 0
  }
  const { host, port } = request.broker
  const shares = [["median", 0.5], ["90 %", 0.9], ["99 %", 0.99], ["99.9 %", 0.999]] as const
  const latencyTexts = shares.map(([name, share]) => `${name} ${millis(latencies.percentile(share))}`)
  const lines = [
    `${
      hostPort(host, port)
    }, QoS ${request.qos}, ${request.sizeBytes} bytes, ${connections} clients, ${request.topics} topics, ${
      rounded(elapsed)
    } s`,
    `sent         ${whole(load.sent)}, ${whole(sentPerSecond)} a second`,
    `received     ${whole(load.received)}, ${whole(receivedPerSecond)} a second`,
    `lost         ${whole(lost)}`,
    `latency      ${[...latencyTexts, `highest ${millis(latencies.highest)}`].join(", ")}`
  ]
  if (load.refused > 0) lines.push(`refused      ${whole(load.refused)} messages`)
  if (failures[0] !== undefined) lines.push(`not connected  ${failures.length} clients: ${failures[0].message}`)
  if (connectionsLost > 0) lines.push(`disconnected ${connectionsLost} clients`)
  if (request.rate !== undefined && sentPerSecond < request.rate * 0.95) {
    lines.push(`The publishers could not send the ${whole(request.rate)} messages a second that --rate asks for.`)
  }
  lines.push(...limits[limit])
  console.log(lines.join("\n"))
  return 0
}
