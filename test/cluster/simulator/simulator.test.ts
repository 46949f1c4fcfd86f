// Runs the simulator in processes of its own. It always needs Bun, also when the tests run on Deno.
import { execFile } from "node:child_process"
import { describe, expect, it } from "vitest"
import { modes } from "./modes.ts"

const simulate = (variables: Record<string, string>, file = "main.ts", ...words: ReadonlyArray<string>) =>
  new Promise<{ code: unknown; text: string }>((resolve) => {
    const options = { env: { PATH: process.env["PATH"], ...variables }, maxBuffer: 2 ** 26 }
    execFile(
      "node_modules/.bin/bun",
      [`test/cluster/simulator/${file}`, ...words],
      options,
      (error, out, errors) => resolve({ code: error === null ? 0 : error.code, text: out + errors })
    )
  })

// The result does not depend on the runtime of the tests, so one of the two runs is enough.
describe.runIf(process.versions["bun"] !== undefined)("a simulated cluster", { timeout: 900_000 }, () => {
  it.each([["gossip", 150], ["planned", 50], ["database", 60]])(
    "keeps the promises of the mode %s under each of its faults",
    async (MODE, seeds) => {
      const { code, text } = await simulate({ MODE, SEEDS: String(seeds) })
      expect(code, text).toBe(0)
      expect(text).toContain(`${seeds} seeds, 0 with a violation`)
      for (const fault of modes[MODE].faults) expect(text).not.toContain(` 0  fault: ${fault}\n`)
    }
  )

  it("passes the scripted scenarios", async () => {
    const { code, text } = await simulate({}, "scenarios.ts")
    expect(code, text).toBe(0)
    expect(text).toContain("passed: ")
  })

  it("leaves one connection in 200 races of one client id", async () => {
    const { code, text } = await simulate({ SEEDS: "200" }, "scenarios.ts", "one connection is left")
    expect(code, text).toBe(0)
    expect(text).toContain("passed: one connection is left")
  })

  it.each([
    ["no-facts", "gossip", "crash", /: (revived|status) /],
    ["no-executor", "gossip", "lost machine", /: status .* wrongly online/],
    ["no-receipts", "gossip", "freeze", /: duplicate /],
    ["early-ack", "gossip", "crash", /: lost /],
    ["late-wills", "gossip", "split", /: status .* wrongly offline/],
    ["any-token", "database", "", /^seed \d+: /m],
    ["no-owner", "database", "", /: session /],
    ["no-end", "database", "", /: (revived|error .* only the owner serves) /],
    ["no-lease", "database", "freeze,isolation", /: (lost|duplicate) /]
  ])("breaks them with the deliberate fault %s", async (SABOTAGE, MODE, FAULTS, violation) => {
    const { code, text } = await simulate({ SEEDS: "100", SABOTAGE, MODE, FAULTS })
    expect(text).toMatch(violation)
    expect(code).toBe(1)
  })

  it.each(["gossip", "database"])("repeats a run of the mode %s exactly, also after other runs", async (MODE) => {
    const traceOf = async (SEED: string, SEEDS: string) =>
      (await simulate({ MODE, SEED, SEEDS, TRACE: "1" })).text.split("\n").filter((line) => /^ *\d+\.\d /.test(line))
    const alone = await traceOf("2", "1")
    expect(alone.length).toBeGreaterThan(1_000)
    expect((await traceOf("1", "2")).slice(-alone.length)).toEqual(alone)
  })
})
