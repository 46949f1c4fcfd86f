// `make bench WHAT=move`: a client with a long queue connects to another node, while a second client works there.
// Prints a table. The exit code is 1 if a message is missing or out of order, or if a figure is above its limit.
// Environment: MIB, the size of the queue, and BYTES, the size of a payload.
import { setTimeout as pause } from "node:timers/promises"
import { emqttdCommand, residentBytes } from "./brokers.ts"
import { BenchCluster } from "./failures/BenchCluster.ts"
import { grouped, numberFrom } from "./figures.ts"
import { ProbeClient } from "./ProbeClient.ts"

const mebibyte = 1024 * 1024
const payloadBytes = numberFrom("BYTES", 16_000)
const count = Math.floor(numberFrom("MIB", 1_000) * mebibyte / payloadBytes)
const burst = 200
const expirySeconds = 1_000
const limits = { connackMillis: 1_000, growthMib: 100, waitMillis: 100 }

const publish = async (publisher: ProbeClient, first: number, end: number): Promise<void> => {
  for (let number = first; number < end; number++) {
    const payload = Buffer.alloc(payloadBytes)
    payload.writeUInt32BE(number)
    const messageId = number % 60_000 + 1
    publisher.send({ cmd: "publish", topic: "camera", payload, qos: 1, messageId, dup: false, retain: false })
  }
  for (let number = first; number < end; number++) await publisher.next("puback")
}

const receive = async (client: ProbeClient, first: number, end: number): Promise<void> => {
  for (let number = first; number < end; number++) {
    const packet = await client.next("publish")
    const got = packet.cmd === "publish" ? Buffer.from(packet.payload).readUInt32BE() : -1
    if (got !== number) throw new Error(`the client got message ${got} in place of ${number}`)
    client.send({ cmd: "puback", messageId: packet.messageId ?? 0 })
  }
}

/** Other benchmarks set a capacity. This one needs the default. */
const command = [...emqttdCommand(), "--set", "queue.capacity=0"]

const figures = await BenchCluster.run({ command, settings: [] }, async ([from, to, third], cluster) => {
  const sleep = async (port: number, clientId: string, topic: string) => {
    const { client } = await ProbeClient.connect(port, clientId, expirySeconds)
    await client.subscribe(topic)
    client.socket.destroy()
  }
  await sleep(from.port, "historian", "camera")
  await sleep(to.port, "valve", "valve")
  await cluster.knowsRoutes(2)
  const camera = (await ProbeClient.connect(from.port, "camera", 0)).client
  for (let first = 0; first < count; first += burst) await publish(camera, first, Math.min(count, first + burst))
  const other = (await ProbeClient.connect(to.port, "other", 0)).client
  const late = (await ProbeClient.connect(third.port, "late", 0)).client
  await other.publish("valve")
  await pause(3_000)

  const before = [from, to].map(({ pid }) => residentBytes(pid))
  const state = { isMoving: true, growth: [0, 0], waitMillis: 0, published: count }
  const watch = async () => {
    for (; state.isMoving; await pause(20)) {
      const began = performance.now()
      await other.publish("valve")
      state.waitMillis = Math.max(state.waitMillis, performance.now() - began)
      state.growth = [from, to].map(({ pid }, at) =>
        Math.max(state.growth[at] ?? 0, (residentBytes(pid) - (before[at] ?? 0)) / mebibyte)
      )
      await publish(late, state.published, ++state.published)
    }
  }
  const watched = watch()
  const began = performance.now()
  const { client, millis } = await ProbeClient.connect(to.port, "historian", expirySeconds)
  await receive(client, 0, count)
  const seconds = (performance.now() - began) / 1_000
  state.isMoving = false
  await watched
  await receive(client, count, state.published)
  return { connackMillis: millis, seconds, growth: state.growth, waitMillis: state.waitMillis }
})

const { connackMillis, growth, seconds, waitMillis } = figures
console.log(
  "| queue | CONNACK | all received | more memory: former node; new node | longest PUBACK of another client |"
)
console.log("|---|---:|---:|---:|---:|")
console.log(
  `| ${grouped(count)} messages of ${grouped(payloadBytes)} bytes | ${connackMillis.toFixed(0)} ms | ${
    seconds.toFixed(1)
  } s | ${growth.map((one) => one.toFixed(0)).join("; ")} MiB | ${waitMillis.toFixed(0)} ms |`
)
const isWithin = connackMillis <= limits.connackMillis && Math.max(...growth) <= limits.growthMib &&
  waitMillis <= limits.waitMillis
if (!isWithin) console.error(`bench: a figure is above its limit: ${JSON.stringify(limits)}`)
process.exit(isWithin ? 0 : 1)
