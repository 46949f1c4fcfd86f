// `make bench WHAT=replicas`: measures the CPU time of three nodes at an ordinary load, with replicas, without them and
// with the last release, and the first snapshot of a large store. It writes its section of docs/reference/benchmarks.md,
// unless ONLY chooses one part. It needs Linux, because it reads /proc.
import { Effect } from "effect"
import { spawnSync } from "node:child_process"
import * as fs from "node:fs"
import * as path from "node:path"
import { setTimeout as pause } from "node:timers/promises"
import { openSqlite } from "../../src/store/sqlite/SqliteEngine.ts"
import { freePort } from "../freePort.ts"
import { builtExecutable, type RunningBroker, scratchFolder, startEmqttd } from "./brokers.ts"
import { batchesFor, megabytes, payloadBytes } from "./largeStore.ts"
import { lastRelease } from "./lastRelease.ts"
import { origin } from "./origin.ts"
import { medianInterval } from "./medianInterval.ts"
import { ProbeClient } from "./ProbeClient.ts"
import { writeSection } from "./writtenSection.ts"

const { ONLY: only, RUNS = "3", SECS = "10", WARMUP = "20" } = process.env
const [rate, devices, readers] = [2_000, 1_000, 30]

const startNode = async (
  command: ReadonlyArray<string>,
  data: string,
  ports: ReadonlyArray<number>,
  at: number,
  more: ReadonlyArray<string> = []
) => {
  const addresses = ports.map((port) => `127.0.0.1:${port}`)
  const cluster = ["[cluster]", `listen = "${addresses[at]}"`, `peers = ${JSON.stringify(addresses)}`, ...more]
  return await startEmqttd({
    command,
    data,
    more: ["[http]", "enabled = false", "[listeners.ws]", "enabled = false", ...cluster]
  })
}

const cpuMicros = (nodes: ReadonlyArray<RunningBroker>): number =>
  nodes.flatMap(({ pid }) => fs.readFileSync(`/proc/${pid}/stat`, "latin1").split(" ").slice(13, 15))
    .reduce((sum, ticks) => sum + Number(ticks) * 10_000, 0)

/** Devices on all nodes publish in turn. Each message has one reader, so two of three are forwarded. */
const cpuOfMessage = async (command: ReadonlyArray<string>, isStored: boolean, more?: ReadonlyArray<string>) => {
  const folder = scratchFolder()
  const ports = [await freePort(), await freePort(), await freePort()]
  const nodes: Array<RunningBroker> = []
  for (const at of ports.keys()) nodes.push(await startNode(command, path.join(folder, `${at}`), ports, at, more))
  const connect = async (clientId: string, at: number, expiry: number) =>
    (await ProbeClient.connect(nodes[at % nodes.length]?.port ?? 0, clientId, expiry)).client
  const clients: Array<ProbeClient> = []
  for (let at = 0; at < readers; at++) {
    const reader = await connect(`reader-${at}`, Math.floor(at / 10), isStored ? 3_600 : 0)
    await reader.subscribe(`plant/${at}`)
    if (isStored) reader.socket.destroy()
    else {void (async () => {
        for (;;) await reader.receive()
      })()}
    clients.push(reader)
  }
  const senders: Array<ProbeClient> = []
  for (let at = 0; at < devices; at++) senders.push(await connect(`device-${at}`, at, 0))
  let [sent, acknowledged] = [0, 0]
  const began = performance.now()
  const sending = setInterval(() => {
    for (; sent < (performance.now() - began) * rate / 1000; sent++) {
      const [sender, topic] = [senders[sent % devices], `plant/${sent % (readers - 1)}`]
      const messageId = Math.floor(sent / devices) + 1
      sender?.send({ cmd: "publish", topic, payload: "x".repeat(64), qos: 1, messageId, dup: false, retain: false })
      void sender?.next("puback").then(() => acknowledged++)
    }
  }, 1)
  await pause(Number(WARMUP) * 1000)
  const before = { cpu: cpuMicros(nodes), acknowledged }
  await pause(Number(SECS) * 1000)
  const [cpu, count] = [cpuMicros(nodes) - before.cpu, acknowledged - before.acknowledged]
  clearInterval(sending)
  for (const { socket } of [...clients, ...senders]) socket.destroy()
  for (const node of nodes) await node.stop("SIGKILL")
  fs.rmSync(folder, { recursive: true })
  if (count < 0.95 * rate * Number(SECS)) throw new Error(`only ${count} messages were acknowledged`)
  return cpu / count
}

const cpuRow = async (title: string, isStored: boolean): Promise<string> => {
  const rounds: Array<readonly [on: number, off: number, former: number]> = []
  for (let round = 0; round < Number(RUNS); round++) {
    rounds.push([
      await cpuOfMessage(builtExecutable(), isStored),
      await cpuOfMessage(builtExecutable(), isStored, ["replicate_store = false"]),
      await cpuOfMessage([lastRelease()], isStored)
    ])
  }
  const median = (of: (round: typeof rounds[number]) => number) => medianInterval(rounds.map(of)).median
  const times = [0, 1, 2].map((at) => `${median((round) => round[at] ?? NaN).toFixed(0)} µs`)
  return `| ${title} | ${times.join(" | ")} | ${median(([on, , former]) => on / former).toFixed(2)} × |`
}

const peakMegabytes = ({ pid }: RunningBroker): string =>
  (Number(/^VmHWM:\s+(\d+)/m.exec(fs.readFileSync(`/proc/${pid}/status`, "latin1"))?.[1]) * 1024 / 1e6).toFixed(0)

const snapshotRows = async (): Promise<ReadonlyArray<string>> => {
  const [folder, command, ports] = [scratchFolder(), builtExecutable(), [await freePort(), await freePort()]]
  const [data, file] = [path.join(folder, "owner"), path.join(folder, "owner", "store.sqlite")]
  fs.mkdirSync(data, { mode: 0o700 })
  await Effect.runPromise(Effect.scoped(Effect.gen(function* () {
    const engine = yield* openSqlite({ file, durability: "process", log: () => {} })
    for (const batch of batchesFor(file, true)) yield* engine.commit(batch, Date.now())
  })))
  const owner = await startNode(command, data, ports, 0)
  const reader = (await ProbeClient.connect(owner.port, "reader", 3_600)).client
  await reader.subscribe("probe")
  reader.socket.destroy()
  const publisher = (await ProbeClient.connect(owner.port, "publisher", 0)).client
  const began = performance.now()
  const holder = await startNode(command, path.join(folder, "holder"), ports, 1)
  const isCurrent = () => {
    const { stdout } = spawnSync(command[0] ?? "", [
      ...command.slice(1),
      "ctl",
      "cluster",
      "status",
      "--json",
      "--data",
      data
    ])
    const { members } = JSON.parse(stdout.toString()) as { members: Array<{ replica?: { state: string } }> }
    return members.every(({ replica }) => replica?.state === "current")
  }
  const waits: Array<number> = []
  do {
    for (const until = performance.now() + 2_000; performance.now() < until; await pause(10)) {
      const sentAt = performance.now()
      await publisher.publish("probe")
      waits.push(performance.now() - sentAt)
    }
  } while (!isCurrent())
  const rows = [
    `| until the replica is current | ${((performance.now() - began) / 1000).toFixed(0)} s |`,
    `| PUBACK of a stored message meanwhile | median ${medianInterval(waits).median.toFixed(0)} ms, at most ${
      Math.max(...waits).toFixed(0)
    } ms |`,
    `| peak memory of the owner and of the holder | ${peakMegabytes(owner)} MB and ${peakMegabytes(holder)} MB |`
  ]
  publisher.socket.destroy()
  for (const node of [owner, holder]) await node.stop("SIGKILL")
  fs.rmSync(folder, { recursive: true })
  return rows
}

const section = [
  `${origin("make bench WHAT=replicas")} ${devices.toLocaleString("en")} devices on three nodes send ` +
  `${
    rate.toLocaleString("en")
  } messages a second with QoS 1, each to one subscriber on any node. The figures are the CPU time ` +
  `of all nodes for each message, as medians of ${RUNS} rounds of ${SECS} s after ${WARMUP} s of warm-up.`,
  "",
  "| the subscribers are | with replicas | without | last release | ratio to the last release |",
  "| --- | ---: | ---: | ---: | ---: |",
  ...only === "snapshot"
    ? []
    : [await cpuRow("offline, so each message is stored", true), await cpuRow("online, with clean sessions", false)],
  "",
  `A second node joins one whose store has ${
    megabytes / 1000
  } GB of queued messages with ${payloadBytes} bytes each. Both share the cores and the disk.`,
  "",
  "| the first snapshot | figure |",
  "| --- | ---: |",
  ...only === "cpu" ? [] : await snapshotRows()
].join("\n")
console.log(section)
if (only === undefined) writeSection("reference/benchmarks.md", "bench WHAT=replicas", section)
