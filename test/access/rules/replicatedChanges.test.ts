// Another node takes the records of a change one by one.
import { assert, it } from "vitest"
import { nobodyKnown } from "../../../src/access/rules/Rule.ts"
import { RuleDatabase } from "../../../src/access/rules/RuleDatabase.ts"

it("another node is never without a denial that is moved or edited", () => {
  const denies: Array<boolean> = []
  const databaseOf = (take: (key: string, value: Uint8Array | null) => void) => {
    const record = (_: string, key: string, value: Uint8Array | null = null) => (take(key, value), 0)
    return new RuleDatabase({ putRecord: record, deleteRecord: record } as never, () => 3, () => {})
  }
  const other = databaseOf(() => {})
  const here = databaseOf((key, value) => {
    assert.isTrue(other.take(key, value))
    denies.push(other.set.for(nobodyKnown("c")).publish("a", 0, false)?.allowed === false)
  })
  here.add({ effect: "deny", topics: ["a"] }, undefined)
  here.add({ effect: "allow", topics: ["b"] }, undefined)
  here.change(1, undefined, null)
  here.change(1, { effect: "deny", topics: ["a/#"] }, undefined)
  here.change(3, { effect: "deny", topics: ["+"] }, 2)
  assert.notInclude(denies, false)
  for (const { list } of [here, other]) assert.deepStrictEqual(list.map(({ number }) => number), [4, 2])
  // The other node would have no room for the new record.
  here.add({ effect: "allow" }, undefined)
  assert.propertyVal(
    here.change(4, undefined, null),
    "reason",
    "a move needs room for one more rule in authorization.max_built_in_rules"
  )
})
