// The profile by which Bun puts the bytecode of a start together, so that a broker maps fewer pages of its file. It has
// hashes of functions, fits all platforms, and only changes the layout. `make bytecode-order` records it again.
import { spawn } from "node:child_process"
import { once } from "node:events"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { gunzipSync, gzipSync } from "node:zlib"

const recorded = path.join(import.meta.dirname, "bytecode.order.gz")
/** The first checks for alerts and the first statistics run within this time. */
const idleMillis = 12_000

const inTemporaryFile = async <A>(use: (file: string) => Promise<A>): Promise<A> => {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-order-"))
  try {
    return await use(path.join(folder, "bytecode.order"))
  } finally {
    fs.rmSync(folder, { recursive: true, force: true })
  }
}

export const withBytecodeOrder = <A>(build: (file: string) => Promise<A>): Promise<A> =>
  inTemporaryFile((file) => {
    fs.writeFileSync(file, gunzipSync(fs.readFileSync(recorded)))
    return build(file)
  })

const record = async (file: string): Promise<void> => {
  const broker = spawn(path.resolve("dist/emqttd"), ["--host", "127.0.0.1", "--port", "0", "--set", "http.port=0"], {
    cwd: path.dirname(file),
    env: { BUN_BYTECODE_ORDER_OUT: file },
    stdio: "inherit"
  })
  const closed = once(broker, "close")
  await sleep(idleMillis)
  broker.kill("SIGTERM")
  const [code] = await closed
  if (code !== 0) throw new Error(`the broker has ended with ${code}, so the profile stays as it is`)
  // The other lines name the code that did not run, and are more than half of the file.
  const used = fs.readFileSync(file, "utf8").replace(/^[KN] .*\n/gm, "")
  fs.writeFileSync(recorded, gzipSync(used, { level: 9 }))
}

if (import.meta.main) await inTemporaryFile(record)
