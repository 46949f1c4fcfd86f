// Sessions of this node that the directory does not know.
import { assert, describe, it } from "@effect/vitest"
import { UnlistedSessions } from "../../src/cluster/sessions/gossip/GossipOwnership.ts"

describe("UnlistedSessions", () => {
  it("one that stays unknown for two seconds is held again, one that is under way is not", () => {
    const here = new Set(Array.from({ length: 5_000 }, (_, index) => `c${index}`))
    const known = new Set(here)
    const held: Array<string> = []
    const unlisted = new UnlistedSessions({
      clientIds: () => here,
      isKnown: (clientId) => known.has(clientId),
      hold: (clientId) => {
        held.push(clientId)
        known.add(clientId)
      }
    })
    known.delete("c4999")
    known.delete("c7")
    for (let now = 0; now < 2_000; now += 100) {
      unlisted.tick(now)
      if (now === 1_000) known.add("c7")
    }
    assert.deepStrictEqual(held, [])
    for (let now = 2_000; now < 4_000; now += 100) unlisted.tick(now)
    assert.deepStrictEqual(held, ["c4999"])
    here.delete("c4999")
    known.delete("c4999")
    for (let now = 4_000; now < 9_000; now += 100) unlisted.tick(now)
    assert.deepStrictEqual(held, ["c4999"])
  })
})

it("a node with 20,000 sessions looks at each of them once a minute", () => {
  const clientIds = Array.from({ length: 20_000 }, (_, n) => `c${n}`)
  let looks = 0
  const unlisted = new UnlistedSessions({ clientIds: () => clientIds, isKnown: () => ++looks > 0, hold: () => {} })
  for (let now = 0; now < 120_000; now += 100) unlisted.tick(now)
  assert.strictEqual(looks, 2 * clientIds.length)
})
