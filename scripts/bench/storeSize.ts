// `make bench WHAT=store-size`: measures a broker with a large store in SQLite, and whether one old message makes the
// store grow. Environment: STORED=1000000,10000000 messages (0 = leave it out), MINUTES=60 beside the sleeping client
// (0 = leave it out), RATE=5000 messages a second for each of its two loads, EMQTTD="command".
// Invariant: the benchmark fails unless the sleeping client gets exactly its messages, in order.
import * as fs from "node:fs"
import * as path from "node:path"
import { setTimeout as delay } from "node:timers/promises"
import { builtExecutable, residentBytes, type RunningBroker, scratchFolder, startEmqttd } from "./brokers.ts"
import { grouped, numberFrom } from "./figures.ts"
import { buildLoadGenerator, runLoadGenerator } from "./loadGenerator.ts"
import { ProbeClient } from "./ProbeClient.ts"

const sizes = (process.env["STORED"] || "1000000,10000000").split(",").map(Number).filter((size) => size !== 0)
if (!sizes.every((size) => size > 0)) throw new Error(`STORED=${process.env["STORED"]}: expected numbers with commas`)
const minutes = numberFrom("MINUTES", 60)
const rate = numberFrom("RATE", 5_000)

const week = 7 * 86_400
const megabytes = (bytes: number): string => `${(bytes / 1e6).toFixed(1)} MB`

/** A broker that can end and start again on the same data directory. */
class Node {
  readonly data = scratchFolder()
  broker: RunningBroker | undefined

  async start(): Promise<RunningBroker> {
    const more = ["[http]", "enabled = false"]
    return this.broker = await startEmqttd({ command: builtExecutable(), data: this.data, more })
  }

  get bytesOnDisk(): number {
    const sizeOf = (name: string) => fs.statSync(path.join(this.data, name), { throwIfNoEntry: false })?.size ?? 0
    return fs.readdirSync(this.data).reduce((sum, name) => sum + sizeOf(name), 0)
  }
}

const withNode = async (work: (node: Node) => Promise<void>): Promise<void> => {
  const node = new Node()
  try {
    await work(node)
  } finally {
    await node.broker?.stop()
    fs.rmSync(node.data, { recursive: true, force: true })
  }
}

const load = (broker: RunningBroker, args: string) =>
  runLoadGenerator([...args.split(" "), "--qos", "1", "--strict", "--max-secs", `${3600 + minutes * 60}`], broker)

// --- the sleeping client ---------------------------------------------------------------------------------------------

const fallAsleep = async ({ port }: RunningBroker): Promise<void> => {
  const { client } = await ProbeClient.connect(port, "sleeper", week)
  client.send({ cmd: "subscribe", messageId: 1, subscriptions: [{ topic: "sleeper", qos: 1 }] })
  await client.next("suback")
  client.socket.destroy()
}

const sendToSleeper = async ({ port }: RunningBroker, number: number): Promise<void> => {
  const { client } = await ProbeClient.connect(port, "waker", 0)
  client.send({
    cmd: "publish",
    topic: "sleeper",
    payload: `${number}`,
    qos: 1,
    dup: false,
    retain: false,
    messageId: 1
  })
  await client.next("puback")
  client.socket.destroy()
}

/** Returns the time from its CONNECT to its last message, in ms. It acknowledges none of them. */
const wakeUp = async ({ port }: RunningBroker, messages: number): Promise<number> => {
  const begun = performance.now()
  const { client } = await ProbeClient.connect(port, "sleeper", week)
  for (let number = 0; number < messages; number++) {
    const packet = await Promise.race([client.next("publish"), delay(60_000, undefined, { ref: false })])
    if (packet?.cmd !== "publish" || packet.payload.toString() !== `${number}`) {
      throw new Error(`the sleeping client did not get its message ${number}`)
    }
  }
  client.socket.destroy()
  return performance.now() - begun
}

// --- a large store ---------------------------------------------------------------------------------------------------

/** The sleeper has one message before each tenth of the others. The kill comes directly after the last of them. */
const largeStore = (stored: number) =>
  withNode(async (node) => {
    let broker = await node.start()
    const report = (when: string, times = " | ") =>
      console.log(
        `| ${grouped(stored)} | ${when} | ${megabytes(residentBytes(broker.pid))} | ${
          megabytes(node.bytesOnDisk)
        } | ${times} |`
      )
    await fallAsleep(broker)
    for (let tenth = 0; tenth < 10; tenth++) {
      await sendToSleeper(broker, tenth)
      await load(
        broker,
        `offline --leave --prefix p${tenth} --conns 100 --count ${Math.ceil(stored / 1000)} --window 1000`
      )
    }
    report("after storing")
    for (const end of ["kill -9", "a stop"]) {
      if (end === "kill -9") process.kill(broker.pid, "SIGKILL")
      await broker.stop()
      const begun = performance.now()
      broker = await node.start()
      const startMillis = performance.now() - begun
      report(`started after ${end}`, `${grouped(startMillis)} ms | ${(await wakeUp(broker, 10)).toFixed(1)} ms`)
    }
  })

// --- steady traffic --------------------------------------------------------------------------------------------------

/** Again and again, 100 absent sessions get the messages of some seconds, and then fetch them. */
const offlineRounds = async (node: Node, broker: RunningBroker): Promise<void> => {
  const periods = 12
  const seconds = Math.min(10, minutes * 60 / periods)
  const begun = performance.now()
  const minute = () => (performance.now() - begun) / 60_000
  for (let period = 1; minute() < minutes; period++) {
    let largest = 0
    const sampling = setInterval(() => (largest = Math.max(largest, node.bytesOnDisk)), 100).unref()
    do {
      const round = load(
        broker,
        `offline --prefix off --conns 100 --count ${Math.ceil(rate * seconds / 100)} --window 100`
      )
      await Promise.all([round, delay(seconds * 1000)])
    } while (minute() < minutes * period / periods)
    clearInterval(sampling)
    const figures = [largest, node.bytesOnDisk, residentBytes(broker.pid)].map(megabytes)
    console.log(`| ${minute().toFixed(1)} | ${figures.join(" | ")} |`)
  }
}

const steadyTraffic = () =>
  withNode(async (node) => {
    const broker = await node.start()
    await fallAsleep(broker)
    await sendToSleeper(broker, 0)
    const online = `pubsub --prefix on --persistent --pubs 100 --subs 100 --rate ${rate} --warmup 0 --secs ${
      minutes * 60
    }`
    await Promise.all([load(broker, online), offlineRounds(node, broker)])
    await wakeUp(broker, 1)
  })

buildLoadGenerator()
if (sizes.length > 0) {
  console.log("| messages of 64 bytes | when | memory | on disk | time to start | time to fetch 10 of them |")
  console.log("| ---: | --- | ---: | ---: | ---: | ---: |")
  for (const stored of sizes) await largeStore(stored)
}
if (minutes > 0) {
  console.log("\n| minute | most on disk | on disk now | memory |")
  console.log("| ---: | ---: | ---: | ---: |")
  await steadyTraffic()
}
