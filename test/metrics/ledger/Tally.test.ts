import { assert, describe, it } from "@effect/vitest"
import { noOwner, ownerOf } from "../../../src/metrics/ledger/Owner.ts"
import { Tally } from "../../../src/metrics/ledger/Tally.ts"

const takeAll = (tally: Tally<string>, owners: string, limit: number) =>
  [...owners].map((owner) => {
    while (tally.admits(owner, 1, limit)) tally.add(owner, 1)
    return tally.of(owner)
  })

describe("a tally", () => {
  it("has an entry only for an owner that holds something", () => {
    const tally = new Tally<string>()
    for (const [owner, amount] of [["a", 2], ["b", 3], ["a", -2], ["", 1], ["", 4]] as const) tally.add(owner, amount)
    assert.deepStrictEqual([tally.of("a"), tally.of(""), tally.total], [0, 5, 8])
    assert.deepStrictEqual([...tally.byOwner], [["b", 3], ["", 5]])
    tally.add("b", -3)
    assert.deepStrictEqual([...tally.byOwner], [["", 5]])
  })

  it.each([
    [100, [100, 5, 3, 1, 1, 0]],
    [2, [2, 1, 0, 0, 0, 0]],
    [1, [1, 1, 0, 0, 0, 0]],
    [0, [0, 0, 0, 0, 0, 0]]
  ])(
    "gives one owner the whole limit of %i, and a tenth more to the next ones",
    (limit, expected) => assert.deepStrictEqual(takeAll(new Tally(), "abcdef", limit), expected)
  )

  it("has no reserve if all owners hold about the same", () => {
    const tally = new Tally<string>()
    for (const owner of "abcd") tally.add(owner, 1)
    assert.deepStrictEqual(takeAll(tally, "ae", 4), [1, 0])
  })

  it("keeps the reserve after the limit was lowered, and admits what adds nothing", () => {
    const tally = new Tally<string>()
    tally.add("a", 500)
    assert.deepStrictEqual(takeAll(tally, "ab", 100), [500, 5])
    assert.isTrue(tally.admits("a", 0, 100))
  })
})

it.each([
  ["user ann", { userName: "ann", by: "users" }],
  ["address 10.0.0.1", { userName: "ann", by: "anonymous" }],
  ["address 10.0.0.1", { address: "::ffff:10.0.0.1" }],
  ["address 2001:db8:0:1::/64", { address: "2001:db8:0:1::7" }],
  ["key shop", { owner: "key shop" }],
  [noOwner, { owner: "damaged" }],
  [noOwner, { address: undefined }]
])(
  "the owner is %j for %j",
  (owner, fields) =>
    assert.strictEqual(ownerOf({ clientId: "user bob", userName: undefined, address: "10.0.0.1", ...fields }), owner)
)
