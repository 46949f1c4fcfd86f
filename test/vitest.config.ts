import { defineConfig } from "vitest/config"
import { filesOfPart } from "./runner/parts.ts"
import { LongestFirst } from "./runner/times.ts"

const part = process.env["TEST_PART"]
const onBun = process.versions["bun"] !== undefined
const onNode = !onBun && process.versions["deno"] === undefined

export default defineConfig({
  test: {
    include: part === undefined ? ["test/**/*.test.ts"] : filesOfPart(part),
    // Bun 1.4 cannot start the pool `forks`, and Deno 2.9 cannot run `threads`.
    pool: onBun ? "threads" : "forks",
    // Many tests mostly wait, so there are more workers than a small machine has cores. On Deno and Node.js, each worker
    // needs seconds to load the source.
    maxWorkers: onBun ? 5 : 2,
    sequence: { sequencer: LongestFirst },
    // Files share the modules that a worker has loaded. So a test must leave nothing behind: it stops what it starts and
    // restores the environment.
    isolate: false,
    // Bun and Deno load TypeScript themselves, which saves a third of the time. `vi.mock` does not work that way.
    experimental: { viteModuleRunner: onNode, nodeLoader: false },
    globalSetup: "test/runner/globalSetup.ts",
    setupFiles: onBun ? ["test/runner/setup.ts"] : [],
    // Tests start thousands of processes that live for seconds. Compiling their code would take a third of their time,
    // and pay off only later.
    env: {
      BUN_JSC_useDFGJIT: "0",
      BUN_JSC_thresholdForJITAfterWarmUp: "10000",
      BUN_JSC_thresholdForJITSoon: "2000",
      BUN_JSC_numberOfGCMarkers: "1",
      BUN_JSC_useConcurrentGC: "0"
    },
    // These end only tests that hang. Beside four other files on a slow machine, a test takes ten times as long as alone.
    testTimeout: 300_000,
    hookTimeout: 300_000
  }
})
