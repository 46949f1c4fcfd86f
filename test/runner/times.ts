// The time of each test file. A run prints it beside the recorded time, and saves it in dist/times/. `make record-times`
// copies those files to test/runner/times/, so the history of that folder shows how the tests grow.
import * as fs from "node:fs"
import * as path from "node:path"
import { BaseSequencer, type TestModule, type TestSpecification } from "vitest/node"
import { root } from "./parts.ts"

/** Seconds by file, the largest first. */
type Times = ReadonlyMap<string, number>

export const measuredTimes = (modules: ReadonlyArray<TestModule>): Times =>
  new Map(
    modules.map((module): [string, number] => {
      const { collectDuration, duration } = module.diagnostic()
      return [module.relativeModuleId, (collectDuration + duration) / 1000]
    }).sort(([, a], [, b]) => b - a)
  )

export const saveTimes = (part: string, times: Times): void => {
  const folder = path.join(root, "dist/times")
  fs.mkdirSync(folder, { recursive: true })
  const lines = [...times].map(([file, seconds]) => `${seconds.toFixed(1)}\t${file}\n`)
  fs.writeFileSync(path.join(folder, `${part}.tsv`), lines.join(""))
}

export const recordedTimes = (part: string | undefined): Times => {
  const file = path.join(import.meta.dirname, "times", `${part}.tsv`)
  const lines = fs.existsSync(file) ? fs.readFileSync(file, "utf8").matchAll(/^([\d.]+)\t(\S+)/gm) : []
  return new Map([...lines].map(([, seconds, name]) => [name, Number(seconds)]))
}

export const timesReport = (times: Times, recorded: Times): string => {
  const cell = (seconds: number | undefined) => (seconds?.toFixed(1) ?? "-").padStart(8)
  const rows = [...times].map(([file, seconds]) => `${cell(seconds)} ${cell(recorded.get(file))}  ${file}`)
  return [" seconds recorded  file", ...rows].join("\n")
}

/** Starts the longest files first, so that no worker is still busy long after the others. A new file counts as long. */
export class LongestFirst extends BaseSequencer {
  override async sort(files: Array<TestSpecification>): Promise<Array<TestSpecification>> {
    const recorded = recordedTimes(process.env["TEST_PART"])
    const secondsOf = ({ moduleId }: TestSpecification) => recorded.get(path.relative(root, moduleId)) ?? 3600
    return (await super.sort(files)).sort((a, b) => secondsOf(b) - secondsOf(a))
  }
}
