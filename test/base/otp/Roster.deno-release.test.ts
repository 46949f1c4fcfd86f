import { assert, it } from "@effect/vitest"
import { Roster } from "../../../src/base/otp/Roster.ts"
import { Random } from "../../mqtt/generators.ts"

it("a roster has the same members as a set (5,000 random changes)", () => {
  const random = new Random(1)
  const all = Array.from({ length: 20 }, (_, number) => ({ number, position: 0 }))
  const [roster, set] = [new Roster(), new Set()]
  for (let step = 0; step < 5_000; step++) {
    const member = random.one(all)
    const change = !set.has(member) && random.chance(2) ? "add" : "delete"
    for (const one of [roster, set]) one[change](member)
    assert.sameMembers([...roster], [...set])
    assert.deepStrictEqual([roster.size, all.map((one) => roster.has(one))], [set.size, all.map((one) => set.has(one))])
  }
})

it("an iteration meets every member of a roster, although they leave meanwhile", () => {
  const roster = new Roster()
  for (let count = 0; count < 5; count++) roster.add({ position: 0 })
  for (const member of roster) roster.delete(member)
  assert.strictEqual(roster.size, 0)
})
