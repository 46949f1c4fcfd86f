// Begins a section of docs/reference/benchmarks.md. The page names the release and the machine once, in its method.
// Invariant: a section that was measured with another release or on another machine says so.
import * as fs from "node:fs"
import { version } from "../../package.json"
import { hardware } from "./machine.ts"
import { fileOf } from "./writtenSection.ts"

export const originOn = (page: string, command: string): string => {
  const conditions = `emqttd ${version} on ${hardware()}`
  return `Measured by \`${command}\`${page.includes(`All figures are of ${conditions}`) ? "" : `, with ${conditions}`}.`
}

export const origin = (command: string): string =>
  originOn(fs.readFileSync(fileOf("reference/benchmarks.md"), "utf8"), command)

export const runsOf = (runs: number, seconds: number | string, warmupSeconds: number | string): string =>
  `${runs} run${runs === 1 ? "" : "s"} of ${seconds} s after ${warmupSeconds} s of warm-up`
