// `make bench WHAT=receipt-calls`: how long each call about a receipt takes, and how long another client waits meanwhile.
// The receivers are offline sessions. Prints a table. The exit code is 1 if that client waits for more than 100 ms.
// Environment: RECEIVERS. Without it, it also writes its section of docs/reference/benchmarks.md.
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { setTimeout as pause } from "node:timers/promises"
import { startEmqttd } from "./brokers.ts"
import { grouped } from "./figures.ts"
import { longestWait } from "./longestWait.ts"
import { origin } from "./origin.ts"
import { millisOf } from "./millisOf.ts"
import { ProbeClient } from "./ProbeClient.ts"
import { writeSection } from "./writtenSection.ts"

const sizes = process.env["RECEIVERS"]?.split(",").map(Number) ?? [1_000, 100_000]
const maxWaitMillis = 100

const leaveSessions = async (port: number, count: number): Promise<void> => {
  let next = 0
  await Promise.all(Array.from({ length: 200 }, async (_, lane) => {
    for (let number = next++; number < count; number = next++) {
      const { client } = await ProbeClient.connect(port, `room-${number}`, 86_400, `127.0.1.${lane + 1}`)
      await client.subscribe(`rooms/${number}`)
      await client.subscribe("rooms/all")
      client.socket.end(Buffer.of(0xe0, 0))
    }
  }))
}

const measure = async (receivers: number): Promise<ReadonlyMap<string, readonly [number, number]>> => {
  const data = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-calls-"))
  const { port, stop } = await startEmqttd({ data })
  const results = new Map<string, readonly [number, number]>()
  const call = async (target: string, body?: unknown) => {
    const unix = path.join(data, "emqttd.sock")
    const request = { unix, method: body === undefined ? "GET" : "POST", body: JSON.stringify(body) }
    const response = await fetch(`http://broker/api/v1/receipts${target}`, request)
    if (!response.ok && response.status !== 424) throw new Error(`${target}: ${await response.text()}`)
    return await response.json() as { id: string; changed: number; counts: Record<string, number> }
  }
  const timed = async (name: string, action: () => Promise<unknown>) => {
    let millis = 0
    const wait = await longestWait(port, async () => millis = await millisOf(action))
    results.set(name, [millis, wait])
    console.error(`${grouped(receivers)} receivers, ${name}: ${grouped(millis)} ms, longest wait ${grouped(wait)} ms`)
  }
  const changeAll = async (id: string, verb: string) => {
    for (let changed = 0; changed < receivers;) {
      const { changed: now } = await call(`/${id}/${verb}`, {})
      if (now === 0) throw new Error(`${verb} has reached only ${changed} of ${receivers} receivers`)
      changed += now
    }
  }
  try {
    await leaveSessions(port, receivers)
    // The first calls load their code.
    const command = { topic: "rooms/all", payload: "defrost" }
    await call(`/${(await call("", { ...command, topic: "rooms/0" })).id}/cancel`, {})
    await call("")
    await pause(3_000)
    let id = ""
    const last = `receiver=room-${receivers - 1}`
    await timed("publish to all", async () => ({ id } = await call("", command)))
    await timed("show", () => call(`/${id}`))
    await timed("a page of waiting receivers", () => call(`/${id}/receivers?outcome=queued&limit=1000`))
    await timed("cancel", () => changeAll(id, "cancel"))
    await timed("show one receiver", () => call(`/${id}?${last}`))
    await timed("a page of finished receivers", () => call(`/${id}/receivers?outcome=cancelled&limit=1000`))
    const list = Array.from({ length: 1_000 }, (_, number) => ({ ...command, topic: `rooms/${number}` }))
    await timed("publish a list of 1,000", () => call("", list))
    await timed("list the receipts of a receiver", () => call(`?${last}`))
    ;({ id } = await call("", { ...command, properties: { message_expiry_interval: 10 } }))
    while ((await call(`/${id}?wait=60`)).counts["lost"] !== receivers) await pause(100)
    await timed("resend", () => changeAll(id, "resend"))
    return results
  } finally {
    await stop("SIGKILL")
    fs.rmSync(data, { recursive: true, force: true })
  }
}

const columns: Array<Awaited<ReturnType<typeof measure>>> = []
for (const size of sizes) columns.push(await measure(size))
const table = [
  `| call | ${sizes.map((size) => `${grouped(size)} receivers | longest wait`).join(" | ")} |`,
  `|---|${"---:|---:|".repeat(sizes.length)}`,
  ...Array.from(
    columns[0]?.keys() ?? [],
    (name) =>
      `| ${name} | ${columns.flatMap((one) => one.get(name)?.map((millis) => `${grouped(millis)} ms`)).join(" | ")} |`
  )
]
console.log(table.join("\n"))
if (!process.env["RECEIVERS"]) {
  const section = [origin("make bench WHAT=receipt-calls"), "", ...table]
  writeSection("reference/benchmarks.md", "bench WHAT=receipt-calls", section.join("\n"))
}
process.exit(columns.every((one) => [...one.values()].every(([, wait]) => wait <= maxWaitMillis)) ? 0 : 1)
