// Measures the list of devices: the memory of an offline device, and how long `emqttd ctl` needs for a search and for a
// first page on four workers. It fails above 300 bytes or one second. DEVICES is their number, and EMQTTD the program.
// It first measures a watch of WATCHED devices, of which a tenth fail at once. DEVICES=0 ends the run after that.
import { execFileSync, spawn } from "node:child_process"
import { once } from "node:events"
import { mkdtempSync, rmSync } from "node:fs"
import * as net from "node:net"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { createInterface } from "node:readline"
import { grouped, median, numberFrom } from "./figures.ts"

const count = numberFrom("DEVICES", 1_000_000)
const program = process.env["EMQTTD"] ?? "dist/emqttd"
const workers = 4
const dataDir = mkdtempSync(join(tmpdir(), "emqttd-devices-"))

const idOf = (number: number): string => `meter-${String(number).padStart(8, "0")}`

/** Connects once. The reset leaves no port in TIME_WAIT. */
const visit = async (port: number, clientId: string): Promise<void> => {
  const socket = net.connect({ port, host: "127.0.0.1" })
  const head = [0x10, 12 + clientId.length, 0, 4, ...Buffer.from("MQTT"), 4, 2, 0, 0, 0, clientId.length]
  socket.write(Buffer.concat([Buffer.from(head), Buffer.from(clientId)]))
  await once(socket, "data")
  socket.resetAndDestroy()
}

const measureRequests = async (): Promise<void> => {
  const data = ["--data", join(dataDir, "workers")]
  const settings = ["listeners.tcp.address=127.0.0.1", "http.enabled=false", "devices.max_devices=10000000"]
  const port = numberFrom("PORT", 21_883)
  const flags = [...data, "--workers", `${workers}`, "--port", `${port}`, ...settings.flatMap((one) => ["--set", one])]
  const broker = spawn(program, flags, { stdio: ["ignore", "ignore", "pipe"] })
  await once(broker, "spawn")
  const ended = once(broker, "exit")
  try {
    await new Promise<void>((resolve, reject) => {
      createInterface({ input: broker.stderr }).on("line", (line) => /all workers are ready/.test(line) && resolve())
      void ended.then(() => reject(new Error("the broker has not started")))
    })
    let next = 0
    await Promise.all(Array.from({ length: 100 }, async () => {
      while (next < count) await visit(port, idOf(next++))
    }))
    console.log("median of five runs of `emqttd ctl devices list --limit 50`, including its start")
    for (const more of [[], ["--search", "777"], ["--state", "offline", "--sort", "last_seen", "--order", "desc"]]) {
      let total = 0
      const millis = median(Array.from({ length: 5 }, () => {
        const began = performance.now()
        const text = execFileSync(program, ["ctl", ...data, "devices", "list", "--limit", "50", "--json", ...more])
        total = JSON.parse(text.toString()).total
        return performance.now() - began
      }))
      console.log(`${grouped(millis).padStart(6)} ms  ${grouped(total).padStart(9)} devices  ${more.join(" ")}`)
      if (millis > 1_000) process.exitCode = 1
    }
  } finally {
    broker.kill()
    await ended
  }
}

const measureWatches = (): void => {
  const measure = join(import.meta.dirname, "../../test/features/devices/measureWatches.ts")
  for (const share of [0.25, 0.5, 1]) {
    const watched = 10 * Math.round(numberFrom("WATCHED", 100_000) * share / 10)
    const text = execFileSync(process.execPath, [measure, String(watched), dataDir], { encoding: "utf8" })
    const { bytes, failed, outageMillis, quietMillis } = JSON.parse(text)
    console.log(
      `${grouped(watched).padStart(9)} watched: a scan takes ${grouped(quietMillis)} ms, and ${
        grouped(outageMillis)
      } ms ` +
        `when ${failed} fail. List and watch take ${grouped(bytes / 1024)} KiB of heap`
    )
    // One alert has to count all of them.
    if (String(failed) !== String(watched / 10)) process.exitCode = 1
  }
}

const measureMemory = (): void => {
  const measure = join(import.meta.dirname, "../../test/features/devices/measureMemory.ts")
  const bytes = Number(
    execFileSync(process.execPath, [measure, String(count / workers), dataDir], { encoding: "utf8" })
  )
  console.log(`${grouped(bytes)} bytes of RSS for each offline device`)
  if (bytes >= 300) process.exitCode = 1
}

try {
  measureWatches()
  if (count > 0) {
    measureMemory()
    await measureRequests()
  }
} finally {
  rmSync(dataDir, { recursive: true, force: true })
}
