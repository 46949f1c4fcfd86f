// `make bench WHAT=sizing`: measures the memory, the disk space and the daily writes that docs/operate/sizing.md needs,
// and computes its examples from them. Each figure gets a new broker. A run takes about 33 minutes, and needs root.
// Environment: SCALE=1 multiplies all counts, EMQTTD="command". For the loads of a small machine: WARMUP=60 and
// SECS=1800 in seconds, and ONLY=idle,home measures nothing else. Only a run without them writes the page.
// Invariant: a refused client or message ends the benchmark.
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { DatabaseSync } from "node:sqlite"
import { setTimeout as pause } from "node:timers/promises"
import { builtExecutable, residentBytes, type RunningBroker, scratchFolder, startEmqttd } from "./brokers.ts"
import { grouped, numberFrom } from "./figures.ts"
import { lastRelease } from "./lastRelease.ts"
import { buildLoadGenerator, type Result, runLoadGenerator } from "./loadGenerator.ts"
import { hardware } from "./machine.ts"
import { type HomeFigures, homeLoads, measureHome } from "./measureHome.ts"
import { ProbeClient } from "./ProbeClient.ts"
import { scenarioNamed, type Transport } from "./scenarios.ts"
import { writeSection } from "./writtenSection.ts"

const scale = numberFrom("SCALE", 1)
/**
 * The file of a store grows in steps, and a step writes as much as the commits of a home do in 20 minutes. A shorter
 * window misses the step or counts it too often: in ten minutes the same home shows 26 MB or 110 MB a day.
 */
const seconds = numberFrom("SECS", 1_800)
const warmupSeconds = numberFrom("WARMUP", 60)
const only = process.env["ONLY"]?.split(",").filter(Boolean) ?? []
const scaled = (count: number): number => Math.ceil(count * scale)
const daySeconds = 86_400

/** With two digits, because runs differ by more than that: 5,979 becomes "6 KB". */
const sizeOf = (bytes: number): string => {
  const rounded = Number(bytes.toPrecision(2))
  const power = Math.min(3, Math.floor(Math.log10(Math.max(1, rounded)) / 3))
  return `${rounded / 1000 ** power} ${["bytes", "KB", "MB", "GB"][power]}`
}

interface Setup {
  readonly transport?: Transport
  readonly more?: ReadonlyArray<string>
}

const withBroker = async <A>(
  { more = [], transport = "tcp" }: Setup,
  work: (broker: RunningBroker, data: string) => Promise<A>
): Promise<A> => {
  const data = scratchFolder()
  const broker = await startEmqttd({ command: builtExecutable(), data, transport, more: [...more, ...withoutHttp] })
  try {
    return await work(broker, data)
  } finally {
    await broker.stop()
    fs.rmSync(data, { recursive: true, force: true })
  }
}

/** Several brokers run at once, so they cannot all have the port. */
const withoutHttp = ["[http]", "enabled = false"]
const stream = ["[streams.all]", 'filters = ["#"]', 'max_bytes = "16GiB"']

const load = (broker: RunningBroker, args: string): Promise<Result> =>
  runLoadGenerator([...args.split(" "), "--strict"], broker)

// --- memory ----------------------------------------------------------------------------------------------------------

const settledBytes = (broker: RunningBroker): Promise<number> => pause(1000).then(() => residentBytes(broker.pid))

/** Uses the load of a scenario of `make bench`. */
const memoryOfClient = (id: string): Promise<number> => {
  const { load: args, transport = "tcp" } = scenarioNamed(id)
  const command = [args].flat().join(" ").replace(/(?<=--conns )\d+/, (count) => `${scaled(Number(count))}`)
  return withBroker({ transport }, async (broker) => Number((await load(broker, command))["rss_bytes_per_conn"]))
}

const memoryOfEach = (count: number, add: (broker: RunningBroker, count: number) => Promise<unknown>) =>
  withBroker({}, async (broker) => {
    const before = await settledBytes(broker)
    await add(broker, count)
    return (await settledBytes(broker) - before) / count
  })

/** 500 for each client. Every fifth has a wildcard. */
const subscribe = async ({ port }: RunningBroker, count: number): Promise<void> => {
  for (let first = 0; first < count; first += 500) {
    const { client } = await ProbeClient.connect(port, `meter-${first}`, 0)
    const topics = Array.from({ length: 500 }, (_, n) => `plant/${first}/${n}/${n % 5 === 4 ? "+" : "value"}`)
    client.send({ cmd: "subscribe", messageId: 1, subscriptions: topics.map((topic) => ({ topic, qos: 1 })) })
    const suback = await client.next("suback")
    if (suback.cmd !== "suback" || suback.granted.some((code) => code !== 1)) throw new Error("a filter was refused")
  }
}

const leaveSessions = async (broker: RunningBroker, count: number): Promise<void> => {
  // The load generator keeps all connections of one call open, and each takes a file.
  for (let left = count; left > 0; left -= 2_000) {
    await load(
      broker,
      `offline --leave --qos 1 --prefix p${left} --conns ${Math.min(left, 2_000)} --count 1 --window 1000`
    )
  }
}

const retain = (broker: RunningBroker, count: number) =>
  load(broker, `retain --count ${count} --qos 1 --sub-qos 0 --window 2000`)

// --- disk space ------------------------------------------------------------------------------------------------------

/** `add` returns the number of its messages. Free pages do not count, because the store limits and reuses them. */
const diskOfEach = (setup: Setup, add: (broker: RunningBroker) => Promise<unknown>): Promise<number> =>
  withBroker(setup, async (broker, data) => {
    const messages = Number(await add(broker))
    await broker.stop()
    const database = new DatabaseSync(path.join(data, "store.sqlite"))
    const pragma = (name: string) => Number(database.prepare(`PRAGMA ${name}`).get()?.[name])
    const bytes = (pragma("page_count") - pragma("freelist_count")) * pragma("page_size")
    database.close()
    return bytes / messages
  })

const diskOfQueued = (size: number, count: number) =>
  diskOfEach({}, async (broker) => {
    const args = `offline --leave --qos 1 --conns 100 --count ${scaled(count / 100)} --size ${size} --window 1000`
    return (await load(broker, args))["messages"]
  })

const diskOfHistory = (size: number) =>
  diskOfEach({ more: stream }, async (broker) => {
    const args = `pubsub --qos 1 --pubs 100 --subs 0 --size ${size} --rate ${scaled(50_000)} --secs 3 --warmup 0`
    return (await load(broker, args))["sent"]
  })

// --- a small machine -------------------------------------------------------------------------------------------------

const table = (head: ReadonlyArray<string>, rows: ReadonlyArray<ReadonlyArray<string>>): string =>
  [head, head.map((_, n) => n === 0 ? "---" : "---:"), ...rows].map((cells) => `| ${cells.join(" | ")} |`).join("\n")

/** All brokers run at the same time, so the machine's drift cancels out of the ratio to the last release. */
const smallMachine = async (): Promise<string> => {
  const loads = homeLoads.filter(({ id }) => only.length === 0 || only.includes(id))
  const [ours = [], released = []] = [builtExecutable(), [lastRelease()]]
    .map((command) => loads.map((one) => measureHome(command, one, { seconds, warmupSeconds })))
  // A failure must not leave the other brokers and their mounts behind.
  await Promise.allSettled([...ours, ...released])
  const tableOf = (all: ReadonlyArray<HomeFigures>): string =>
    table(
      ["load", "written a day", "wake-ups a second", "CPU seconds a day", "anonymous memory"],
      all.map((one, n) => [
        loads[n]?.title ?? "",
        sizeOf(one.bytesPerDay),
        `${Number(one.wakeUpsPerSecond.toPrecision(2))}`,
        grouped(Number(one.cpuSecondsPerDay.toPrecision(2))),
        `${Math.round(one.anonymousBytes / 2 ** 20)} MiB`
      ])
    )
  console.log(`The last release, in the same run:\n\n${tableOf(await Promise.all(released))}\n`)
  return tableOf(await Promise.all(ours))
}

if (only.length > 0) {
  console.log(await smallMachine())
  process.exit(0)
}

// --- the page --------------------------------------------------------------------------------------------------------

buildLoadGenerator()
const memory = {
  worker: await withBroker({}, settledBytes),
  tcp: await memoryOfClient("idle"),
  tls: await memoryOfClient("tls-idle"),
  ws: await memoryOfClient("ws-idle"),
  session: await memoryOfEach(scaled(20_000), leaveSessions),
  subscription: await memoryOfEach(500 * scaled(400), subscribe),
  retained: await memoryOfEach(scaled(200_000), retain)
}
const queued = { small: await diskOfQueued(64, 400_000), large: await diskOfQueued(1024, 100_000) }
const history = { small: await diskOfHistory(64), large: await diskOfHistory(1024) }

const examples = [
  { name: "Pi", workers: 1, clients: 50, transport: "tcp", retained: 500, queued: 1_000, rate: 1, days: 30 },
  { name: "plant", workers: 1, clients: 2_000, transport: "tls", retained: 50_000, queued: 1e6, rate: 500, days: 7 },
  {
    name: "fleet",
    workers: 8,
    clients: 200_000,
    transport: "tls",
    retained: 200_000,
    queued: 1e7,
    rate: 3_000,
    days: 1
  }
] as const
type Example = typeof examples[number]

/** Each client has a persistent session and two subscriptions, of which the figures for both include one. */
const memoryOf = (one: Example): number =>
  one.workers * (memory.worker + one.retained * memory.retained) +
  one.clients * (memory[one.transport] + memory.session + memory.subscription)

const diskOf = (one: Example): number =>
  one.workers * 100e6 + one.queued * queued.small + one.rate * one.days * daySeconds * history.small

const text = [
  `Measured with \`make bench WHAT=sizing\` on ${hardware()}, ${os.type()}, SQLite.`,
  "### Memory per client",
  table(["item", "resident memory"], [
    ["idle worker", sizeOf(memory.worker)],
    ["TCP client with one subscription", sizeOf(memory.tcp)],
    ["TLS client with one subscription", sizeOf(memory.tls)],
    ["WebSocket client with one subscription", sizeOf(memory.ws)],
    ["offline persistent session with one subscription and message", sizeOf(memory.session)],
    ["further subscription", sizeOf(memory.subscription)],
    ["retained message of 64 bytes", sizeOf(memory.retained)]
  ]),
  "### Disk space per message",
  table(["payload", "64 bytes", "1,024 bytes"], [
    ["queued message", sizeOf(queued.small), sizeOf(queued.large)],
    ["message of history", sizeOf(history.small), sizeOf(history.large)]
  ]),
  "### SD card writes per day",
  "A home has 60 devices that send 3 messages of 80 bytes a second: 90 % retained with QoS 0, and 10 % with QoS 1. " +
  "A connected persistent session receives them. The broker has 1 GiB of memory and the default settings.",
  await smallMachine(),
  "### Examples",
  "Each client has a persistent session and two subscriptions. Payloads have 64 bytes.",
  table(["", ...examples.map(({ name }) => name)], [
    ["clients", ...examples.map((one) => `${grouped(one.clients)} ${one.transport.toUpperCase()}`)],
    ["workers", ...examples.map((one) => grouped(one.workers))],
    ["retained messages", ...examples.map((one) => grouped(one.retained))],
    ["queued messages", ...examples.map((one) => grouped(one.queued))],
    ["messages per second", ...examples.map((one) => grouped(one.rate))],
    ["days of history", ...examples.map((one) => grouped(one.days))],
    ["**memory at rest**", ...examples.map((one) => sizeOf(memoryOf(one)))],
    ["**disk**", ...examples.map((one) => sizeOf(diskOf(one)))]
  ])
].join("\n\n")
console.log(text)
if (["SCALE", "SECS", "WARMUP", "EMQTTD"].every((name) => !process.env[name])) {
  writeSection("operate/sizing.md", "bench WHAT=sizing", text)
}
