// Random runs of a simulated cluster. `make test-seeds` runs enough seeds for each fault, and all deliberate faults.
import { describe, expect, it } from "vitest"
import { hasManySeeds, manySeedsOnly } from "../../support/manySeeds.ts"
import { releaseOnly } from "../../support/releaseCheck.ts"
import { modes } from "./modes.ts"
import { simulate, suiteOptions } from "./simulate.ts"

const seedsOf = hasManySeeds
  ? { gossip: 130, planned: 40, database: 60, rewind: 20, workers: 20, machines: 20 }
  : { gossip: 4, planned: 1, database: 2, rewind: 1, workers: 1, machines: 1 }

/** A run stops at its first violation, which may be of another kind. */
const isFound = async (SABOTAGE: string, MODE: string, FAULTS: string, violation: RegExp, LOADS = "none") => {
  for (let seed = 1;;) {
    const { code, text } = await simulate({ SEED: `${seed}`, SEEDS: `${101 - seed}`, SABOTAGE, MODE, FAULTS, LOADS })
    expect(code, text).toBe(1)
    seed = Number(/^seed (\d+): /m.exec(text)?.[1]) + 1
    if (violation.test(text) || !(seed <= 100)) return void expect(text).toMatch(violation)
  }
}

describe("a simulated cluster", suiteOptions, () => {
  it.each(Object.entries(seedsOf))("keeps the promises of the mode %s with %i seeds", async (MODE, seeds) => {
    const { code, text } = await simulate({ MODE, SEEDS: String(seeds) })
    expect(code, text).toBe(0)
    expect(text).toContain(`${seeds} seeds, 0 with a violation`)
    if (!hasManySeeds) return
    for (const fault of modes[MODE].faults) expect(text).not.toContain(` 0  fault: ${fault}\n`)
  })

  it.each(["gossip", "workers", "machines", "database"])(
    "keeps those of the mode %s beyond every time-out",
    releaseOnly,
    async (MODE) => {
      const { code, text } = await simulate({ MODE, SEEDS: "3", FAULTS: modes[MODE].extraFaults.join() })
      expect(code, text).toBe(0)
    }
  )

  it("breaks them with the deliberate fault no-records", () =>
    isFound("no-records", "gossip", "crash", /: (revived|status) /))

  it.each([
    ["no-will-backup", "gossip", "lost machine", /: status .* wrongly online/],
    ["no-wait", "gossip", "crash", /: session /],
    ["no-dedup", "gossip", "freeze", /: duplicate /],
    ["early-ack", "gossip", "crash", /: lost /],
    ["no-holder", "gossip", "lost machine", /: error .* lacks a commit of /],
    ["no-gate", "gossip", "replaced disk", /: (lost|session) /],
    ["no-puback", "gossip", "crash", /: lost /, "sparse"],
    ["no-tail", "gossip", "crash", /: stale /],
    ["no-digest", "gossip", "crash", /: lost .* lacks forgetful/, "habits"],
    ["late-wills", "gossip", "split", /: status .* wrongly offline/],
    ["no-notice", "gossip", "", /: lost .* has no notice/, "all"],
    ["no-shift", "gossip", "clock error,leave", /: early /, "all"],
    ["no-return", "gossip", "", /: lost .* the shared group lacks/, "all"],
    ["no-letters", "gossip", "crash", /: letter /, "letters"],
    ["no-merge", "gossip", "", /: setting .* is undone/, "all"],
    ["any-token", "database", "", /^seed \d+: /m],
    ["no-owner", "database", "", /: session /],
    ["no-end", "database", "", /: (revived|error .* only the owner serves) /],
    ["no-lease", "database", "freeze,isolation", /: (lost|duplicate) /]
  ])("breaks them with the deliberate fault %s", manySeedsOnly, isFound)
})
