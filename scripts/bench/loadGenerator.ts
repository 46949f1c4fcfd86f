// Runs the load generator, the C program in loadgen/, against one broker. All benchmarks use it.
// It first compiles the program into node_modules/.cache if the sources have changed.
import { spawn, spawnSync } from "node:child_process"
import * as fs from "node:fs"
import * as path from "node:path"
import { projectRoot, type RunningBroker } from "./brokers.ts"
import { errorKeys } from "./scenarios.ts"

export type Result = Readonly<Record<string, number | string>>

const sources = path.join(projectRoot, "scripts/bench/loadgen")
export const program = path.join(projectRoot, "node_modules/.cache/loadgen/loadgen")

const modifiedAt = (file: string): number => fs.statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? 0

export const buildLoadGenerator = (): void => {
  const newest = Math.max(...fs.readdirSync(sources).map((name) => modifiedAt(path.join(sources, name))))
  if (modifiedAt(program) >= newest) return
  fs.mkdirSync(path.dirname(program), { recursive: true })
  const built = spawnSync("make", ["--no-print-directory", "-s", "-C", sources, `OUT=${program}`], {
    encoding: "utf8",
    env: { ...process.env, MAKEFLAGS: "" }
  })
  if (built.status !== 0) {
    throw new Error(
      `cannot build the load generator. It needs a C compiler, as in apt-get install gcc libc6-dev\n${built.stderr}`
    )
  }
}

export const runLoadGenerator = async (args: ReadonlyArray<string>, broker: RunningBroker): Promise<Result> => {
  const child = spawn(program, [...args, "--port", String(broker.port), "--pid", String(broker.pid), "--json"], {
    stdio: ["ignore", "pipe", "pipe"]
  })
  let printed = ""
  let complaint = ""
  child.stdout.on("data", (chunk: Buffer) => (printed += chunk.toString()))
  child.stderr.on("data", (chunk: Buffer) => (complaint += chunk.toString()))
  const status = await new Promise<number | null>((resolve, reject) => {
    child.once("error", reject)
    child.once("close", resolve)
  })
  if (status !== 0) throw new Error(`loadgen ${args.join(" ")}: status ${status}: ${complaint.trim()}`)
  return JSON.parse(printed) as Result
}

/** The figures of a result that should be 0 and are not, such as "lost 3". */
export const errorsOf = (result: Result): ReadonlyArray<string> =>
  errorKeys.flatMap((key) => Number(result[key] ?? 0) === 0 ? [] : [`${key} ${result[key]}`])
