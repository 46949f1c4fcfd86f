// `make bench WHAT=bridge`: measures bridges of emqttd and Mosquitto to the same kind of peer, and writes its section
// of docs/benchmarks.md. Publishers are at the broker with the bridge, subscribers at the peer, and only the CPU time
// of the broker with the bridge counts. Then the peer is frozen while messages are stored for it, and resumed to
// receive them. Environment: RUNS=3 SECS=3 WARMUP=5, STORED=1000000 (0 = leave it out), MOSQUITTO=path,
// EMQTTD="command".
// Invariant: only a complete run changes docs/benchmarks.md.
import { spawnSync } from "node:child_process"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { setTimeout as delay } from "node:timers/promises"
import { freePort, type RunningBroker, scratchFolder, startEmqttd, startProcess } from "./brokers.ts"
import { buildLoadGenerator, type Result, runLoadGenerator } from "./loadGenerator.ts"
import { faultKeys, type Keeping } from "./scenarios.ts"
import { writeSection } from "./writtenSection.ts"

const numberFrom = (name: string, otherwise: number): number => {
  const value = Number(process.env[name] || otherwise)
  if (!(value >= 0)) throw new Error(`${name}=${process.env[name]}: expected a number`)
  return value
}

const runs = numberFrom("RUNS", 3)
const seconds = numberFrom("SECS", 3)
const warmup = numberFrom("WARMUP", 5) // for just-in-time compilers
const stored = numberFrom("STORED", 1_000_000)

interface Load {
  readonly title: string
  readonly qos: 0 | 1
  /** Where emqttd keeps the messages until the peer has them. Mosquitto keeps them in memory. */
  readonly keeping: Keeping
  /** The version of MQTT for emqttd, if it is not 5. Mosquitto uses its default, 3.1.1. */
  readonly protocol?: "3.1.1"
}

const loads: ReadonlyArray<Load> = [
  { title: "QoS 0", qos: 0, keeping: "default" },
  { title: "QoS 0, both with MQTT 3.1.1", qos: 0, keeping: "default", protocol: "3.1.1" },
  { title: "QoS 1, kept on disk by emqttd", qos: 1, keeping: "default" },
  { title: "QoS 1, kept in memory", qos: 1, keeping: "nothing" }
]

interface Bridging {
  readonly title: string
  readonly start: (peerPort: number, load: Omit<Load, "title">) => Promise<RunningBroker>
}

const emqttd: Bridging = {
  title: "emqttd",
  start: (peerPort, { keeping, protocol = "5", qos }) =>
    startEmqttd({
      keeping,
      more: [
        "[http]",
        "enabled = false",
        "[bridges.peer]",
        `addresses = ["mqtt://127.0.0.1:${peerPort}"]`,
        `protocol = "${protocol}"`,
        'connect_timeout = "2s"',
        'retry_max = "1s"',
        "[[bridges.peer.topics]]",
        'filter = "lg/#"',
        `qos = ${qos}`
      ]
    })
}

const mosquittoBridge = (): Bridging => {
  const program = process.env["MOSQUITTO"] || "/usr/sbin/mosquitto"
  const said = spawnSync(program, ["-h"], { encoding: "utf8" })
  const version = /mosquitto version (\S+)/.exec(`${said.stdout}${said.stderr}`)?.[1]
  if (version === undefined) throw new Error(`${program} is not Mosquitto. Set MOSQUITTO to its path.`)
  return {
    title: `Mosquitto ${version}`,
    start: async (peerPort, { qos }) => {
      const port = await freePort()
      const folder = scratchFolder()
      const file = path.join(folder, "mosquitto.conf")
      const lines = [
        `listener ${port} 127.0.0.1`,
        "allow_anonymous true",
        "log_dest none",
        // With its defaults, Mosquitto drops messages above 1,000, and only has 20 on their way.
        "max_queued_messages 0",
        "max_inflight_messages 1000",
        "connection peer",
        `address 127.0.0.1:${peerPort}`,
        "notifications false",
        "restart_timeout 1",
        `topic lg/# out ${qos}`
      ]
      fs.writeFileSync(file, lines.join("\n") + "\n")
      fs.chmodSync(folder, 0o755)
      return startProcess([program, "-c", file], port, folder)
    }
  }
}

interface Peer extends RunningBroker {
  /** The number of received messages. */
  readonly received: () => Promise<number>
}

const startPeer = async (): Promise<Peer> => {
  const httpPort = await freePort()
  // MQTT 3.1.1, which Mosquitto uses, has no limit for messages on their way.
  const limits = ["[connection]", "receive_maximum = 10000"]
  const more = ["[http]", 'address = "127.0.0.1"', `port = ${httpPort}`, ...limits]
  const running = await startEmqttd({ keeping: "nothing", more })
  return {
    ...running,
    received: async () => {
      const text = await (await fetch(`http://127.0.0.1:${httpPort}/metrics`)).text()
      const values = text.matchAll(/^emqttd_messages_total\{[^}]*direction="received"[^}]*\} (\S+)/gm)
      return [...values].reduce((sum, [, value]) => sum + Number(value), 0)
    }
  }
}

// --- messages per CPU second -----------------------------------------------------------------------------------------

const throughput = async (bridging: Bridging, load: Load): Promise<Result> => {
  const peer = await startPeer()
  const broker = await bridging.start(peer.port, load)
  try {
    const clients = "--pubs 100 --subs 100 --window 20 --outstanding 20".split(" ")
    const time = ["--warmup", String(warmup), "--secs", String(seconds)]
    const args = ["pubsub", ...clients, ...time, "--qos", String(load.qos), "--sub-port", String(peer.port)]
    return await runLoadGenerator(args, broker)
  } finally {
    await broker.stop()
    await peer.stop()
  }
}

// --- stored messages -------------------------------------------------------------------------------------------------

interface Delivery {
  readonly messages: number
  readonly storingSeconds: number
  readonly deliverySeconds: number
  readonly peakBytes: number
}

const memoryOf = (pid: number): number =>
  Number(/VmRSS:\s+(\d+)/.exec(fs.readFileSync(`/proc/${pid}/status`, "utf8"))?.[1] ?? 0) * 1024

/** The peer is frozen, and not stopped, so no other program can get its port. */
const delivery = async (bridging: Bridging): Promise<Delivery> => {
  const peer = await startPeer()
  process.kill(peer.pid, "SIGSTOP")
  const broker = await bridging.start(peer.port, { qos: 1, keeping: "kept" })
  let peakBytes = 0
  const sampling = setInterval(() => (peakBytes = Math.max(peakBytes, memoryOf(broker.pid))), 100)
  try {
    let messages = 0
    const begun = performance.now()
    while (messages < stored) {
      const load = "pubsub --layout fanin --pubs 20 --subs 0 --qos 1 --window 500 --warmup 0 --drain 30".split(" ")
      // The last round sends about as many as are missing.
      const rate = Math.min(100_000, Math.max(1_000, stored - messages))
      const result = await runLoadGenerator([...load, "--secs", "1", "--rate", String(rate)], broker)
      messages += Number(result["sent"])
    }
    const storingSeconds = (performance.now() - begun) / 1000
    process.kill(peer.pid, "SIGCONT")
    const resumed = performance.now()
    for (let before = 0, since = resumed;;) {
      const received = await peer.received()
      if (received >= messages) break
      if (received > before) since = performance.now()
      before = received
      if (performance.now() - since > 60_000) throw new Error(`only ${received} of ${messages} messages arrived`)
      await delay(100)
    }
    return { messages, storingSeconds, deliverySeconds: (performance.now() - resumed) / 1000, peakBytes }
  } finally {
    clearInterval(sampling)
    process.kill(peer.pid, "SIGCONT")
    await broker.stop()
    await peer.stop()
  }
}

// --- the report ------------------------------------------------------------------------------------------------------

const median = (values: ReadonlyArray<number>): number => {
  const sorted = values.toSorted((a, b) => a - b)
  return sorted[Math.floor(sorted.length / 2)] ?? NaN
}

const grouped = (value: number): string => Math.round(value).toString().replace(/\B(?=(\d{3})+$)/g, ",")

const throughputLine = async (brokers: ReadonlyArray<Bridging>, load: Load): Promise<string> => {
  const figures = brokers.map((): Array<number> => [])
  for (let run = 0; run < runs; run++) {
    const order = run % 2 === 0 ? [...brokers.entries()] : [...brokers.entries()].toReversed()
    for (const [index, broker] of order) {
      const result = await throughput(broker, load)
      const faults = faultKeys.flatMap((key) => Number(result[key] ?? 0) === 0 ? [] : [`${key} ${result[key]}`])
      const figure = Number(result["msgs_per_broker_cpu_s"])
      figures[index]?.push(figure)
      const perSecond = grouped(Number(result["delivered_per_s"]))
      console.log(`${load.title}, ${broker.title}: ${grouped(figure)} a CPU second, ${perSecond} a second`, ...faults)
    }
  }
  const [mosquitto = NaN, ours = NaN] = figures.map(median)
  const ratio = (ours / mosquitto).toFixed(2)
  return `| ${load.title}: messages per CPU second | ${grouped(mosquitto)} | ${grouped(ours)} | ${ratio} × |`
}

const deliveryLines = async (brokers: ReadonlyArray<Bridging>): Promise<ReadonlyArray<string>> => {
  const found: Array<Delivery> = []
  for (const broker of brokers) {
    const result = await delivery(broker)
    const { deliverySeconds, messages, peakBytes, storingSeconds } = result
    found.push(result)
    console.log(
      `${broker.title}: ${grouped(messages)} messages stored in ${storingSeconds.toFixed(1)} s, ` +
        `delivered in ${deliverySeconds.toFixed(1)} s, at most ${grouped(peakBytes / 1e6)} MB`
    )
  }
  const row = (name: string, value: (one: Delivery) => number, shown: (value: number) => string): string => {
    const [mosquitto = NaN, ours = NaN] = found.map(value)
    return `| ${name} | ${shown(mosquitto)} | ${shown(ours)} | ${(ours / mosquitto).toFixed(2)} × |`
  }
  const what = `${grouped(stored)} stored messages, QoS 1`
  return [
    row(`${what}: time to deliver`, (one) => one.deliverySeconds, (value) => `${value.toFixed(1)} s`),
    row(`${what}: highest memory`, (one) => one.peakBytes, (value) => `${grouped(value / 1e6)} MB`)
  ]
}

const brokers = [mosquittoBridge(), emqttd]
buildLoadGenerator()
const lines: Array<string> = []
if (runs > 0) { for (const load of loads) lines.push(await throughputLine(brokers, load)) }
if (stored > 0) lines.push(...await deliveryLines(brokers))
const section = [
  `${new Date().toISOString().slice(0, 10)}, ${os.cpus()[0]?.model ?? "?"}, ${os.cpus().length} cores, load average ${
    (os.loadavg()[1] ?? 0).toFixed(1)
  }; \`RUNS=${runs} SECS=${seconds} WARMUP=${warmup} make bench WHAT=bridge\`. Medians of ${runs} runs. 100 publishers, 100 subscribers at the peer.`,
  "",
  `| | ${brokers.map(({ title }) => title).join(" | ")} | ratio |`,
  "| --- | ---: | ---: | ---: |",
  ...lines
].join("\n")
console.log(`\n${section}`)
if (runs > 0 && stored >= 1_000_000) writeSection("benchmarks.md", "bench WHAT=bridge", section)
