// `make conformance`: runs the conformance tests for each pair of runtime and transport, and writes results.json.
// build.ts makes the statement in docs/reference/conformance.md from that file.
import { execFileSync, spawnSync } from "node:child_process"
import { writeFileSync } from "node:fs"
import { join } from "node:path"

interface Tally {
  readonly passed: number
  readonly failed: number
}

/** By runtime with its version, then by transport. */
export type Results = Record<string, Record<string, Tally>>

const root = join(import.meta.dirname, "..", "..")
const runtimes = { Bun: "test", Deno: "test-deno" }
const transports = { "TCP": "tcp", "TLS": "tls", "WebSocket": "ws", "WebSocket over TLS": "wss" }

const versionOf = (runtime: string): string | undefined => {
  const text = execFileSync(join(root, "node_modules/.bin", runtime.toLowerCase()), ["--version"], { encoding: "utf8" })
  return /\d+\.\d+\.\d+/.exec(text)?.[0]
}

/** A run that fails has at least one failure, whatever it has printed. */
const run = (target: string, transport: string): Tally => {
  const { status, stderr, stdout } = spawnSync("make", [target, "ARGS=test/product/conformance"], {
    cwd: root,
    env: { ...process.env, EMQTTD_TEST_TRANSPORT: transport, TEST_STRICT: "1" },
    encoding: "utf8",
    maxBuffer: 2 ** 28
  })
  if (status !== 0) console.log(stdout, stderr)
  const [, passed = "0", failed = "1"] = /^(\d+) passed, (\d+) failed$/m.exec(stdout) ?? []
  return { passed: Number(passed), failed: Math.max(Number(failed), status === 0 ? 0 : 1) }
}

const results: Results = {}
let [passed, failed] = [0, 0]
for (const [runtime, target] of Object.entries(runtimes)) {
  const tallies: Record<string, Tally> = results[`${runtime} ${versionOf(runtime)}`] = {}
  for (const [name, transport] of Object.entries(transports)) {
    const tally = tallies[name] = run(target, transport)
    console.log(`${runtime}, ${name}: ${tally.passed} passed, ${tally.failed} failed`)
    passed += tally.passed
    failed += tally.failed
  }
}
writeFileSync(join(import.meta.dirname, "results.json"), `${JSON.stringify(results, null, 2)}\n`)
console.log(`${passed} passed, ${failed} failed`)
process.exitCode = failed === 0 ? 0 : 1
