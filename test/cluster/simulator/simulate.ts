// Runs the simulator for a test, in a process of its own. It always needs Bun, also when the tests run on Deno.
import { execFile } from "node:child_process"
import { onlyIf } from "../../support/applicable.ts"

/** The result does not depend on the runtime of the tests, so one of the two runs is enough. */
export const suiteOptions = { ...onlyIf(process.versions["bun"] !== undefined), timeout: 1_800_000 }

/** A run of a few seeds needs the first optimizing compiler, and is too short for the second one. */
const environment = {
  PATH: process.env["PATH"],
  BUN_JSC_useFTLJIT: "0",
  ...Object.fromEntries(Object.entries(process.env).filter(([name]) => /^(?:MIMALLOC_|BUN_.*(?:GC|Blocks))/.test(name)))
}

export const simulate = (variables: Record<string, string>, file = "main.ts", ...words: ReadonlyArray<string>) =>
  new Promise<{ code: unknown; text: string }>((resolve) => {
    execFile(
      "node_modules/.bin/bun",
      [`test/cluster/simulator/${file}`, ...words],
      { env: { ...environment, ...variables }, maxBuffer: 2 ** 26 },
      (error, out, errors) => resolve({ code: error === null ? 0 : error.code, text: out + errors })
    )
  })
