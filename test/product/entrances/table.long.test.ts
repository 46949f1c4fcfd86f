// Tries each guard at each entrance of a real broker, and compares the results with the table in
// docs/reference/security.md. A new entrance needs an entry in waysIn.ts or waysOut.ts and a row in that table. A new
// guard needs an entry in guards.ts and a column.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { projectRoot } from "../../support/brokerCommand.ts"
import { eventually } from "../../support/eventually.ts"
import type { Attempt, Way } from "./Entrance.ts"
import { type Guard, guards } from "./guards.ts"
import { Site } from "./Site.ts"
import { waysIn } from "./waysIn.ts"
import { waysOut } from "./waysOut.ts"

const entrances = [...waysIn, ...waysOut]

const section = /^## Entrances and guards$(.*?)^## /ms.exec(
  readFileSync(join(projectRoot, "docs/reference/security.md"), "utf8")
)
const [table = [], reasons = []] = (section?.[1]?.match(/(?:^\|.*\n)+/gm) ?? []).map((lines) =>
  lines.trim().split("\n").toSpliced(1, 1).map((line) => line.split("|").slice(1, -1).map((cell) => cell.trim()))
)
const [head = [], ...rows] = table

describe("the table in docs/reference/security.md", () => {
  it("has a row for each entrance and a column for each guard", () => {
    assert.deepStrictEqual(rows.map(([name]) => name), entrances.map(({ name }) => name))
    assert.deepStrictEqual(head.slice(1), guards.map(({ name }) => name))
  })

  it("gives a reason for each guard that does not hold", () => {
    const cells = rows.flatMap((row) => row.slice(1)).filter((cell) => cell !== "yes")
    assert.sameMembers([...new Set(cells)], reasons.slice(1).map(([mark]) => mark))
  })
})

let attempts = 0
const harmless = (): Attempt => ({
  topic: `topic/${++attempts}`,
  text: `text ${attempts}.`,
  times: 1,
  ready: () => Promise.resolve()
})

const holds = async (guard: Guard, way: Way, site: Site): Promise<boolean> => {
  // An earlier offence may have used up a rate.
  await eventually("a harmless attempt passes", async () => (await way(site, harmless())).length === 1)
  const offence = guard.offence(harmless(), site)
  const passed = await way(site, offence)
  await guard.afterwards?.(site)
  return guard.holds?.(passed) ?? passed.length < offence.times
}

describe.each(guards)("the guard $name", (guard) => {
  let site: Site
  beforeAll(async () => {
    site = await Site.start(guard)
  })
  afterAll(() => site.stop())

  for (const { name, ways } of entrances) {
    const cell = rows.find(([first]) => first === name)?.[head.indexOf(guard.name)]
    it(`${cell === "yes" ? "holds" : "does not hold"} at: ${name}`, async () => {
      const results: Array<boolean> = []
      for (const way of ways) results.push(await holds(guard, way, site))
      assert.deepStrictEqual(results, ways.map(() => cell === "yes"))
    })
  }
})
