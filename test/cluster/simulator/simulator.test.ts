// Runs the simulator in processes of its own. It always needs Bun, also when the tests run on Deno.
import { execFile } from "node:child_process"
import { describe, expect, it } from "vitest"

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
  it("keeps its promises under every kind of fault", async () => {
    const { code, text } = await simulate({ SEEDS: "200" })
    expect(code, text).toBe(0)
    expect(text).toContain("200 seeds, 0 with a violation")
    expect(text).not.toMatch(/ 0 {2}fault:/)
  })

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
    ["no-facts", "crash", /: (revived|status) /],
    ["no-executor", "lost machine", /: status .* wrongly online/],
    ["no-receipts", "freeze", /: duplicate /],
    ["early-ack", "crash", /: lost /],
    ["late-wills", "split", /: status .* wrongly offline/]
  ])("breaks them with the deliberate fault %s", async (SABOTAGE, FAULTS, violation) => {
    const { code, text } = await simulate({ SEEDS: "100", SABOTAGE, FAULTS })
    expect(text).toMatch(violation)
    expect(code).toBe(1)
  })

  it("repeats a run exactly, also after other runs", async () => {
    const traceOf = async (SEED: string, SEEDS: string) =>
      (await simulate({ SEED, SEEDS, TRACE: "1" })).text.split("\n").filter((line) => /^ *\d+\.\d /.test(line))
    const alone = await traceOf("2", "1")
    expect(alone.length).toBeGreaterThan(1_000)
    expect((await traceOf("1", "2")).slice(-alone.length)).toEqual(alone)
  })
})
