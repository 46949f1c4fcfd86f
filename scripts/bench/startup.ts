// `make bench WHAT=startup`: measures the time until dist/emqttd listens, and its memory after that, in an empty folder
// with an empty environment. It writes its section of docs/reference/benchmarks.md. RUNS (default 15) sets the number
// of starts. It needs Linux, because it reads memory from /proc.
import { spawn } from "node:child_process"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { origin } from "./origin.ts"
import { median } from "./report.ts"
import { writeSection } from "./writtenSection.ts"

const root = path.resolve(import.meta.dirname, "../..")
const runs = Number(process.env["RUNS"] ?? 15)
/** The time between the start and the measurement of memory. */
const idleMillis = 1000

interface Run {
  readonly readyMillis: number
  /** CPU time of all threads until then, in steps of 10 ms. A busy machine hardly affects it. */
  readonly cpuMillis: number
  readonly residentMB: number
  readonly anonymousMB: number
}

const memoryOf = (pid: number, name: string): number => {
  const line = new RegExp(`^${name}:\\s+(\\d+) kB`, "m").exec(fs.readFileSync(`/proc/${pid}/status`, "latin1"))
  return Number(line?.[1] ?? NaN) * 1024 / 1e6
}

const once = async (binary: string): Promise<Run> => {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-startup-"))
  const started = performance.now()
  const child = spawn(binary, ["--host", "127.0.0.1", "--port", "0"], {
    cwd: folder,
    env: {},
    stdio: ["ignore", "ignore", "pipe"]
  })
  let text = ""
  const readyMillis = await new Promise<number>((resolve, reject) => {
    child.once("close", () => reject(new Error(`${binary} ended:\n${text}`)))
    child.stderr.on("data", (chunk: Buffer) => {
      text += chunk.toString()
      if (text.includes("is ready")) resolve(performance.now() - started)
    })
  })
  const pid = child.pid ?? 0
  const fields = fs.readFileSync(`/proc/${pid}/stat`, "latin1").replace(/^.*\) /, "").split(" ")
  const cpuMillis = (Number(fields[11]) + Number(fields[12])) * 10
  await new Promise((resolve) => setTimeout(resolve, idleMillis))
  const result = { readyMillis, cpuMillis, residentMB: memoryOf(pid, "VmRSS"), anonymousMB: memoryOf(pid, "RssAnon") }
  const closed = new Promise((resolve) => child.once("close", resolve))
  child.kill("SIGTERM")
  await closed
  fs.rmSync(folder, { recursive: true, force: true })
  return result
}

const binary = path.join(root, "dist/emqttd")
await once(binary) // loads the file into the page cache
const all: Array<Run> = []
for (let run = 0; run < runs; run++) all.push(await once(binary))

const figure = (pick: (run: Run) => number): string => {
  const values = all.map(pick)
  const shown = (value: number | undefined) => (value ?? NaN).toFixed(0)
  return `${shown(median(values))} (${shown(Math.min(...values))} to ${shown(Math.max(...values))})`
}
const section = [
  `${origin("make bench WHAT=startup")} The table has the median and the range of ${runs} starts.`,
  "",
  "| | |",
  "| --- | ---: |",
  `| from the start until clients can connect | ${figure(({ readyMillis }) => readyMillis)} ms |`,
  `| CPU time until then | ${figure(({ cpuMillis }) => cpuMillis)} ms |`
].join("\n")
console.log(section)
// docs/operate/sizing.md#measured-figures has the memory of an idle broker.
console.log(`| resident memory ${idleMillis / 1000} s later | ${figure(({ residentMB }) => residentMB)} MB |`)
console.log(`| the part of it that is anonymous memory | ${figure(({ anonymousMB }) => anonymousMB)} MB |`)
writeSection("reference/benchmarks.md", "bench WHAT=startup", section)
