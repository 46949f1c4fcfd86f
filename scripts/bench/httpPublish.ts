// Measures how many messages a second a broker takes over HTTP, from this process, with connections that stay open:
//
//   bun scripts/bench/httpPublish.ts [--seconds 5] [--connections 16] [--qos 0]
//
// single    one message in each request to POST /api/v1/publish
// list      100 messages in each request
// floor     one message in each request to a bare `Bun.serve` that parses the JSON
//
// EMQTTD="command" measures another build. The first five seconds do not count. The messages for each second of
// the broker's CPU time hardly depend on what else the machine does.
import { randomBytes } from "node:crypto"
import * as fs from "node:fs"
import * as net from "node:net"
import * as os from "node:os"
import * as path from "node:path"
import { performance } from "node:perf_hooks"
import { parseArgs } from "node:util"
import { freePort } from "../freePort.ts"
import { scratchFolder, startEmqttd, startProcess } from "./brokers.ts"

const { values } = parseArgs({
  options: {
    seconds: { type: "string", default: "5" },
    connections: { type: "string", default: "16" },
    qos: { type: "string", default: "0" }
  }
})
const seconds = Number(values.seconds)
const connections = Number(values.connections)

const folder = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-http-bench-"))
const keysFile = path.join(folder, "keys")
const credentials = `bench:${randomBytes(24).toString("hex")}`
fs.writeFileSync(keysFile, `${credentials}:publisher\n`, { mode: 0o600 })

const message = { topic: "bench/http", payload: "x".repeat(64), qos: Number(values.qos) }
const requestWith = (body: unknown): Buffer => {
  const text = JSON.stringify(body)
  return Buffer.from(
    `POST /api/v1/publish HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n` +
      `authorization: Basic ${btoa(credentials)}\r\ncontent-length: ${text.length}\r\n\r\n${text}`
  )
}

/** The CPU time that a process has used, in seconds. */
const cpuSeconds = (pid: number): number => {
  const [, , , , , , , , , , , user = "", system = ""] = fs.readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1]
    ?.split(" ") ?? []
  return (Number(user) + Number(system)) / 100
}

/** Sends the request again after each response. Returns their number per second, and per second of CPU time. */
const load = async (
  port: number,
  pid: number,
  request: Buffer
): Promise<{ readonly perSecond: number; readonly perCpuSecond: number }> => {
  let isMeasured = false
  let responses = 0
  const sockets = Array.from({ length: connections }, () => {
    const socket = net.connect(port, "127.0.0.1", () => socket.write(request))
    socket.setNoDelay(true)
    let received = ""
    socket.on("data", (chunk) => {
      received += chunk.toString("latin1")
      const head = received.indexOf("\r\n\r\n")
      if (head < 0) return
      const length = Number(/content-length: (\d+)/i.exec(received)?.[1])
      if (received.length < head + 4 + length) return
      if (!received.startsWith("HTTP/1.1 200")) throw new Error(received)
      received = ""
      if (isMeasured) responses++
      socket.write(request)
    })
    return socket
  })
  const pause = (millis: number) => new Promise((resolve) => setTimeout(resolve, millis))
  await pause(5_000)
  isMeasured = true
  const start = performance.now()
  const cpuBefore = cpuSeconds(pid)
  await pause(seconds * 1000)
  isMeasured = false
  const measured = (performance.now() - start) / 1000
  const cpu = cpuSeconds(pid) - cpuBefore
  for (const socket of sockets) socket.destroy()
  return { perSecond: responses / measured, perCpuSecond: responses / cpu }
}

const port = await freePort()
const broker = await startEmqttd({
  more: ["[http]", `port = ${port}`, `keys_file = ${JSON.stringify(keysFile)}`]
})
const floorPort = await freePort()
const serve = `Bun.serve({ port: ${floorPort}, hostname: "127.0.0.1", fetch: async (request) => {
  await request.json()
  return Response.json({ reason: "Success", reason_code: 0, receivers: 0 })
} })`
const floor = await startProcess([process.execPath, "-e", serve], floorPort, scratchFolder())
try {
  const rows = [["single", 1, port, broker], ["list", 100, port, broker], ["floor", 1, floorPort, floor]] as const
  for (const [name, size, target, { pid }] of rows) {
    const request = requestWith(size === 1 ? message : Array.from({ length: size }, () => message))
    const { perCpuSecond, perSecond } = await load(target, pid, request)
    const count = (requests: number) => Math.round(requests * size).toLocaleString("en").padStart(9)
    console.log(`${name.padEnd(8)}${count(perSecond)} messages/s${count(perCpuSecond)} messages for each CPU second`)
  }
} finally {
  await Promise.all([broker.stop(), floor.stop()])
  fs.rmSync(folder, { recursive: true, force: true })
}
