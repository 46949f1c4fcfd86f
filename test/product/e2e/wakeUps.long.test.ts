// Counts how often the threads of a real broker wake while its clients are silent.
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { setTimeout as pause } from "node:timers/promises"
import { assert, it } from "vitest"
import { EmqttdProcess } from "../../cli/EmqttdProcess.ts"
import { onlyIf } from "../../support/applicable.ts"
import { TestClient } from "../../support/TestClient.ts"

const windowSeconds = 10
/** A busy machine adds wake-ups, but a periodic timer adds them to each window. So the best window counts. */
const maxWindows = 18

/** A thread that goes to sleep makes a voluntary context switch. */
const sleepsByThread = (pid: number): Map<string, number> =>
  new Map(
    fs.readdirSync(`/proc/${pid}/task`).flatMap((thread) => {
      try {
        const status = fs.readFileSync(`/proc/${pid}/task/${thread}/status`, "utf8")
        return [[thread, Number(/^voluntary_ctxt_switches:\s*(\d+)/m.exec(status)?.[1])] as const]
      } catch {
        return [] // The thread has ended.
      }
    })
  )

const isLinux = process.platform === "linux"

// While a socket is open, Bun has timers of its own.
it.concurrent.each([[0, 2], [60, 4]])(
  "an idle broker with %i clients wakes at most %i times a second",
  onlyIf(isLinux),
  async (size, most) => {
    const directory = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-wake-ups-"))
    // Bun reaches this interval by itself, after half a minute.
    const environment = { BUN_GC_TIMER_INTERVAL: "30000", EMQTTD_HTTP__ENABLED: "true", EMQTTD_HTTP__PORT: "0" }
    const broker = new EmqttdProcess(["--host", "127.0.0.1", "--port", "0"], { cwd: directory, environment })
    const clients: Array<TestClient> = []
    try {
      const port = Number((await broker.told(/tcp:\/\/127\.0\.0\.1:(\d+)[^]*is ready/))[1])
      for (let index = 0; index < size; index++) {
        const client = await TestClient.open(port, 4, "tcp")
        clients.push(await client.connect({ clientId: `device-${index}`, keepalive: 600 }))
      }
      const counts: Array<number> = []
      while (counts.length < maxWindows && counts.every((count) => count > most * windowSeconds)) {
        const before = sleepsByThread(broker.pid)
        await pause(windowSeconds * 1000)
        const after = [...sleepsByThread(broker.pid)]
        counts.push(after.reduce((sum, [thread, sleeps]) => sum + sleeps - (before.get(thread) ?? 0), 0))
      }
      assert.isAtMost(Math.min(...counts), most * windowSeconds, `wake-ups in each window: ${counts}`)
    } finally {
      for (const client of clients) client.drop()
      broker.kill()
      await broker.ended
      fs.rmSync(directory, { recursive: true, force: true })
    }
  }
)
