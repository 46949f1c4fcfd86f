// `make bench WHAT=migration`: measures the first start of dist/emqttd on a SQLite store of the last release's format, with
// its copy. It writes its section of docs/reference/benchmarks.md. MB (default 5000) sets the size of the store, and the
// temporary folder needs three times as much room. It needs Linux, because it reads memory from /proc.
import { Effect } from "effect"
import { spawn } from "node:child_process"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { writeFormat3 } from "../../test/support/formats/format3.ts"
import { projectRoot } from "./brokers.ts"
import { batchesFor, megabytes, payloadBytes } from "./largeStore.ts"
import { origin } from "./origin.ts"
import { writeSection } from "./writtenSection.ts"

const measure = async (title: string, hasIds: boolean): Promise<string> => {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-migration-"))
  const file = path.join(folder, "store.sqlite")
  await Effect.runPromise(writeFormat3(file, batchesFor(file, hasIds)))
  const started = performance.now()
  const args = ["--data", folder, "--host", "127.0.0.1", "--port", "0", "--set", "http.enabled=false"]
  const child = spawn(path.join(projectRoot, "dist/emqttd"), args, { env: {}, stdio: ["ignore", "ignore", "pipe"] })
  const closed = new Promise((resolve) => child.once("close", resolve))
  let text = ""
  child.stderr.on("data", (chunk: Buffer) => text += chunk.toString())
  const secondsUntil = (line: string) =>
    new Promise<string>((resolve, reject) => {
      void closed.then(() => reject(new Error(`the broker has not logged "${line}":\n${text}`)))
      child.stderr.on("data", () => text.includes(line) && resolve(((performance.now() - started) / 1000).toFixed(0)))
    })
  const [copied, migrated] = await Promise.all(["a copy is kept", "store: migrated"].map(secondsUntil))
  const [, peak] = /^VmHWM:\s+(\d+)/m.exec(fs.readFileSync(`/proc/${child.pid}/status`, "latin1")) ?? []
  child.kill("SIGKILL")
  await closed
  fs.rmSync(folder, { recursive: true })
  return `| ${title} | ${migrated} s | ${copied} s | ${(Number(peak) * 1024 / 1e6).toFixed(0)} MB |`
}

const section = [
  `${origin("make bench WHAT=migration")} One start on a SQLite store of ` +
  `${
    megabytes / 1000
  } GB, whose queues have messages with a payload of ${payloadBytes} bytes. The store is in the page cache.`,
  "",
  "| the messages come from | until it is migrated | of that, the copy | peak memory |",
  "| --- | ---: | ---: | ---: |",
  await measure("a single node, and are only read", false),
  await measure("a cluster, and are all rewritten", true)
].join("\n")
console.log(section)
writeSection("reference/benchmarks.md", "bench WHAT=migration", section)
