// Another node takes the records of a change one by one.
import { assert, it } from "vitest"
import { nobodyKnown } from "../../../src/access/rules/Rule.ts"
import { RuleDatabase } from "../../../src/access/rules/RuleDatabase.ts"
import { InputError } from "../../../src/base/std/InputError.ts"

it("another node is never without a denial that is moved or edited", () => {
  const denies: Array<boolean> = []
  const databaseOf = (take: (key: string, value: Uint8Array | null) => void) => {
    const record = (_: string, key: string, value: Uint8Array | null = null) => (take(key, value), 0)
    return new RuleDatabase({ putRecord: record, deleteRecord: record } as never, () => 3)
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

/** A node with `count` rules. `inOneTurn` checks what another node, or a store after a crash, has after each record. */
const replicated = (count: number) => {
  // As in cluster/replicas/Replica.ts: a key keeps the position of its first write, and the value of its last.
  const fresh = new Map<string, Uint8Array | null>()
  const record = (_: string, key: string, value: Uint8Array | null = null) => (fresh.set(key, value), 0)
  const databaseOf = (write: typeof record) =>
    new RuleDatabase({ putRecord: write, deleteRecord: write } as never, () => 2_000)
  const [here, other] = [databaseOf(record), databaseOf(() => 0)]
  const numbersByKey = new Map<string, number>()
  /** Every release takes the order from the keys. Only the first record of a rule can decide. */
  const order = () => [...new Set([...numbersByKey.keys()].sort().map((key) => numbersByKey.get(key)))]
  const inOneTurn = (change: () => unknown, moved?: number): number => {
    const before = order()
    assert.notInstanceOf(change(), InputError)
    const after = here.list.map(({ number }) => number)
    const staying = new Set(before.filter((number) => number !== moved))
    for (const [key, value] of fresh) {
      assert.match(key, /^\d{16}$/)
      assert.isTrue(other.take(key, value))
      if (value === null) numbersByKey.delete(key)
      else numbersByKey.set(key, JSON.parse(Buffer.from(value).toString()).number)
      const now = order()
      assert.strictEqual(now.filter((number) => staying.has(number)).join(), [...staying].join())
      if (moved === undefined) continue
      const [from, to, at] = [before.indexOf(moved), after.indexOf(moved), now.indexOf(moved)]
      assert.isTrue(at >= Math.min(from, to) && at <= Math.max(from, to), `${at} is not between ${from} and ${to}`)
    }
    assert.deepStrictEqual(order(), after)
    assert.deepStrictEqual(other.list, here.list)
    const written = fresh.size
    fresh.clear()
    return written
  }
  const add = (before?: number) => here.add({ effect: "deny", topics: ["a"] }, before)
  inOneTurn(() => Array.from({ length: count }, () => add()))
  const move = (from: number, to: number) => {
    const [number, before] = [here.list[from].number, here.list[to].number]
    return inOneTurn(() => here.change(number, undefined, before), number)
  }
  return { here, inOneTurn, add, move }
}

it.for([[199, 0], [1, 0], [101, 100], [0, 100], [199, 100]])(
  "another node has all rules in order while moves from %i before %i use up a gap",
  ([from, to]) => {
    const { here, move } = replicated(200)
    const mostRecords = Math.max(...Array.from({ length: 50 }, () => move(from, to)))
    // A move writes two records. Some have made room, and none has written all rules.
    assert.isAbove(mostRecords, 2)
    assert.isBelow(mostRecords, 200)
    assert.strictEqual(here.set.for(nobodyKnown("c")).publish("a", 0, false)?.line, here.list[0].number)
  }
)

it("another node has all rules in order while an import uses up a gap", () => {
  const { add, here, inOneTurn } = replicated(0)
  inOneTurn(() => {
    add()
    for (let count = 0; count < 19; count++) add(here.list[0].number)
  })
  const before = here.list[1].number
  inOneTurn(() => Array.from({ length: 600 }, () => add(before)))
})
