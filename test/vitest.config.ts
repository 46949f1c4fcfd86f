import { defineConfig } from "vitest/config"
import { denoTests } from "./denoTests.ts"
import { longTests } from "./longTests.ts"

/** The Makefile sets "short", "long" or "deno". Without the variable, any file can run. */
const part = process.env["TEST_PART"]

// Bun 1.4 cannot start vitest's `forks` pool and Deno 2.9 cannot run its `threads` pool: each runtime gets the pool it has.
// Files share the modules that a worker has loaded, which halves the work of a run. So a test must leave nothing behind: it stops what it starts and
// restores the environment.
// The time-outs end only tests that hang: a test that waits for an event may take long on a slow, busy machine.
export default defineConfig({
  test: {
    include: part === "long" ? longTests : part === "deno" ? denoTests : ["test/**/*.test.ts"],
    exclude: part === "short" ? longTests : [],
    pool: process.versions["bun"] ? "threads" : "forks",
    maxWorkers: 2,
    isolate: false,
    // Tests start hundreds of processes that live for seconds. The optimising compiler of Bun would take half of their
    // time and pay off only later.
    env: { BUN_JSC_useDFGJIT: "0" },
    testTimeout: 120_000,
    hookTimeout: 120_000
  }
})
