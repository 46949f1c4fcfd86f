// A vitest reporter that ends a run with the times of its files and with the lines that scripts read: why tests were
// skipped, `failed: ...` for each failure, and `N passed, N failed`. A file that could not be loaded and an error outside
// any test count as failures. With TEST_STRICT=1, so does a skipped test, unless it does not apply here.
// Among the short tests, each skip is a failure.
import type { Reporter, TestModule } from "vitest/node"
import { measuredTimes, recordedTimes, saveTimes, timesReport } from "./times.ts"

interface Problem {
  readonly message: string
  readonly stack?: string | undefined
  /** The value that failed an assertion. The message abbreviates it, as in `[ Array(1) ]`. */
  readonly actual?: string | undefined
}

const excerpt = (text = ""): string => String(text).replace(/\s+/g, " ").slice(0, 400)

/** Describes a failure in one line: where it happened, its message and actual value, and the calls in the tests. */
const describe = (location: string, problem: Problem | undefined): string => {
  const actual = excerpt(problem?.actual)
  const message = excerpt(problem?.message) + (actual === "" ? "" : ` (actual: ${actual})`)
  const calls = problem?.stack?.match(/\btest\/[\w/.-]+:\d+/g)?.slice(0, 3) ?? []
  return [`${location}: ${message}`, ...calls].join(" at ")
}

const part = process.env["TEST_PART"]

export default class Tally implements Reporter {
  onTestRunEnd(modules: ReadonlyArray<TestModule>, errors: ReadonlyArray<Problem>): void {
    let passed = 0
    const failures = errors.map((error) => describe("outside any test", error))
    const skipped = new Map<string, number>()
    for (const module of modules) {
      const file = module.relativeModuleId
      for (const suite of [module, ...module.children.allSuites()]) {
        for (const error of suite.errors()) failures.push(describe(file, error))
      }
      for (const test of module.children.allTests()) {
        const result = test.result()
        const location = `${file} > ${test.fullName}`
        if (result.state === "passed") passed++
        else if (result.state === "failed") failures.push(describe(location, result.errors[0]))
        else if (result.state === "pending") failures.push(`${location}: did not finish`)
        else {
          const { isInapplicable, skipReason } = test.meta()
          const reason = result.note ?? skipReason ??
            (isInapplicable ? "does not apply to this run" : "a program may be missing")
          const isFailure = part === "short" || (process.env["TEST_STRICT"] === "1" && !isInapplicable)
          if (isFailure) failures.push(`${location}: skipped: ${reason}`)
          else skipped.set(reason, (skipped.get(reason) ?? 0) + 1)
        }
      }
    }
    const times = measuredTimes(modules)
    console.log(timesReport(times, recordedTimes(part)))
    if (part !== undefined) saveTimes(part, times)
    for (const [reason, count] of skipped) console.log(`skipped ${count}: ${reason}`)
    for (const failure of failures) console.log(`failed: ${failure}`)
    console.log(`${passed} passed, ${failures.length} failed`)
    if (failures.length > 0) process.exitCode = 1
  }
}
