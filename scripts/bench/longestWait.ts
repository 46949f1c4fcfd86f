// Measures how long a client has to wait while the broker has other work, for pauses.ts and streams.ts. The client runs
// in a second process, so the work of the benchmark does not count. It sends PINGREQ every millisecond.
import { spawn } from "node:child_process"
import { once } from "node:events"
import { setTimeout as sleep } from "node:timers/promises"
import { millisOf } from "./millisOf.ts"
import { ProbeClient } from "./ProbeClient.ts"

/** Returns the longest wait for PINGRESP during the action, in ms. */
export const longestWait = async (port: number, action: () => Promise<unknown>): Promise<number> => {
  const watcher = spawn(process.execPath, [import.meta.filename, String(port)], { stdio: ["pipe", "pipe", "inherit"] })
  const line = async () => String(await once(watcher.stdout, "data", { signal: AbortSignal.timeout(60_000) }))
  try {
    await line()
    await action()
    watcher.stdin.end()
    return Number(await line())
  } finally {
    watcher.kill()
  }
}

/** Runs in the second process until its standard input ends. */
const watch = async (port: number): Promise<void> => {
  const { client } = await ProbeClient.connect(port, "bystander", 0)
  const ping = () => {
    client.send({ cmd: "pingreq" })
    return client.next("pingresp")
  }
  for (let n = 0; n < 100; n++) await ping()
  process.stdin.resume()
  console.log("ready")
  let longest = 0
  while (!process.stdin.readableEnded) {
    longest = Math.max(longest, await millisOf(ping))
    await sleep(1)
  }
  console.log(longest.toFixed(1))
  client.socket.destroy()
}

if (import.meta.main) await watch(Number(process.argv[2]))
