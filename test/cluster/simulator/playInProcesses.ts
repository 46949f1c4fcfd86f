// Shares the seeds of `make simulate JOBS=2` among several processes. Each one runs main.ts, with its number in JOB, and
// prints one line of JSON for each seed.
import { spawn } from "node:child_process"
import { once } from "node:events"
import { createInterface } from "node:readline"

export interface Played {
  /** One line for each kind of violation. */
  readonly violations: ReadonlyArray<string>
  readonly counts: ReadonlyArray<readonly [string, number]>
  readonly cpuMillis: number
}

export const playInProcesses = async (jobs: number, report: (played: Played) => void): Promise<void> => {
  const children = Array.from({ length: jobs }, (_, job) =>
    spawn(process.execPath, [process.argv[1]], {
      env: { ...process.env, JOB: String(job) },
      stdio: ["ignore", "pipe", "inherit"]
    }))
  process.on("SIGTERM", () => children.forEach((child) => child.kill()))
  const ends = await Promise.all(children.map((child) => {
    createInterface(child.stdout).on("line", (line) => report(JSON.parse(line)))
    return once(child, "close")
  }))
  for (const [code, signal] of ends) if (code !== 0) console.log(`a process has ended with ${signal ?? code}`)
}
