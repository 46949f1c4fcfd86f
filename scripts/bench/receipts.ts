// `make bench WHAT=receipts`: the broker's CPU time for 1,000 commands a second, without and with a receipt for each.
// Ten MQTT publishers send to 100 connected devices. Prints a table. The exit code is 1 if a ratio is above 2.
// Environment: WARMUP and SECS, in seconds. Without them, it also writes its section of docs/reference/benchmarks.md.
import { setTimeout as pause } from "node:timers/promises"
import { startEmqttd } from "./brokers.ts"
import { numberFrom } from "./figures.ts"
import { origin } from "./origin.ts"
import { cpuSecondsOf } from "./measureRule.ts"
import { ProbeClient } from "./ProbeClient.ts"
import { writeSection } from "./writtenSection.ts"

const [publishers, devices, perSecond] = [10, 100, 1_000]
const [warmUpSeconds, seconds] = [numberFrom("WARMUP", 20), numberFrom("SECS", 10)]
const maxRatio = 2

/** Acknowledges each message, and counts it. */
const serve = async (client: ProbeClient, count: () => void): Promise<never> => {
  for (;; count()) await client.receive()
}

const microsPerCommand = async (expirySeconds: number, hasReceipts: boolean): Promise<number> => {
  const { pid, port, stop } = await startEmqttd()
  const clients: Array<ProbeClient> = []
  const counts = { sent: 0, received: 0, outcomes: 0 }
  const connect = async (name: string, counted: "received" | "outcomes") => {
    const { client } = await ProbeClient.connect(port, name, expirySeconds)
    clients.push(client)
    await client.subscribe(name)
    void serve(client, () => counts[counted]++)
  }
  for (let number = 0; number < publishers; number++) await connect(`app/${number}`, "outcomes")
  for (let number = 0; number < devices; number++) await connect(`device/${number}`, "received")
  const send = async (duration: number) => {
    const [began, first] = [performance.now(), counts.sent]
    for (let elapsed = 0; elapsed < duration * 1_000; elapsed = performance.now() - began) {
      for (; counts.sent < first + elapsed * perSecond / 1_000; counts.sent++) {
        const [number, topic] = [counts.sent % publishers, `device/${counts.sent % devices}`]
        const properties = hasReceipts ? { userProperties: { "emqttd-receipt": `app/${number}` } } : {}
        const flags = { qos: 1, messageId: counts.sent % 65_535 + 1, dup: false, retain: false } as const
        const client = clients[number]
        client?.packets.splice(0, Infinity, ...client.packets.filter(({ cmd }) => cmd === "publish"))
        client?.send({ cmd: "publish", topic, payload: "open", properties, ...flags })
      }
      await pause(1)
    }
  }
  await send(warmUpSeconds)
  const before = { cpu: cpuSecondsOf(pid), sent: counts.sent }
  await send(seconds)
  const micros = (cpuSecondsOf(pid) - before.cpu) * 1e6 / (counts.sent - before.sent)
  await pause(1_000)
  for (const { socket } of clients) socket.destroy()
  await stop()
  const isComplete = counts.received === counts.sent && counts.outcomes >= (hasReceipts ? counts.sent : 0)
  if (!isComplete) throw new Error(`messages are missing: ${JSON.stringify(counts)}`)
  return micros
}

const table = ["| sessions | without receipts | with receipts | ratio |", "|---|---:|---:|---:|"]
let isWithin = true
for (const [name, expirySeconds] of [["persistent", 1_000], ["clean", 0]] as const) {
  const [without, withThem] = [
    await microsPerCommand(expirySeconds, false),
    await microsPerCommand(expirySeconds, true)
  ]
  table.push(`| ${name} | ${without.toFixed(0)} µs | ${withThem.toFixed(0)} µs | ${(withThem / without).toFixed(2)} |`)
  isWithin &&= withThem <= maxRatio * without
}
console.log(table.join("\n"))
if (!process.env["WARMUP"] && !process.env["SECS"]) {
  const section = [origin("make bench WHAT=receipts"), "", ...table]
  writeSection("reference/benchmarks.md", "bench WHAT=receipts", section.join("\n"))
}
process.exit(isWithin ? 0 : 1)
