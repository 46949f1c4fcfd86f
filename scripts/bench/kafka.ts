// `make bench WHAT=kafka`: sends QoS 1 messages from 100 publishers into a real Kafka node. It compares the sink, with
// its default settings, to Mosquitto with the bridge in kafkaBridge/. Kafka's own CPU time does not count.
// Environment: RUNS=3 SECS=4 WARMUP=10 MOSQUITTO=/path. It needs Go, and the jars of `.ci/run --install`.
import { execFileSync, spawn } from "node:child_process"
import { once } from "node:events"
import * as path from "node:path"
import { setTimeout as delay } from "node:timers/promises"
import { Kafka, kafkaVersions, missingKafka } from "../../test/support/Kafka.ts"
import { cacheFolder, condaProgram, programAt } from "../../test/support/serverProcess.ts"
import { mosquitto, type RunningBroker, startEmqttd } from "./brokers.ts"
import { grouped, median, numberFrom } from "./figures.ts"
import { buildLoadGenerator, runLoadGenerator } from "./loadGenerator.ts"
import { origin, runsOf } from "./origin.ts"
import { cpuSecondsOf, rule } from "./measureRule.ts"
import { writeSection } from "./writtenSection.ts"

const [runs, seconds, warmup] = [numberFrom("RUNS", 3), numberFrom("SECS", 4), numberFrom("WARMUP", 10)]
const loads = { "full load": [], "5,000 messages a second": ["--rate", "5000"] }

/** A broker and all processes that bring its messages into Kafka. */
interface Pipeline extends Pick<RunningBroker, "pid" | "port" | "stop"> {
  readonly pids: ReadonlyArray<number>
}

const bridgeProgram = path.join(cacheFolder(), "kafkaBridge")
const peer = mosquitto(["max_inflight_messages 1000"])

const withSink = async (address: string, topic: string): Promise<Pipeline> => {
  const sink = ["[sinks.k]", 'type = "kafka"', `brokers = ["${address}"]`, `topic = "${topic}"`]
  const broker = await startEmqttd({ more: [...rule(`SELECT * FROM "lg/#"`, 'sink = "k"'), ...sink] })
  return { ...broker, pids: [broker.pid] }
}

const withBridge = async (address: string, topic: string): Promise<Pipeline> => {
  const broker = await peer.start({})
  const bridge = spawn(bridgeProgram, [`tcp://127.0.0.1:${broker.port}`, "lg/#", address, topic], {
    stdio: ["ignore", "pipe", "inherit"]
  })
  await Promise.race([once(bridge.stdout, "data"), once(bridge, "exit")])
  const stop = () => {
    bridge.kill()
    return broker.stop()
  }
  return { ...broker, pids: [broker.pid, bridge.pid ?? 0], stop }
}

/** Returns the messages per CPU second. It measures until Kafka has all, or a long queue would look cheap. */
const measure = async (kafka: Kafka, topic: string, pipeline: Pipeline, load: ReadonlyArray<string>) => {
  const cpuSeconds = () => pipeline.pids.reduce((sum, pid) => sum + cpuSecondsOf(pid), 0)
  const [before, cpuBefore] = [await kafka.count(topic), cpuSeconds()]
  const publishers = "pubsub --pubs 100 --subs 0 --layout fanin --qos 1 --size 200 --warmup 0".split(" ")
  const sent = Number((await runLoadGenerator([...publishers, ...load], pipeline))["sent"])
  for (let [count, changedAt] = [0, Date.now()]; count !== sent; await delay(100)) {
    const now = await kafka.count(topic) - before
    if (now !== count) [count, changedAt] = [now, Date.now()]
    else if (Date.now() - changedAt > 30_000) throw new Error(`Kafka has ${count} of ${sent} messages`)
  }
  return sent / (cpuSeconds() - cpuBefore)
}

const run = async (kafka: Kafka, start: typeof withSink, load: ReadonlyArray<string>): Promise<number> => {
  const topic = await kafka.createTopic({ partitions: 12 })
  const pipeline = await start(kafka.brokers()[0] ?? "", topic)
  try {
    // The warm-up has pauses, so that no queue reaches its limit.
    for (let left = warmup; left > 0; left -= 2) await measure(kafka, topic, pipeline, [...load, "--secs", "2"])
    // The broker needs a second to see that a new publisher is steady. So a run at a fixed rate is longer.
    return await measure(kafka, topic, pipeline, [...load, "--secs", `${load.length > 0 ? 5 * seconds : seconds}`])
  } finally {
    await pipeline.stop()
    await kafka.deleteTopic(topic)
  }
}

const withRange = (values: ReadonlyArray<number>): string =>
  grouped(median(values)) +
  (values.length === 1 ? "" : ` (${grouped(Math.min(...values))} to ${grouped(Math.max(...values))})`)

if (missingKafka !== undefined) throw new Error(missingKafka)
buildLoadGenerator()
execFileSync(programAt("go") ?? condaProgram("go", "go") ?? "go", ["build", "-buildvcs=false", "-o", bridgeProgram], {
  cwd: path.join(import.meta.dirname, "kafkaBridge"),
  env: { ...process.env, CGO_ENABLED: "0" },
  stdio: "inherit"
})

const rows: Array<string> = []
const kafka = await Kafka.start()
try {
  for (const [title, load] of Object.entries(loads)) {
    const [ours, theirs] = [[], []] as [Array<number>, Array<number>]
    for (let left = runs; left > 0; left--) {
      ours.push(await run(kafka, withSink, load))
      theirs.push(await run(kafka, withBridge, load))
    }
    rows.push(
      `| ${title} | ${withRange(ours)} | ${withRange(theirs)} | ${(median(ours) / median(theirs)).toFixed(2)} |`
    )
    console.log(rows.at(-1))
  }
} finally {
  await kafka.stop()
}

const section = [
  `${origin("make bench WHAT=kafka")} ${runsOf(runs, seconds, warmup)}.`,
  `100 publishers send 200 bytes with QoS 1 into 12 partitions of one node of Kafka ${kafkaVersions.newest}. ` +
  "The figures are messages per CPU second, without Kafka's time: the median, and its range if there are several runs. " +
  "A run at the fixed rate takes five times as long.",
  "",
  `| load | emqttd, queue on disk | ${peer.title} and a bridge in Go, queue in memory | ratio |`,
  "|---|---:|---:|---:|",
  ...rows
]
writeSection("reference/benchmarks.md", "bench WHAT=kafka", section.join("\n"))
