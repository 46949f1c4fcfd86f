// A vitest reporter that ends a run with the lines that scripts read: why tests were skipped, `failed: ...` for each
// failure, and `N passed, N failed`. A file that could not be loaded and an error outside any test count as failures.
import type { Reporter, TestModule } from "vitest/node"

interface Problem {
  readonly message: string
  readonly stack?: string | undefined
}

/** Describes a failure in one line: where it happened, the start of its message, and the calls in the tests. */
const describe = (place: string, problem: Problem | undefined): string => {
  const message = (problem?.message ?? "").replace(/\s+/g, " ").slice(0, 400)
  const calls = problem?.stack?.match(/\btest\/[\w/.-]+:\d+/g)?.slice(0, 3) ?? []
  return [`${place}: ${message}`, ...calls].join(" at ")
}

export default class Tally implements Reporter {
  onTestRunEnd(modules: ReadonlyArray<TestModule>, errors: ReadonlyArray<Problem>): void {
    let passed = 0
    const failures = errors.map((error) => describe("outside any test", error))
    const skipped = new Map<string, number>()
    for (const module of modules) {
      const file = module.relativeModuleId
      for (const part of [module, ...module.children.allSuites()]) {
        for (const error of part.errors()) failures.push(describe(file, error))
      }
      for (const test of module.children.allTests()) {
        const result = test.result()
        if (result.state === "passed") passed++
        else if (result.state === "failed") failures.push(describe(`${file} > ${test.fullName}`, result.errors[0]))
        else if (result.state === "skipped") {
          const reason = result.note ?? "marked as skipped"
          skipped.set(reason, (skipped.get(reason) ?? 0) + 1)
        }
      }
    }
    for (const [reason, count] of skipped) console.log(`skipped ${count}: ${reason}`)
    for (const failure of failures) console.log(`failed: ${failure}`)
    console.log(`${passed} passed, ${failures.length} failed`)
  }
}
